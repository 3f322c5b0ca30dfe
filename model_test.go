package memsqs_test

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/memsqs/memsqs"
)

// A modelQueue is a specification of a queue: it does what a queue does, in the simplest Go.
// TestModel compares real queues with it.
//
// No time passes during its operations, because it runs in a synctest bubble. It expects valid
// input.
type modelQueue struct {
	cfg             memsqs.Config // with the defaults filled in
	fifo            bool
	deadLetterQueue *modelQueue // of cfg.DeadLetterQueue, or nil
	closed          bool

	messages []*modelMessage             // oldest first
	handles  map[string]*modelMessage    // by receipt handle
	sent     map[[2]string]*modelMessage // FIFO messages by group and deduplication id
	tenants  map[string]*modelTenant     // the message groups of a standard queue
	waiting  []*modelReceive             // in the order in which they started
	attempts map[string]*modelReceive    // by receive request attempt id
	redrive  *modelRedrive               // the latest, or nil
	totals   memsqs.Stats                // only its totals
	last     int                         // the latest result of next

	arriving []func()      // each adds a message that has left another queue
	movedTo  []*modelQueue // queues in which messages arrive after this operation
}

type modelMessage struct {
	memsqs.Message // as it was last received

	state           memsqs.State
	stored          time.Time     // when its retention started
	due             time.Time     // when it becomes visible, or became visible
	order           int           // among messages that are due at the same instant
	receivedAt      time.Time     // the latest receive
	receive         *modelReceive // the latest, unless the message has changed since
	earlierReceives int           // in other queues
	source          *modelQueue   // from which it came as a dead letter, or nil

	failure  memsqs.Failure // the latest
	retrying bool           // it has failed, and has not been received since
}

const (
	removed memsqs.State = 255 // the state of a message that has left the queue
	taken   memsqs.State = 254 // the state of a message while its visibility timeout changes
)

const modelNoisyMessages = 3 // on Amazon SQS, 30

// A modelReceive is a receive that waits or has ended.
type modelReceive struct {
	memsqs.ReceiveInput // with the defaults filled in
	start               time.Time
	end                 time.Time // zero while it waits
	batch               []*modelMessage
	msgs                []memsqs.Message // batch, as the receive returned it
	err                 error
}

func (q *modelQueue) next() int {
	q.last++
	return q.last
}

// update does everything that is due. It runs after each operation, and whenever a timeout ends.
func (q *modelQueue) update() {
	// Messages arrive from other queues.
	arriving := q.arriving
	q.arriving = nil
	for _, arrive := range arriving {
		arrive()
	}

	// Messages expire or become visible. If both are due, they expire (rule 10.1).
	for _, m := range slices.Clone(q.messages) {
		if time.Since(m.stored) >= q.cfg.Retention {
			q.remove(m)
			q.totals.Expired++
		}
	}
	for _, m := range slices.SortedFunc(slices.Values(q.messages), compareDue) {
		if !m.due.After(time.Now()) {
			q.show(m)
		}
	}

	// Waiting receives get messages, or their wait time ends.
	for _, r := range slices.Clone(q.waiting) {
		batch := q.take(r)
		if len(batch) > 0 || time.Since(r.start) >= *r.WaitTime {
			var err error
			if len(batch) == 0 && *r.WaitTime == 0 && q.room() <= 0 && !q.fifo { // rules 9.2, 9.4
				err = memsqs.ErrTooManyInFlight
			}
			q.end(r, batch, err)
			q.attempts[r.AttemptID] = r
		}
	}

	// Messages that have left this queue arrive in others.
	movedTo := q.movedTo
	q.movedTo = nil
	for _, to := range movedTo {
		to.update()
	}
}

// add adds a message.
func (q *modelQueue) add(m *modelMessage, delay time.Duration) {
	if q.fifo {
		m.SequenceNumber = fmt.Sprint(q.cfg.Name, "#", q.next())
		q.sent[q.deduplicationKey(m)] = m
	}
	q.messages = append(q.messages, m)
	slices.SortStableFunc(q.messages, func(a, b *modelMessage) int { return a.stored.Compare(b.stored) })
	q.hide(m, delay, memsqs.Delayed)
}

