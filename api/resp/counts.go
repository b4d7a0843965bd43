package resp

// Counts holds client statistics. Connections and Subscribers are current values, and the others
// are totals since the server was created.
type Counts struct {
	Connections, Subscribers int
	Accepted, Rejected       int64
	Commands, Errors         int64
	// Messages counts Pub/Sub messages, once for each subscriber that was sent one.
	Messages int64
}

// Counts returns the current numbers of connections and subscribers, and the totals of connections,
// commands, errors and Pub/Sub messages since this server started.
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
