package sim

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// This file adds races to TestHistories. A race sends two conflicting edits of a new record at the
// same moment, and then reads the record.

// edit is an operation on a record, whose value is modeled as a string.
type edit struct {
	name string
	// apply returns the value after the edit. If allowed is false, the edit must not succeed.
	apply func(value string) (next string, allowed bool)
	send  func(context.Context) error
}

// failed is the output of an edit that returned an error. The edit may take effect at any time.
type failed struct{}

// editModel accepts a history of edits and of reads. A read has no input, and its output is the
// value.
var editModel = porcupine.Model{
	Init: func() any { return "" },
	Step: func(state, input, output any) (bool, any) {
		e, isEdit := input.(edit)
		if !isEdit {
			return output == state, state
		}
		if next, allowed := e.apply(state.(string)); allowed {
			return true, next
		}
		return output == failed{}, state
	},
}

// record is the history of one race.
type record struct {
	kind  string
	began time.Time
	mu    sync.Mutex
	all   []porcupine.Operation
	// complete is set if the record was read at the end.
	complete bool
}

// run sends the edits concurrently, and reports whether all of them succeeded.
func (rec *record) run(ctx context.Context, edits ...edit) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	ok := true
	var each sync.WaitGroup
	// Virtual time can stand still during a call, so the clock is advanced between the phases.
	defer time.Sleep(time.Millisecond)
	for _, e := range edits {
		each.Go(func() {
			o := porcupine.Operation{Input: e, Call: int64(time.Since(rec.began))}
			err := e.send(ctx)
			o.Return = int64(time.Since(rec.began))
			rec.mu.Lock()
			defer rec.mu.Unlock()
			if err != nil {
				o.Output, o.Return, ok = failed{}, math.MaxInt64, false
			}
			rec.all = append(rec.all, o)
		})
	}
	each.Wait()
	return ok
}

// read adds a linearizable read to the history, unless the read fails.
func (rec *record) read(ctx context.Context, get func(context.Context) (string, error)) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	began := time.Since(rec.began)
	if value, err := get(ctx); err == nil {
		rec.all = append(rec.all,
			porcupine.Operation{Output: value, Call: int64(began), Return: int64(time.Since(rec.began))})
		rec.complete = true
	}
}

// adds returns the effect of an edit that adds a word to a sorted list.
func adds(word string) func(string) (string, bool) {
	return func(value string) (string, bool) { return sorted(append(strings.Fields(value), word)), true }
}

func sorted(words []string) string { return strings.Join(slices.Sorted(slices.Values(words)), " ") }

// becomes returns the effect of an edit that replaces any value.
func becomes(next string) func(string) (string, bool) {
	return func(string) (string, bool) { return next, true }
}

// racer runs one race, through two nodes that may be the same.
type racer struct {
	*record
	w *harness
	// id is unique, and name is the name of the user or master that the race creates.
	id    int
	name  string
	hosts [2]string
	admin [2]sentinelv1.AdminServiceClient
	app   sentinelv1.SentinelServiceClient
	// unsettled contains the hosts at which an edit of the announced address may still take effect.
	unsettled map[string]bool
}

var races = map[string]func(*racer, context.Context){
	"user":              (*racer).user,
	"user removal":      (*racer).userRemoval,
	"rename-command":    (*racer).renameCommand,
	"pause":             (*racer).pause,
	"maintenance start": (*racer).maintenanceStart,
	"maintenance end":   (*racer).maintenanceEnd,
	"announce":          (*racer).announce,
}

// race runs one race after the other until ctx is done.
func (h *history) race(ctx context.Context, w *harness, r rng) {
	kinds, unsettled := slices.Sorted(maps.Keys(races)), map[string]bool{}
	for id := 0; ctx.Err() == nil; id++ {
		x := &racer{
			record: &record{kind: kinds[id%len(kinds)], began: time.Now()},
			w:      w, id: id, name: fmt.Sprint("race", id), unsettled: unsettled,
		}
		if err := x.start(ctx, r); err != nil {
			w.t.Error(err)
			return
		}
		h.races = append(h.races, x.record)
		time.Sleep(r.Duration(400 * time.Millisecond))
	}
}

func (x *racer) start(ctx context.Context, r rng) error {
	for i := range x.hosts {
		x.hosts[i] = nodeHost(1 + r.IntN(x.w.size))
		// After a command has been renamed, changes of users need credentials.
		conn, err := x.w.connect(x.hosts[i], client.WithLogin("admin", "door"))
		if err != nil {
			return err
		}
		defer conn.Close()
		conn.Connect()
		x.admin[i], x.app = sentinelv1.NewAdminServiceClient(conn), sentinelv1.NewSentinelServiceClient(conn)
	}
	races[x.kind](x, ctx)
	return nil
}