// setState changes the state of a message.
func (q *modelQueue) setState(m *modelMessage, s memsqs.State) {
	t := q.tenant(m)
	if m.state == memsqs.InFlight || s == memsqs.InFlight {
		t.changed = time.Now()
	}
	wasVisible := m.state == memsqs.Visible
	m.state = s
	if wasVisible && s != memsqs.Visible && q.countOf(m.GroupID, memsqs.Visible) == 0 {
		t.noisy = false // its backlog is gone
	}
}

// hide hides a message for d.
func (q *modelQueue) hide(m *modelMessage, d time.Duration, s memsqs.State) {
	q.setState(m, taken)
	q.setState(m, s)
	m.due, m.order, m.receive = time.Now().Add(d), q.next(), nil
	if d <= 0 {
		q.show(m)
	}
}

// show makes a message visible.
func (q *modelQueue) show(m *modelMessage) {
	if m.state == memsqs.InFlight {
		q.totals.Returned++
	}
	q.setState(m, memsqs.Visible)
}

func (q *modelQueue) remove(m *modelMessage) {
	q.messages = slices.DeleteFunc(q.messages, func(o *modelMessage) bool { return o == m })
	q.setState(m, removed)
	if q.countOf(m.GroupID, memsqs.Visible, memsqs.Delayed, memsqs.InFlight) == 0 {
		delete(q.tenants, m.GroupID)
	}
}

// send sends one message or a batch. It returns a result and an error for each message.
func (q *modelQueue) send(in []memsqs.SendInput) ([]memsqs.SendResult, []error) {
	results, errs := make([]memsqs.SendResult, len(in)), make([]error, len(in))
	noID := func(in memsqs.SendInput) bool {
		return q.fifo && in.DeduplicationID == "" && !q.cfg.ContentBasedDeduplication
	}
	switch {
	case q.closed:
		return results, slices.Repeat([]error{memsqs.ErrClosed}, len(in))
	case slices.ContainsFunc(in, noID): // the whole batch fails (rules 13.1, 11.8)
		return results, slices.Repeat([]error{memsqs.ErrInvalidParameterValue}, len(in))
	}
	for i, in := range in {
		if in.Size() > q.cfg.MaxMessageSize { // only this message fails (rule 11.4)
			errs[i] = memsqs.ErrInvalidParameterValue
			continue
		}
		m := &modelMessage{stored: time.Now(), Message: memsqs.Message{
			ID: fmt.Sprint(q.cfg.Name, q.next()), Body: in.Body, Attributes: in.Attributes, TraceHeader: in.TraceHeader,
			GroupID: in.GroupID, DeduplicationID: in.DeduplicationID, SentAt: time.Now(),
		}}
		if q.fifo && m.DeduplicationID == "" {
			m.DeduplicationID = fmt.Sprintf("%x", sha256.Sum256([]byte(m.Body))) // rule 13.8
		}
		if first := q.duplicateOf(m); first != nil {
			q.totals.Deduplicated++
			m = first // rule 13.5
		} else {
			delay := q.cfg.Delay
			if in.Delay != nil && !q.fifo { // rules 5.1, 5.4
				delay = *in.Delay
			}
			q.add(m, delay)
			q.totals.Sent++
		}
		results[i] = memsqs.SendResult{MessageID: m.ID, SequenceNumber: m.SequenceNumber}
	}
	q.update()
	return results, errs
}

// duplicateOf returns the message with the same deduplication id that was sent in the last five
// minutes, or nil. It can have left the queue (rules 13.2 to 13.4).
func (q *modelQueue) duplicateOf(m *modelMessage) *modelMessage {
	first := q.sent[q.deduplicationKey(m)]
	if first == nil || time.Since(first.stored) >= 5*time.Minute {
		return nil
	}
	return first
}

func (q *modelQueue) deduplicationKey(m *modelMessage) [2]string {
	if q.cfg.DeduplicationScope == memsqs.DeduplicateGroup { // rule 13.7
		return [2]string{m.GroupID, m.DeduplicationID}
	}
	return [2]string{"", m.DeduplicationID}
}

