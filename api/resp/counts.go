package resp

// Counts are the numbers of a server's clients: now, and since it was made.
type Counts struct {
	Connections, Subscribers int
	Accepted, Rejected       int64
	Commands, Errors         int64
	// Messages were sent to subscribers; each subscriber's count.
	Messages int64
}

// Counts counts the clients.
func (s *Server) Counts() Counts {
	t, accepted, rejected := s.totalTraffic()
	out := Counts{Accepted: accepted, Rejected: rejected, Commands: t.commands.Load(), Errors: t.errors.Load()}
	for _, c := range s.clients() {
		out.Connections++
		if snapshotOf(c).isSubscriber() {
			out.Subscribers++
		}
	}
	s.subscribers.mu.Lock()
	defer s.subscribers.mu.Unlock()
	out.Messages = s.subscribers.messages
	return out
}
