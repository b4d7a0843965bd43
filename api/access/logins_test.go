package access

import (
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/doctor"
)

func TestLoginRecordIsLimitedAndForgetsRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := New(slog.New(slog.DiscardHandler))
		for range 2 {
			for i := range 2 * maxRecorded {
				g.Login(t.Context(), "HTTP", fmt.Sprintf("host%d:1234", i), "unknown", "guess")
				g.Logins.AddDisconnect(SentinelClient{Host: fmt.Sprint("host", i)})
			}
		}
		f := g.Logins.Facts(g.Users())
		if len(f.Refused) != maxRecorded || len(f.Accepted) != maxRecorded {
			t.Fatalf("got %d refused and %d accepted, want %d of each", len(f.Refused), len(f.Accepted), maxRecorded)
		}
		if h := f.Refused[0]; h.Host != "host0" || h.Port != "HTTP" || h.Count != 2 {
			t.Errorf("got %+v, want two refusals of host0 on the HTTP port", h)
		}
		time.Sleep(doctor.LoginWindow)
		g.Logins.AddRefusal("gRPC", "late:1")
		if f := g.Logins.Facts(g.Users()); len(f.Refused) != 1 || f.Refused[0].Host != "late" {
			t.Errorf("got %+v, want only the new host", f.Refused)
		}
	})
}