// receive starts a receive. It ends at once if there is a message, or if the wait time is zero.
func (q *modelQueue) receive(in memsqs.ReceiveInput) *modelReceive {
	r := &modelReceive{ReceiveInput: in, start: time.Now()}
	r.MaxMessages = cmp.Or(in.MaxMessages, 1)
	r.VisibilityTimeout = cmp.Or(in.VisibilityTimeout, q.cfg.VisibilityTimeout)
	r.WaitTime = cmp.Or(in.WaitTime, new(q.cfg.WaitTime))
	if q.closed {
		q.end(r, nil, memsqs.ErrClosed)
		return r
	}
	if q.fifo && r.AttemptID != "" {
		for _, w := range slices.Clone(q.waiting) {
			if w.AttemptID == r.AttemptID { // its client has given it up
				q.end(w, nil, nil)
			}
		}
		if first := q.attempts[r.AttemptID]; first != nil && time.Since(first.end) < 5*time.Minute {
			q.repeat(first, r)
			return r
		}
	}
	q.waiting = append(q.waiting, r)
	q.update()
	return r
}

// end ends a receive, which returns the messages of batch or an error.
func (q *modelQueue) end(r *modelReceive, batch []*modelMessage, err error) {
	q.waiting = slices.DeleteFunc(q.waiting, func(w *modelReceive) bool { return w == r })
	r.end, r.batch, r.err = time.Now(), batch, err
	for _, m := range batch {
		r.msgs = append(r.msgs, m.Message)
	}
}

// repeat returns the messages of the first receive again, for a client that has lost the answer
// (rule 14.1). It fails if one of the messages has changed since (rule 14.3).
func (q *modelQueue) repeat(first, r *modelReceive) {
	timeout := *r.VisibilityTimeout
	valid := r.MaxMessages == first.MaxMessages && timeout == *first.VisibilityTimeout
	for _, m := range first.batch {
		valid = valid && m.receive == first && m.state == memsqs.InFlight
		timeout = min(timeout, maxTimeout(m))
	}
	if !valid {
		q.end(r, nil, memsqs.ErrInvalidParameterValue)
		return
	}
	q.putInFlight(first.batch, timeout, first)
	q.end(r, first.batch, nil)
}

// maxTimeout returns for how long a message can stay in flight: 12 hours after its receive (rule 7.7).
func maxTimeout(m *modelMessage) time.Duration { return 12*time.Hour - time.Since(m.receivedAt) }

func (q *modelQueue) putInFlight(batch []*modelMessage, timeout time.Duration, r *modelReceive) {
	for _, m := range batch {
		q.setState(m, taken)
	}
	for _, m := range batch {
		q.hide(m, timeout, memsqs.InFlight)
		m.InvisibleUntil, m.receive = m.due, r
	}
}

// take receives messages for r, if there are any.
func (q *modelQueue) take(r *modelReceive) []*modelMessage {
	most := min(r.MaxMessages, q.room())
	for id, t := range q.tenants {
		if most > 0 && q.countOf(id, memsqs.InFlight) == 0 && time.Since(t.changed) >= 5*time.Minute {
			t.noisy = false
		}
	}
	var batch []*modelMessage
	for _, m := range q.receivable() {
		if len(batch) >= most {
			break
		}
		if q.isDeadLetter(m) {
			q.moveToDeadLetterQueue(m)
		} else {
			batch = append(batch, m)
		}
	}
	for _, m := range batch {
		m.ReceiveCount++
		if m.ReceiveCount == 1 {
			m.FirstReceivedAt = time.Now()
		}
		m.receivedAt = time.Now()
		m.retrying = false
		m.ReceiptHandle = fmt.Sprint(m.ID, "/", m.ReceiveCount)
		q.handles[m.ReceiptHandle] = m
	}
	q.putInFlight(batch, *r.VisibilityTimeout, r)
	q.totals.Received += uint64(len(batch))
	for _, m := range batch {
		if q.hasTooManyInFlight(m.GroupID) && q.countOf(m.GroupID, memsqs.Visible) > 0 {
			q.tenant(m).noisy = true
		}
	}
	return batch
}

// hasTooManyInFlight reports whether a tenant has enough messages in flight to be noisy (rule 17.2).
func (q *modelQueue) hasTooManyInFlight(groupID string) bool {
	own := q.countOf(groupID, memsqs.InFlight)
	total := q.count(memsqs.InFlight)
	if q.cfg.NoisyThreshold > 0 {
		total -= q.countRetrying()
	}
	return own >= cmp.Or(q.cfg.NoisyThreshold, modelNoisyMessages) && 10*own > total
}