// checkRaces checks that the history of each race is linearizable.
func (h *history) checkRaces(t *testing.T, sum *stats) {
	t.Helper()
	complete, linearizable := map[string]int{}, true
	for _, rec := range h.races {
		if rec.complete {
			complete[rec.kind]++
		}
		if porcupine.CheckOperations(editModel, rec.all) {
			continue
		}
		linearizable = false
		t.Errorf("race %q: the history is not linearizable", rec.kind)
		for _, o := range rec.all {
			e, _ := o.Input.(edit)
			t.Logf("%v to %v: %s: %#v", time.Duration(o.Call), time.Duration(o.Return),
				cmp.Or(e.name, "read"), o.Output)
		}
	}
	// Faults can prevent every race of one kind, so only the total is required.
	if t.Logf("completed races: %v", complete); len(complete) == 0 {
		t.Error("no race was completed")
	}
	if !linearizable {
		sum.mu.Lock()
		defer sum.mu.Unlock()
		count(&sum.broken, notLinearizable, 1)
	}
}

// grant allows the user to access a channel. The value of a user is the list of its channels.
func (x *racer) grant(via int, channel string) edit {
	return edit{"grant " + channel, adds(channel), func(ctx context.Context) error {
		_, err := x.admin[via].SetUser(ctx, &sentinelv1.SetUserRequest{Name: x.name, Rules: []string{channel}})
		return err
	}}
}

// channels reads the user with a dry run, because ListUsers returns the local state of a node.
func (x *racer) channels(ctx context.Context) (string, error) {
	resp, err := x.admin[0].SetUser(ctx, &sentinelv1.SetUserRequest{Name: x.name, ValidateOnly: true})
	rules := strings.Fields(resp.GetUser().GetRules())
	return sorted(slices.DeleteFunc(rules, func(rule string) bool { return !strings.HasPrefix(rule, "&") })), err
}

func (x *racer) user(ctx context.Context) {
	x.run(ctx, x.grant(0, "&a"), x.grant(1, "&b"))
	x.read(ctx, x.channels)
}

func (x *racer) userRemoval(ctx context.Context) {
	if !x.run(ctx, x.grant(0, "&a")) {
		return
	}
	x.run(ctx, x.grant(0, "&b"), edit{"remove", becomes(""), func(ctx context.Context) error {
		_, err := x.admin[1].RemoveUser(ctx, &sentinelv1.RemoveUserRequest{Name: x.name})
		return err
	}})
	x.read(ctx, x.channels)
}

// address returns the address of an instance of the race's master. No Redis server runs there.
func (x *racer) address(port uint32) *sentinelv1.Address {
	return &sentinelv1.Address{Host: fmt.Sprintf("10.6.%d.%d", x.id/250, 1+x.id%250), Port: port}
}

// withMaster adds a master with one replica and a timed pause, runs the edits, and reads the value.
func (x *racer) withMaster(ctx context.Context, edits func(), value func(*sentinelv1.Master) string) {
	limited, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	_, err := x.admin[0].MonitorMaster(limited, &sentinelv1.MonitorMasterRequest{
		Name: x.name, Address: x.address(6379), Replicas: []*sentinelv1.Address{x.address(6380)}, Force: true,
		Options:      &sentinelv1.MasterOptions{Quorum: new(int32(2))},
		PausedReason: "no Redis is there", PausedUntil: timestamppb.New(time.Now().Add(time.Hour)),
	})
	if err != nil {
		return
	}
	time.Sleep(10 * time.Millisecond) // the other nodes usually apply the entry by then
	edits()
	x.read(ctx, func(ctx context.Context) (string, error) {
		resp, err := x.app.GetMaster(ctx, &sentinelv1.GetMasterRequest{Name: x.name})
		return value(resp.GetMaster()), err
	})
	_, _ = x.admin[0].RemoveMaster(limited, &sentinelv1.RemoveMasterRequest{Name: x.name}) // a leftover is harmless
}

func (x *racer) dial(ctx context.Context, host string) (*redisconn.Conn, error) {
	d := redisconn.Dialer{DialContext: x.w.net.From("10.2.0.1")}
	return d.Dial(ctx, redisconn.Target{Addr: raftfsm.Addr{Host: host, Port: 26379}}, "")
}

