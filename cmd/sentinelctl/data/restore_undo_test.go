package data

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/poll"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// runningMaster is a group whose only instance keeps running, and has not loaded the file.
type runningMaster struct {
	Cluster
	Listener
	transfer Transfer
}

func (runningMaster) Master(context.Context, string) (*sentinelv1.Master, error) {
	return &sentinelv1.Master{Name: "m", Address: &sentinelv1.Address{Host: "10.0.0.1", Port: 1}}, nil
}

func (runningMaster) Do(context.Context, *sentinelv1.Master, *sentinelv1.Address, ...string) ([]string, error) {
	return []string{"role:master\r\n"}, nil
}

func (runningMaster) ReplID() string       { return "restored" }
func (f runningMaster) Transfer() Transfer { return f.transfer }

func TestFailedRestoreInPlaceReportsHowFarItGot(t *testing.T) {
	for want, transfer := range map[string]Transfer{
		"during the transfer": {Begun: true},
		"may now be empty":    {Begun: true, Finished: true},
	} {
		fake := runningMaster{transfer: transfer}
		out := &console.Console{Err: io.Discard}
		r := &Restorer{Cluster: fake, Redis: fake, Clock: poll.SystemClock{}, Console: out}
		m, _ := fake.Master(t.Context(), "m")
		p := &RestorePlan{group: m, target: instance{fake, m, m.GetAddress()}}
		err := r.recoverFrom(t.Context(), p, fake, errors.New("could not load the file"))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v; want %q", transfer, err, want)
		}
	}
}
