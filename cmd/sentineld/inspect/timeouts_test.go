package inspect

import (
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/api/diagnosis"
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
)

func TestDistantInstanceIsInspected(t *testing.T) {
	simulate(t, func(t *testing.T, network *fakeredis.Net) {
		network.SetDelay(func(string, string) time.Duration { return detector.MaxRoundTrip / 2 })
		i := New(&redisconn.Dialer{DialContext: network.DialContext})
		m := &raftfsm.Master{Address: network.Add("10.0.0.1:6379").Addr(), Options: raftfsm.DefaultOptions()}
		if found := i.Find(t.Context(), m); found.NotFoundReason != "" {
			t.Errorf("the search fails: %s", found.NotFoundReason)
		}
		got := i.CheckUp(t.Context(), m, m.Address, diagnosis.CheckOptions{})
		if got.ConnectError+got.RightsUnknown != "" {
			t.Errorf("got %+v; want a complete check", got)
		}
	})
}

func TestCheckContinuesIfItsConnectionIsClosed(t *testing.T) {
	simulate(t, func(t *testing.T, network *fakeredis.Net) {
		network.SetDelay(func(string, string) time.Duration { return detector.MaxRoundTrip / 2 })
		i := New(&redisconn.Dialer{DialContext: network.DialContext})
		redis := network.Add("10.0.0.1:6379")
		m := &raftfsm.Master{Address: redis.Addr(), Options: raftfsm.DefaultOptions()}
		time.AfterFunc(2*detector.MaxRoundTrip, func() { redis.Restart(false) })
		if got := i.CheckUp(t.Context(), m, m.Address, diagnosis.CheckOptions{}); got.ConnectError != "" {
			t.Errorf("got the error %q; want none", got.ConnectError)
		}
	})
}

func TestHungInstanceCostsOneTimeout(t *testing.T) {
	simulate(t, func(t *testing.T, network *fakeredis.Net) {
		i := New(&redisconn.Dialer{DialContext: network.DialContext})
		redis := network.Add("10.0.0.1:6379")
		redis.Hang()
		m := &raftfsm.Master{Address: redis.Addr(), Options: raftfsm.DefaultOptions()}
		began := time.Now()
		if _, err := i.Inspect(t.Context(), m.Address, m.Options); err == nil ||
			time.Since(began) != detector.ExchangeTimeout {
			t.Errorf("Inspect: got %v after %v; want an error after %v", err, time.Since(began),
				detector.ExchangeTimeout)
		}
		began = time.Now()
		if got := i.CheckUp(t.Context(), m, m.Address, diagnosis.CheckOptions{}); got.ConnectError == "" ||
			time.Since(began) != detector.InspectionTimeout {
			t.Errorf("CheckUp: got %+v after %v; want an error after %v", got, time.Since(began),
				detector.InspectionTimeout)
		}
	})
}
