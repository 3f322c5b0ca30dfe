package sqshttp

import "github.com/memsqs/memsqs"

// A Queue is a *memsqs.Queue or a *memsqs.FIFOQueue.
//
// Deprecated: Use [memsqs.AnyQueue].
type Queue = memsqs.AnyQueue

// Drain makes all waiting and later receives return at once.
//
// Deprecated: Use [Server.EndReceives].
func (s *Server) Drain() { s.EndReceives() }

// FIFOQueue returns the FIFO queue with the given name, or nil if there is none.
//
// Deprecated: Use [Server.Queue], which returns both kinds.
func (s *Server) FIFOQueue(name string) *memsqs.FIFOQueue {
	q, _ := s.Queue(name).(*memsqs.FIFOQueue)
	return q
}
