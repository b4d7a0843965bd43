package proxy

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

const local = "127.0.0.1:6379"

func TestRemoteClientsOfALocalOnlyInstance(t *testing.T) {
	denied := strings.TrimSpace(localOnlyReply)
	for name, c := range map[string]struct {
		master, from, allow string
		open, exempt        bool
		err                 error
		reply, exposes      string
		checks              int64
	}{
		"refused":            {master: local, from: "10.2.0.1", reply: denied, checks: 1},
		"local client":       {master: local, from: "127.0.0.1", reply: local},
		"in proxy-allow":     {master: local, from: "10.2.0.1", allow: "10.2.0.0/16", reply: local},
		"open instance":      {master: local, from: "10.2.0.1", open: true, reply: local, checks: 1},
		"remote instance":    {master: one, from: "10.2.0.1", reply: one},
		"exempt":             {master: local, from: "10.2.0.1", exempt: true, reply: local, exposes: local, checks: 1},
		"exempt and unused":  {master: local, from: "127.0.0.1", exempt: true, reply: local, exposes: local, checks: 1},
		"exempt and allowed": {master: local, from: "10.2.0.1", exempt: true, allow: "10.2.0.0/16", reply: local},
		"failed check":       {master: local, from: "10.2.0.1", err: errors.New("BUSY")},
		"exempt, failed check": {
			master: local, from: "10.2.0.1", exempt: true, err: errors.New("BUSY"), reply: local,
		},
	} {
		t.Run(name, func(t *testing.T) {
			var checks atomic.Int64
			withProxy(t, Master, func(s *stage) {
				if c.allow != "" {
					settings := *s.settings.Load()
					settings.Allow = []netip.Prefix{netip.MustParsePrefix(c.allow)}
					s.Set(settings)
				}
				s.instance(c.master)
				s.source.set(group(c.master))
				for range 3 {
					s.wants(s.clientFrom(c.from).ask(), c.reply)
				}
				time.Sleep(exposureInterval + time.Second)
				s.wants(s.Status()[0].Exposes, c.exposes)
				if c.err == nil && checks.Load() != c.checks {
					s.t.Errorf("the instance was checked %d times; want %d", checks.Load(), c.checks)
				}
				if c.reply != c.master && s.linesReceived(c.master) > 0 {
					s.t.Error("a command of a refused client reached the instance")
				}
			}, func(o *Options) {
				o.IsExempt = func(Service) bool { return c.exempt }
				o.IsLocalOnly = func(context.Context, string, Backend) (bool, error) {
					checks.Add(1)
					return !c.open && c.err == nil, c.err
				}
			})
		})
	}
}

func TestChangedInstanceSettingsApplyToNewClients(t *testing.T) {
	var localOnly, failing atomic.Bool
	withProxy(t, Master, func(s *stage) {
		s.instance(local)
		s.source.set(group(local))
		s.wants(s.client().ask(), local)

		failing.Store(true)
		time.Sleep(verdictLifetime)
		s.wants(s.client().ask(), local)

		failing.Store(false)
		localOnly.Store(true)
		time.Sleep(verdictLifetime)
		s.wants(s.client().ask(), strings.TrimSpace(localOnlyReply))
	}, func(o *Options) {
		o.IsLocalOnly = func(context.Context, string, Backend) (bool, error) {
			if failing.Load() {
				return false, errors.New("BUSY")
			}
			return localOnly.Load(), nil
		}
	})
}
