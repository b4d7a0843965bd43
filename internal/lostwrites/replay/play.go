package replay

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/internal/lostwrites"
)

// Plan is which writes of a file are to be played. A key gets all of its writes, or none.
type Plan struct {
	// Keys are in the order of their first writes.
	Keys []Key
	// Keyless are writes of which the server names no key, such as FLUSHALL. They are never played.
	Keyless []lostwrites.Write

	writes []lostwrites.Write
	keys   map[int][]Key // by the number of the write
	byKey  map[Key][]lostwrites.Write
}

// Plan asks the server which keys the writes have.
func (s *Server) Plan(ctx context.Context, writes []lostwrites.Write) (*Plan, error) {
	commands := make([][]string, len(writes))
	for i, w := range writes {
		commands[i] = append([]string{"COMMAND", "GETKEYS"}, w.Args...)
	}
	if _, err := s.do(ctx, []string{"COMMAND", "GETKEYS", "GET", "key"}); err != nil {
		return nil, err
	}
	replies, err := s.send(ctx, commands...)
	if err != nil {
		return nil, err
	}
	p := &Plan{keys: map[int][]Key{}, byKey: map[Key][]lostwrites.Write{}}
	for i, w := range writes {
		if err, refused := replies[i].(error); refused && redis.HasErrorPrefix(err, "BUSY") {
			return nil, fmt.Errorf("%s: %w", s.Addr, err)
		}
		names := flat(replies[i])
		if len(names) == 0 {
			p.Keyless = append(p.Keyless, w)
			continue
		}
		p.writes = append(p.writes, w)
		for _, name := range names {
			k := Key{w.Database, name}
			if p.byKey[k] == nil {
				p.Keys = append(p.Keys, k)
			}
			p.keys[w.Number], p.byKey[k] = append(p.keys[w.Number], k), append(p.byKey[k], w)
		}
	}
	return p, nil
}

// Skip takes keys out of the plan. It returns the keys that go with them, because a command such as RENAME has both.
func (p *Plan) Skip(keys []Key) (also []Key) {
	skipped := map[Key]bool{}
	for _, k := range keys {
		skipped[k] = true
	}
	for next := slices.Clone(keys); len(next) > 0; next = next[1:] {
		for _, w := range p.byKey[next[0]] {
			for _, k := range p.keys[w.Number] {
				if !skipped[k] {
					skipped[k], next, also = true, append(next, k), append(also, k)
				}
			}
		}
	}
	p.Keys = slices.DeleteFunc(p.Keys, func(k Key) bool { return skipped[k] })
	p.writes = slices.DeleteFunc(p.writes, func(w lostwrites.Write) bool { return skipped[p.keys[w.Number][0]] })
	return also
}

// ErrUnknownOutcome is for writes that were sent and not answered.
var ErrUnknownOutcome = errors.New("they are recorded as replayed and will not be sent again")

// Play carries a plan out, in the order of the file and with its transactions whole. It returns how many writes the server took, and why not the others.
func (s *Server) Play(ctx context.Context, p *Plan, j *lostwrites.Journal) (played int, refusals []string, err error) {
	for rest := p.writes; len(rest) > 0; {
		n := min(len(rest), batch)
		for n < len(rest) && rest[n].Transaction == rest[n-1].Transaction {
			n++
		}
		refused, err := s.playTogether(ctx, rest[:n], j)
		if err != nil {
			return played, refusals, err
		}
		played, refusals, rest = played+n-len(refused), append(refusals, refused...), rest[n:]
	}
	return played, refusals, nil
}

// playTogether plays writes in one transaction. The journal has them before the server does.
func (s *Server) playTogether(ctx context.Context, writes []lostwrites.Write, j *lostwrites.Journal) (refusals []string, err error) {
	var commands, selects [][]string
	for _, w := range writes {
		commands, selects = append(commands, selecting(w.Database), w.Args), append(selects, selecting(w.Database))
	}
	if _, err := s.do(ctx, slices.CompactFunc(selects, slices.Equal)...); err != nil { // a transaction would go on in another database
		return nil, err
	}
	if err := s.queue(ctx, commands); err != nil {
		return nil, err
	}
	if err := j.Record(writes, true); err != nil {
		return nil, err
	}
	replies, err := s.exec(context.WithoutCancel(ctx))
	if isRefusal(err) {
		return nil, errors.Join(err, j.Record(writes, false))
	}
	if err != nil {
		return nil, fmt.Errorf("writes %d to %d got no response (%w): %w", writes[0].Number, writes[len(writes)-1].Number, err, ErrUnknownOutcome)
	}
	var refused []lostwrites.Write
	for i, w := range writes {
		if err, is := replies[2*i+1].(error); is {
			refused, refusals = append(refused, w), append(refusals, fmt.Sprintf("%s: %v", w, err))
		}
	}
	return refusals, j.Record(refused, false)
}