func (x *racer) renameCommand(ctx context.Context) {
	rename := func(via int, command string) edit {
		return edit{"rename " + command, adds(command), func(ctx context.Context) error {
			c, err := x.dial(ctx, x.hosts[via])
			if err != nil {
				return err
			}
			defer c.Close()
			_, err = c.Do(ctx, "SENTINEL", "SET", x.name, "rename-command", command, "hidden-"+command)
			return err
		}}
	}
	x.withMaster(ctx, func() {
		x.run(ctx, rename(0, "script"), rename(1, "slowlog"))
		x.run(ctx, rename(1, "config"))
	}, func(m *sentinelv1.Master) string {
		return sorted(slices.Collect(maps.Keys(m.GetOptions().GetRenameCommand())))
	})
}

func (x *racer) pause(ctx context.Context) {
	const indefinite = "indefinite"
	pause := func(via int, reason string, d time.Duration) func(context.Context) error {
		return func(ctx context.Context) error {
			_, err := x.admin[via].PauseMaster(ctx,
				&sentinelv1.PauseMasterRequest{Name: x.name, Reason: reason, DurationMs: d.Milliseconds()})
			return err
		}
	}
	x.withMaster(ctx, func() {
		x.run(ctx,
			edit{"pause", becomes(indefinite), pause(0, indefinite, 0)},
			edit{"pause --for", func(value string) (string, bool) {
				return "", value != indefinite
			}, pause(1, "timed", time.Hour)})
	}, func(m *sentinelv1.Master) string {
		if m.GetPause().GetUntil() == nil {
			return indefinite
		}
		return ""
	})
}

// The value of a maintenance is its reason. The edits with rollReason are the requests of
// sentinelctl roll.
const rollReason = "roll"

func (x *racer) maintain(via int, reason string) edit {
	keep := reason == rollReason
	return edit{"start " + reason, func(value string) (string, bool) {
		if keep && value != "" {
			return value, true
		}
		return reason, true
	}, func(ctx context.Context) error {
		_, err := x.admin[via].StartMaintenance(ctx, &sentinelv1.StartMaintenanceRequest{
			Instance: x.address(6380), Reason: reason, Force: true, KeepExisting: keep,
		})
		return err
	}}
}

func maintenanceReason(m *sentinelv1.Master) string {
	for _, in := range m.GetInstances() {
		if in.GetMaintenance() != nil {
			return in.GetMaintenance().GetReason()
		}
	}
	return ""
}

func (x *racer) maintenanceStart(ctx context.Context) {
	x.withMaster(ctx, func() { x.run(ctx, x.maintain(0, rollReason), x.maintain(1, "bad memory")) }, maintenanceReason)
}

func (x *racer) maintenanceEnd(ctx context.Context) {
	end := edit{"end " + rollReason, func(value string) (string, bool) {
		return strings.TrimPrefix(value, rollReason), true
	}, func(ctx context.Context) error {
		_, err := x.admin[0].EndMaintenance(ctx,
			&sentinelv1.EndMaintenanceRequest{Instance: x.address(6380), Reason: new(rollReason)})
		return err
	}}
	x.withMaster(ctx, func() {
		x.run(ctx, x.maintain(0, rollReason))
		x.run(ctx, end, x.maintain(1, "bad memory"))
	}, maintenanceReason)
}

// announce sets announce-ip and announce-port on one node. A restart resets both settings, but it
// also closes the first connection, so the read fails.
func (x *racer) announce(ctx context.Context) {
	host := x.hosts[0]
	if x.unsettled[host] {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	var conns [2]*redisconn.Conn
	for i := range conns {
		c, err := x.dial(ctx, host)
		if err != nil {
			return
		}
		defer c.Close()
		conns[i] = c
	}
	set := func(via int, name, value string) edit {
		return edit{name, adds(value), func(ctx context.Context) error {
			_, err := conns[via].Do(ctx, "SENTINEL", "CONFIG", "SET", name, value)
			return err
		}}
	}
	if !x.run(ctx, set(0, "announce-ip", x.address(0).GetHost()), set(1, "announce-port", fmt.Sprint(30000+x.id))) {
		x.unsettled[host] = true
		return
	}
	x.read(ctx, func(ctx context.Context) (string, error) {
		reply, err := conns[0].Do(ctx, "SENTINEL", "CONFIG", "GET", "announce-ip", "announce-port")
		pairs, _ := reply.([]any)
		if len(pairs) != 4 {
			return fmt.Sprint(reply), err
		}
		return sorted([]string{fmt.Sprintf("%s", pairs[1]), fmt.Sprintf("%s", pairs[3])}), err
	})
}
