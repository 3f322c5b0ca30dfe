package sqshttp_test

import (
	"context"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs/sqshttp"
)

func TestRoundTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := sqshttp.NewServer(sqshttp.Options{})
		client := &http.Client{Transport: server, Timeout: 5 * time.Second}
		resp, err := client.Get("http://localhost/?Action=CreateQueue&QueueName=orders")
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, resp.StatusCode)
		require.NoError(t, resp.Body.Close())
		require.NotNil(t, server.Queue("orders"))

		start := time.Now()
		_, err = client.Get("http://localhost/orders?Action=ReceiveMessage&WaitTimeSeconds=20")
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, client.Timeout, time.Since(start))
	})
}