// isDeadLetter reports whether the next receive moves m to the dead-letter queue (rule 15.1).
func (q *modelQueue) isDeadLetter(m *modelMessage) bool {
	d := q.deadLetterQueue
	return d != nil && !d.closed && m.ReceiveCount-m.earlierReceives >= q.cfg.MaxReceiveCount
}

// canReceive reports whether a receive would return a message.
func (q *modelQueue) canReceive() bool {
	canReturn := func(m *modelMessage) bool { return !q.isDeadLetter(m) }
	return !q.closed && q.room() > 0 && slices.ContainsFunc(q.receivable(), canReturn)
}

// room returns how many more messages can be in flight.
func (q *modelQueue) room() int { return q.cfg.MaxInFlight - q.count(memsqs.InFlight) }

// receivable returns the messages that can be received, in order.
//
// In a standard queue, these are all visible messages. The one that has been visible for longest
// comes first.
//
// In a FIFO queue, a hidden message holds back the later ones of its group. The group whose first
// message has been visible for longest comes first, and then the rest of that group (section 12).
func (q *modelQueue) receivable() []*modelMessage {
	var ids []string
	groups := make(map[string][]*modelMessage)
	heldBack := make(map[string]bool)
	for _, m := range q.messages {
		id := m.GroupID
		if !q.fifo {
			id = m.ID // as if each message had its own group
		}
		heldBack[id] = heldBack[id] || m.state != memsqs.Visible
		if heldBack[id] {
			continue
		}
		if groups[id] == nil {
			ids = append(ids, id)
		}
		groups[id] = append(groups[id], m)
	}
	slices.SortFunc(ids, func(a, b string) int {
		first, second := groups[a][0], groups[b][0]
		return cmp.Or(q.compareNoise(first, second), compareDue(first, second))
	})
	var all []*modelMessage
	for _, id := range ids {
		all = append(all, groups[id]...)
	}
	return all
}

// compareDue returns a negative number if a becomes visible before b.
func compareDue(a, b *modelMessage) int {
	return cmp.Or(a.due.Compare(b.due), cmp.Compare(a.order, b.order))
}

// A modelTenant is a message group of a standard queue. If it is noisy, its messages come after
// those of others (section 17).
type modelTenant struct {
	noisy   bool
	changed time.Time // when its number of messages in flight changed
	order   int       // smaller than those of later tenants
}

func (q *modelQueue) tenant(m *modelMessage) *modelTenant {
	if q.fifo || m.GroupID == "" {
		return new(modelTenant)
	}
	if q.tenants[m.GroupID] == nil {
		q.tenants[m.GroupID] = &modelTenant{order: q.next()}
	}
	return q.tenants[m.GroupID]
}

// compareNoise returns a negative number if the tenant of a comes before that of b: quiet tenants
// come first, and then the noisy tenant with the fewest messages in flight, or with none for longest.
func (q *modelQueue) compareNoise(a, b *modelMessage) int {
	s, t := q.tenant(a), q.tenant(b)
	switch {
	case s.noisy != t.noisy && t.noisy:
		return -1
	case s.noisy != t.noisy:
		return 1
	case !s.noisy:
		return 0
	}
	aInFlight, bInFlight := q.countOf(a.GroupID, memsqs.InFlight), q.countOf(b.GroupID, memsqs.InFlight)
	if aInFlight == 0 && bInFlight == 0 {
		return cmp.Or(s.changed.Compare(t.changed), cmp.Compare(s.order, t.order))
	}
	return cmp.Or(cmp.Compare(aInFlight, bInFlight), cmp.Compare(s.order, t.order))
}

// find returns the message of a receipt handle, or nil if it has left the queue.
func (q *modelQueue) find(handle string) (*modelMessage, error) {
	m := q.handles[handle]
	switch {
	case q.closed:
		return nil, memsqs.ErrClosed
	case m == nil: // rule 8.10
		return nil, memsqs.ErrReceiptHandleIsInvalid
	case m.state == removed:
		return nil, nil
	case q.fifo && (m.state != memsqs.InFlight || m.ReceiptHandle != handle): // rule 8.5
		return nil, memsqs.ErrReceiptHandleExpired
	}
	return m, nil
}

