package proxysource

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/proxy"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Alternating errors do not flood the log.
func TestAlternatingRoutingErrorsDoNotFloodTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		f := &Remote{log: slog.New(slog.NewTextHandler(&log, nil)), groups: map[string]proxy.Group{}}
		for i := range 120 {
			f.logRoutingError(nil)
			f.logRoutingError(errors.New("no replica is known"))
			f.logRoutingError(fmt.Errorf("broken at port %d", i))
			time.Sleep(time.Second)
		}
		if n := strings.Count(log.String(), "\n"); n != 2 {
			t.Errorf("got %d lines in two minutes, want 2", n)
		}
	})
}

func TestTheClusterDecidesWhichProxiesAreExempt(t *testing.T) {
	c := &config.Config{}
	r := NewRemote(nil, c, nil)
	r.applyMaster(client.Update{Master: client.Master{Name: "old"}}, c)
	r.applyMaster(client.Update{Master: client.Master{Name: "new"}, ProtectedMode: true}, c)
	if !r.IsExempt(proxy.Service{Name: "old"}) || r.IsExempt(proxy.Service{Name: "new"}) {
		t.Error("want only the proxy of the old master to be exempt")
	}
}

func TestHiddenNamesAreRefusedUnlessKnown(t *testing.T) {
	c := &config.Config{}
	r := NewRemote(nil, c, nil)
	deliver := func(wait string) {
		names := map[string]string{"wait": wait, "config": raftfsm.HiddenName}
		r.applyMaster(client.Update{Master: client.Master{Name: "m", Sync: &client.Sync{RenameCommand: names}}}, c)
	}
	deliver(raftfsm.HiddenName)
	if err := r.CheckNames("m"); err == nil || !strings.Contains(err.Error(), "commands wait;") ||
		len(r.RenamedCommands("m")) > 0 {
		t.Errorf("got %v and %v; want an error about wait, and no names", err, r.RenamedCommands("m"))
	}
	deliver("hush")
	deliver(raftfsm.HiddenName)
	if err, names := r.CheckNames("m"), r.RenamedCommands("m"); err != nil || fmt.Sprint(names) != "map[wait:hush]" {
		t.Errorf("got %v and %v; want the known name", err, names)
	}
}
