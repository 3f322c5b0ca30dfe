package awssqs_test

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/smithy-go/middleware"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/awssqs"
	"github.com/memsqs/memsqs/awssqs/awssqstest"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/pubsub"
	"github.com/memsqs/memsqs/sqshttp"
)

const roundTrip = 20 * time.Millisecond

// A link counts requests, and makes each take a roundTrip.
type link struct {
	server   *sqshttp.Server
	requests atomic.Int64
}

func (l *link) Do(r *http.Request) (*http.Response, error) {
	l.requests.Add(1)
	select {
	case <-time.After(roundTrip):
		return l.server.Do(r)
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
}

func behindLink(t *testing.T, q memsqs.AnyQueue, options ...func(*sqs.Options)) (*awssqs.Queue, *link) {
	l := &link{server: sqshttp.NewServer(sqshttp.Options{})}
	require.NoError(t, l.server.Add(q))
	options = append(options, func(o *sqs.Options) { o.HTTPClient = l })
	return awssqs.NewQueue(awssqstest.NewClient(l.server, options...), q.Config().Name), l
}

func concurrently(n int, f func(i int)) {
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { f(i) })
	}
	all.Wait()
}

// occupy starts so many sends that the next ones share a request.
func occupy(t *testing.T, q *awssqs.Queue) {
	for range 16 {
		go q.Send(t.Context(), memsqs.SendInput{Body: "alone"})
	}
	synctest.Wait()
}

func TestPublishAllOverlapsRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, inner := range []memsqs.AnyQueue{newQueue(t, memsqs.Config{}), newFIFOQueue(t, memsqs.Config{})} {
			q, l := behindLink(t, inner)
			in := make([]memsqs.SendInput, 5000)
			for i := range in {
				in[i] = memsqs.SendInput{Body: strconv.Itoa(i), GroupID: strconv.Itoa(i % 500)}
			}
			began := time.Now()
			results, err := (&pubsub.Publisher{Queue: q}).PublishAll(t.Context(), in)
			require.NoError(t, err)
			t.Log(q.Name(), time.Since(began))
			require.LessOrEqual(t, time.Since(began), time.Second)
			require.EqualValues(t, 500, l.requests.Load())
			require.Equal(t, 5000, inner.Stats().Messages)
			for _, m := range inner.Peek(5000) {
				i, _ := strconv.Atoi(m.Body)
				require.Equal(t, m.ID, results[i].MessageID)
				if q.FIFO() && i >= 500 {
					require.Less(t, results[i-500].SequenceNumber, m.SequenceNumber)
				}
			}
		}
	})
}

func TestOverlappingRequestsReportEachFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inner := memsqstest.NewFIFOQueue(t, memsqs.Config{Name: "orders.fifo"})
		q, l := behindLink(t, inner)
		in := make([]memsqs.SendInput, 300)
		for i := range in {
			in[i] = memsqs.SendInput{Body: "m", GroupID: strconv.Itoa(i % 100)}
		}
		in[150].Body = "\x00"
		p := pubsub.Publisher{Queue: q}
		inner.Fail(5, "", memsqstest.Code("ServiceUnavailable"))
		var batch *memsqs.BatchError
		_, err := p.PublishAll(t.Context(), in)
		require.ErrorAs(t, err, &batch)
		require.Len(t, batch.Failed, 300)
		require.EqualValues(t, 5, l.requests.Load(), "a queue that is down gets one request at a time")

		_, err = p.PublishAll(t.Context(), in)
		require.ErrorAs(t, err, &batch)
		require.Len(t, batch.Failed, 2)
		require.ErrorIs(t, batch.Failed[150], memsqs.ErrInvalidMessageContents)
		require.ErrorIs(t, batch.Failed[250], pubsub.ErrHeldBack)
		require.Equal(t, 298, inner.Stats().Messages)
	})
}

func TestConcurrentPublishesShareRequests(t *testing.T) {
	for callers, most := range map[int]time.Duration{1: roundTrip, 16: roundTrip, 1000: roundTrip + 2*time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			inner := newQueue(t, memsqs.Config{})
			q, l := behindLink(t, inner)
			p, began, ids := pubsub.Publisher{Queue: q}, time.Now(), make([]string, callers)
			concurrently(callers, func(i int) {
				result, err := p.Publish(t.Context(), memsqs.SendInput{Body: strconv.Itoa(i)})
				assert.NoError(t, err)
				ids[i] = result.MessageID
			})
			t.Log(callers, "callers,", l.requests.Load(), "requests")
			require.Equal(t, most, time.Since(began))
			require.LessOrEqual(t, int(l.requests.Load()), min(callers, 200))
			require.Equal(t, callers, inner.Stats().Messages)
			for _, m := range inner.Peek(callers) {
				i, _ := strconv.Atoi(m.Body)
				require.Equal(t, m.ID, ids[i])
			}
		})
	}
}