// delete deletes one message or a batch.
func (q *modelQueue) delete(handles []string) []error {
	errs := make([]error, len(handles))
	for i, handle := range handles {
		m, err := q.find(handle)
		errs[i] = err // nil if the message has left the queue (rule 8.8)
		if m != nil {
			q.remove(m)
			q.totals.Deleted++
		}
	}
	q.update()
	return errs
}

// changeVisibility changes the visibility timeout of one message or a batch.
func (q *modelQueue) changeVisibility(changes []memsqs.VisibilityChange) []error {
	errs := make([]error, len(changes))
	for i, c := range changes {
		m, err := q.find(c.ReceiptHandle)
		switch {
		case err != nil:
			errs[i] = err
		case m == nil: // rule 7.11
			errs[i] = memsqs.ErrMessageGone
		case c.Timeout > maxTimeout(m): // rule 7.7
			errs[i] = memsqs.ErrInvalidParameterValue
		case c.Timeout == 0: // rule 7.6
			q.hide(m, 0, m.state)
		default: // even if the message is visible (rule 7.8)
			q.hide(m, c.Timeout, memsqs.InFlight)
		}
		if errs[i] == nil && c.Failure.Error != "" && c.ReceiptHandle == m.ReceiptHandle {
			m.failure = c.Failure
			m.retrying = true
		}
	}
	q.update()
	return errs
}

func (q *modelQueue) purge() error {
	if q.closed {
		return memsqs.ErrClosed
	}
	for _, m := range slices.Clone(q.messages) {
		q.remove(m)
		q.totals.Purged++
	}
	clear(q.sent) // rule 13.10
	clear(q.attempts)
	return nil
}

func (q *modelQueue) close() {
	q.closed = true
	for _, r := range slices.Clone(q.waiting) {
		q.end(r, nil, memsqs.ErrClosed)
	}
}

func (q *modelQueue) configure(cfg memsqs.Config, deadLetterQueue *modelQueue) error {
	if q.closed {
		return memsqs.ErrClosed
	}
	newDelay := cfg.Delay != q.cfg.Delay
	q.cfg, q.deadLetterQueue = cfg, deadLetterQueue
	for _, m := range q.messages {
		if q.fifo && newDelay && m.ReceiveCount == 0 { // rule 5.6
			q.hide(m, cfg.Delay-time.Since(m.stored), memsqs.Delayed)
		}
	}
	q.update()
	return nil
}

// move removes a message. The function adds it to another queue, when this operation is over.
func (q *modelQueue) move(m *modelMessage, to *modelQueue, arrive func()) {
	q.remove(m)
	to.arriving = append(to.arriving, arrive)
	q.movedTo = append(q.movedTo, to)
}

// moveToDeadLetterQueue moves a message that was received too often.
func (q *modelQueue) moveToDeadLetterQueue(m *modelMessage) {
	to, dead := q.deadLetterQueue, *m // it keeps its id, its receive count and its retention (rules 15.3 to 15.6)
	dead.source, dead.DeadLetterSource, dead.earlierReceives = q, q.cfg.Name, m.ReceiveCount
	dead.retrying = false
	if q.fifo {
		dead.DeduplicationID = m.ID // rule 15.4
		dead.stored = time.Now()    // its retention starts again (rule 15.6)
	}
	q.totals.DeadLettered++
	q.move(m, to, func() { to.add(&dead, 0) })
}

// A modelRedrive moves the messages that are in a queue when the redrive starts, oldest first.
type modelRedrive struct {
	from, to *modelQueue   // to is nil if each message goes back to its source (rule 16.2)
	interval time.Duration // between two messages; 0 if there is no limit
	messages []*modelMessage
	next     int             // in messages
	due      time.Time       // when it continues
	heldBack map[string]bool // groups of messages before next that are in flight

	moved int // messages that have arrived
	ended bool
	err   error
}

func (q *modelQueue) startRedrive(to *modelQueue, interval time.Duration) error {
	if q.closed || to != nil && to.closed {
		return memsqs.ErrClosed
	}
	q.redrive = &modelRedrive{
		from: q, to: to, interval: interval, messages: slices.Clone(q.messages), due: time.Now(), heldBack: make(map[string]bool),
	}
	q.redrive.run()
	return nil
}