func TestSharedRequestGivesEachCallerItsOwnError(t *testing.T) {
	for name, tt := range map[string]struct {
		bad  memsqs.SendInput
		want error
	}{
		"a bad character fails its entry":     {memsqs.SendInput{Body: "\x00", GroupID: "g"}, memsqs.ErrInvalidMessageContents},
		"no group fails the whole batch":      {memsqs.SendInput{Body: "a"}, memsqs.ErrMissingParameter},
		"an empty body fails the whole batch": {memsqs.SendInput{GroupID: "g"}, memsqs.ErrMissingParameter},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				inner := newFIFOQueue(t, memsqs.Config{ContentBasedDeduplication: true})
				q, _ := behindLink(t, inner)
				occupy(t, q)
				concurrently(10, func(i int) {
					in, is := memsqs.SendInput{Body: fmt.Sprint(i), GroupID: "g"}, error(nil)
					if i == 3 {
						in, is = tt.bad, tt.want
					}
					in.Shareable = true
					_, err := q.Send(t.Context(), in)
					assert.ErrorIs(t, err, is)
				})
				require.Equal(t, 9, inner.Stats().Messages)
				require.Zero(t, inner.Stats().Deduplicated)
			})
		})
	}
}

func TestFailureOfASharedRequestIsNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inner := memsqstest.NewQueue(t, memsqs.Config{Name: "orders"})
		inner.Fail(-1, "", memsqstest.Code("ServiceUnavailable"))
		q, l := behindLink(t, inner)
		concurrently(26, func(int) {
			_, err := q.Send(t.Context(), memsqs.SendInput{Body: "m", Shareable: true})
			assert.ErrorContains(t, err, "ServiceUnavailable")
		})
		require.EqualValues(t, 17, l.requests.Load())
	})
}

func TestCallerLeavesASharedRequest(t *testing.T) {
	const early, late, stays = time.Millisecond, roundTrip / 2, time.Hour
	for timeouts, arrive := range map[[2]time.Duration]int{{early, stays}: 1, {late, stays}: 2, {early, early}: 0, {late, late}: 0} {
		synctest.Test(t, func(t *testing.T) {
			inner := newQueue(t, memsqs.Config{})
			q, _ := behindLink(t, inner)
			occupy(t, q)
			began := time.Now()
			concurrently(2, func(i int) {
				ctx, cancel := context.WithTimeout(t.Context(), timeouts[i])
				defer cancel()
				_, err := q.Send(ctx, memsqs.SendInput{Body: "m", Shareable: true})
				assert.Equal(t, ctx.Err(), err)
				assert.Equal(t, min(timeouts[i], roundTrip+2*time.Millisecond), time.Since(began))
			})
			_, err := q.Send(t.Context(), memsqs.SendInput{Body: "next", Shareable: true})
			require.NoError(t, err)
			require.Equal(t, 16+arrive+1, inner.Stats().Messages)
		})
	}
}

func TestMiddlewareSeesTheContextOfEachSend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type key struct{}
		var sum atomic.Int64
		add := middleware.BuildMiddlewareFunc("add", func(ctx context.Context, in middleware.BuildInput, next middleware.BuildHandler) (middleware.BuildOutput, middleware.Metadata, error) {
			n, _ := ctx.Value(key{}).(int)
			sum.Add(int64(n))
			return next.HandleBuild(ctx, in)
		})
		q, _ := behindLink(t, newQueue(t, memsqs.Config{}), sqs.WithAPIOptions(func(s *middleware.Stack) error { return s.Build.Add(add, middleware.After) }))
		concurrently(100, func(i int) {
			q.Send(context.WithValue(t.Context(), key{}, i+1), memsqs.SendInput{Body: "m", Shareable: true})
		})
		require.EqualValues(t, 5050, sum.Load())
	})
}

func TestServerThatKnowsOnlySendMessageGetsEachMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inner := newQueue(t, memsqs.Config{})
		q, l := behindLink(t, inner)
		l.server.Fail(-1, "SendMessageBatch", memsqstest.Code("ServiceUnavailable"))
		concurrently(100, func(int) { q.Send(t.Context(), memsqs.SendInput{Body: "m"}) })
		require.EqualValues(t, 100, l.requests.Load())
		for attempts := 1; attempts <= 2; attempts++ {
			p := pubsub.Publisher{Queue: q, Attempts: attempts, Backoff: pubsub.Constant(0)}
			concurrently(100, func(int) { p.Publish(t.Context(), memsqs.SendInput{Body: "m"}) })
		}
		require.Equal(t, 300, inner.Stats().Messages)
	})
}

func TestMiddlewareForSomeCallsSeesEachSend(t *testing.T) {
	for name, wanted := range map[string]func(*middleware.Stack) bool{
		"only SendMessage":  func(s *middleware.Stack) bool { return s.ID() == "SendMessage" },
		"only signed calls": func(s *middleware.Stack) bool { _, ok := s.Finalize.Get("Signing"); return ok },
	} {
		synctest.Test(t, func(t *testing.T) {
			var seen atomic.Int64
			count := middleware.BuildMiddlewareFunc("count", func(ctx context.Context, in middleware.BuildInput, next middleware.BuildHandler) (middleware.BuildOutput, middleware.Metadata, error) {
				seen.Add(1)
				return next.HandleBuild(ctx, in)
			})
			q, _ := behindLink(t, newQueue(t, memsqs.Config{}), sqs.WithAPIOptions(func(s *middleware.Stack) error {
				if !wanted(s) {
					return nil
				}
				return s.Build.Add(count, middleware.After)
			}))
			concurrently(50, func(int) { q.Send(t.Context(), memsqs.SendInput{Body: "m", Shareable: true}) })
			require.EqualValues(t, 50, seen.Load(), name)
		})
	}
}