func (r *modelRedrive) stop(err error) {
	if !r.ended {
		r.ended, r.err = true, err
	}
}

// run moves the messages that are due.
func (r *modelRedrive) run() {
	if r.ended || r.due.After(time.Now()) {
		return
	}
	if r.from.closed || r.to != nil && r.to.closed {
		r.stop(memsqs.ErrClosed)
		return
	}
	defer r.from.update()
	for moved := false; r.next < len(r.messages); r.next++ {
		m := r.messages[r.next]
		to := cmp.Or(r.to, m.source)
		switch {
		case m.state == removed, to == nil, to == r.from, to.closed:
		case m.state == memsqs.InFlight, r.from.fifo && r.heldBack[m.GroupID]: // it stays, at least for now (rule 16.6)
			r.heldBack[m.GroupID] = true
		case moved && r.interval > 0:
			r.due = time.Now().Add(r.interval)
			return
		default:
			moved = true
			r.move(m, to)
		}
	}
	if r.from.fifo && len(r.heldBack) > 0 { // try again in a second
		r.next, r.due = 0, time.Now().Add(time.Second)
		clear(r.heldBack)
	} else {
		r.stop(nil)
	}
}

// move moves a message, which becomes a new message (rule 16.3).
func (r *modelRedrive) move(m *modelMessage, to *modelQueue) {
	r.from.totals.Redriven++
	r.from.move(m, to, func() {
		n := &modelMessage{stored: time.Now(), Message: memsqs.Message{
			ID: fmt.Sprint(to.cfg.Name, to.next()), Body: m.Body, Attributes: m.Attributes, TraceHeader: m.TraceHeader,
			GroupID: m.GroupID, SentAt: time.Now(),
		}}
		if to.fifo {
			n.DeduplicationID = m.ID // rule 16.3
		}
		if to.duplicateOf(n) != nil { // rule 16.5
			to.totals.Deduplicated++
			return
		}
		to.add(n, to.cfg.Delay)
		r.moved++
	})
}

// countOf returns how many messages of a group have one of the given states.
func (q *modelQueue) countOf(group string, states ...memsqs.State) int {
	n := 0
	for _, m := range q.messages {
		if m.GroupID == group && slices.Contains(states, m.state) {
			n++
		}
	}
	return n
}

func (q *modelQueue) count(s memsqs.State) int {
	n := 0
	for _, m := range q.messages {
		if m.state == s {
			n++
		}
	}
	return n
}

// countRetrying returns the number of messages in flight that wait for a retry.
func (q *modelQueue) countRetrying() int {
	n := 0
	for _, m := range q.messages {
		if m.state == memsqs.InFlight && m.retrying {
			n++
		}
	}
	return n
}

func (q *modelQueue) stats() memsqs.Stats {
	s := q.totals
	s.Name, s.Messages, s.Waiting = q.cfg.Name, len(q.messages), len(q.waiting)
	s.Visible, s.Delayed, s.InFlight = q.count(memsqs.Visible), q.count(memsqs.Delayed), q.count(memsqs.InFlight)
	s.Retrying = q.countRetrying()
	groups := make(map[string]bool)
	for _, m := range q.messages {
		groups[m.GroupID] = true
		s.OldestAge = max(s.OldestAge, time.Since(m.stored))
	}
	delete(groups, "")
	for _, m := range q.receivable() {
		if q.tenant(m).noisy && !slices.Contains(s.Noisy, m.GroupID) {
			s.Noisy = append(s.Noisy, m.GroupID)
		}
	}
	s.Groups = len(groups)
	for _, m := range q.sent {
		if time.Since(m.stored) < 5*time.Minute {
			s.Deduplications++
		}
	}
	return s
}

func (q *modelQueue) peek() []memsqs.MessageState {
	var states []memsqs.MessageState
	for _, m := range q.messages {
		s := memsqs.MessageState{Message: m.Message, State: m.state, ReceivedTooOften: q.isDeadLetter(m), Failure: m.failure, Retrying: m.retrying}
		s.ReceiptHandle, s.InvisibleUntil = "", time.Time{}
		if m.state != memsqs.Visible {
			s.InvisibleUntil = m.due
		}
		s.DueAt = s.InvisibleUntil
		states = append(states, s)
	}
	return states
}
