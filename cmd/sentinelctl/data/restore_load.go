package data

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/poll"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

const (
	// connectTimeout is how long the instance may take to ask for the file. It tries every second.
	connectTimeout = 10 * time.Second
	// unresponsiveLimit is how long an instance may accept connections without responding. It does not
	// respond while it frees its old data.
	unresponsiveLimit = 5 * time.Minute
)

var errFailedWhileLoading = errors.New("failed while it was loading the file")

// load makes the target replicate from the listener until it has the file's data, and then promotes
// it. It returns the number of keys.
func (r *Restorer) load(ctx context.Context, p *RestorePlan, l Listener) (keys int64, err error) {
	before, err := p.target.info(ctx)
	if err != nil {
		return 0, err
	}
	at, stop, err := l.Serve(ctx, identify(ctx, p.target, before))
	if err != nil {
		return 0, err
	}
	defer stop()

	r.Console.Progressf("sending the file to %s from %s", p.target, client.HostPort(at))
	if err := r.checkNotCanceled(ctx, p); err != nil {
		return 0, err
	}
	p.repointed = true
	if err := p.target.replicateFrom(ctx, at); err != nil {
		return 0, err
	}
	if err := r.awaitTransfer(ctx, l, p.target, at); err != nil {
		return 0, err
	}
	r.Console.Progressf("waiting for %s to load the file", p.target)
	loaded, err := r.awaitLoad(ctx, p.target, before.fields["run_id"], l)
	if err != nil {
		p.failedWhileLoading = errors.Is(err, errFailedWhileLoading) && ctx.Err() == nil
		return 0, err
	}
	if err := p.checkKeyCount(loaded.keys); err != nil {
		return 0, err
	}
	r.Console.Progressf("%s has loaded %s", p.target, text.Count(loaded.keys, "key"))
	if err := r.saveLoadedData(ctx, p, loaded, l); err != nil {
		return 0, err
	}
	if err := r.checkNotCanceled(ctx, p); err != nil {
		return 0, err
	}
	if err := p.target.promote(ctx); err != nil {
		return 0, err
	}
	// The instance may have restarted between the last INFO and the promotion.
	promoted, err := p.target.info(ctx)
	if err == nil && (!promoted.isMaster() || promoted.fields["master_replid2"] != l.ReplID()) {
		err = exit.Failedf("%s no longer has the restored data", p.target)
	}
	p.promotedID = promoted.replID()
	return loaded.keys, err
}

// saveLoadedData replaces the RDB file of a target that restarts from it. That file has the replication ID
// of the backup, so the target would be quarantined after a crash. With repl-diskless-load, it even has the
// previous data.
func (r *Restorer) saveLoadedData(ctx context.Context, p *RestorePlan, loaded info, l Listener) error {
	hasSavePoints := p.target.setting(ctx, "save") != ""
	if loaded.number("aof_enabled") > 0 || !hasSavePoints && !keepsResyncFile(ctx, p.target) {
		return nil
	}
	r.Console.Progressf("waiting for %s to save the data", p.target)
	_, refusal := p.target.do(ctx, "BGSAVE")
	saved, err := r.awaitLoad(ctx, p.target, loaded.fields["run_id"], l)
	if err != nil {
		return err
	}
	switch failed := saved.fields["rdb_last_bgsave_status"] == "err"; {
	case failed && !hasSavePoints:
		r.Console.Noticef("warning: %s cannot write its RDB file, so it may be quarantined after a crash", p.target)
	case failed && !p.isInPlace():
		return exit.Failedf("%s cannot write its RDB file, so it may reject writes as the master; "+
			"see its log, or choose another replica with --to", p.target)
	case failed: // The previous data is gone, so there is nothing to return to.
		r.Console.Noticef("warning: %s cannot write its RDB file, so it may reject writes; see its log", p.target)
	case refusal != nil:
		r.Console.Noticef("warning: %v. If %s crashes before its next save, it may be quarantined; "+
			"run BGSAVE on it after the restore", refusal, p.target)
	}
	return nil
}

// keepsResyncFile reports whether a full resync leaves an RDB file on an instance without persistence. That is the
// default, so the result is true if the settings cannot be read.
func keepsResyncFile(ctx context.Context, in instance) bool {
	load := in.setting(ctx, "repl-diskless-load")
	return load != "swapdb" && load != "flush-before-load" && in.setting(ctx, "rdb-del-sync-files") != "yes"
}

// identify returns the identity of the target, whose latest INFO is seen.
func identify(ctx context.Context, target instance, seen info) Identity {
	ports := []string{fmt.Sprint(target.at.GetPort()), seen.fields["tcp_port"], target.setting(ctx, "tls-port")}
	ports = slices.DeleteFunc(ports, func(port string) bool { return port == "" || port == "0" })
	return Identity{Host: target.at.GetHost(), Ports: ports, ReplID: seen.replID()}
}

// awaitTransfer waits until the listener, which the target reaches at the given address, has sent
// the whole file.
func (r *Restorer) awaitTransfer(ctx context.Context, l Listener, target instance, at *sentinelv1.Address) error {
	repointedAt := r.Clock.Now()
	return poll.UntilOn(ctx, r.Clock, func() error {
		switch t := l.Transfer(); {
		case ctx.Err() != nil: // An interrupt also makes the transfer fail.
			return ctx.Err()
		case t.Err != nil:
			return exit.Failedf("the transfer to %s failed: %w; see the log of that instance", target, t.Err)
		case t.Finished:
			return nil
		case t.Begun || r.since(repointedAt) < connectTimeout:
			return poll.NotYet("the file has not been sent to %s", target)
		case t.LastFailure != nil:
			return exit.Failedf("%s did not fetch the file: %w", target, t.LastFailure)
		}
		return exit.Failedf("%s cannot reach this command at %s; allow the connection in the firewall, "+
			"or specify another address with --listen HOST:PORT or --announce HOST:PORT", target, client.HostPort(at))
	})
}

// awaitLoad waits until the process with the given run ID has loaded the file and finished writing its
// own files, so that a restart keeps the restored data. It returns the INFO that shows this.
func (r *Restorer) awaitLoad(ctx context.Context, target instance, runID string, l Listener) (seen info, err error) {
	respondedAt := r.Clock.Now()
	err = poll.UntilOn(ctx, r.Clock, func() error {
		disconnected := l.Transfer().Disconnected
		var err error
		if seen, err = target.info(ctx); err != nil {
			if isTimeout(err) && r.since(respondedAt) < unresponsiveLimit {
				return poll.NotYet("%s is busy", target)
			}
			return exit.Failedf("%s %w: %v; see its log", target, errFailedWhileLoading, err)
		}
		respondedAt = r.Clock.Now()
		switch {
		case seen.fields["run_id"] != runID:
			return exit.Failedf("%s restarted while it was loading the file; see its log", target)
		case seen.number("aof_rewrite_scheduled") > 0 && seen.fields["aof_last_bgrewrite_status"] == "err":
			return exit.Failedf("%s cannot write its AOF; check its disk, and see its log", target)
		case seen.isSyncing() || seen.number("aof_rewrite_in_progress")+seen.number("aof_rewrite_scheduled") > 0:
			return poll.NotYet("%s is loading the file", target)
		case seen.number("rdb_bgsave_in_progress") > 0:
			return poll.NotYet("%s is saving its data", target)
		case !seen.hasSynced(l.ReplID()) && !disconnected:
			return poll.NotYet("the file has not reached %s", target)
		case !seen.hasSynced(l.ReplID()):
			return exit.Failedf("%s could not load the file; see its log", target)
		}
		return nil
	})
	return seen, err
}

func isTimeout(err error) bool {
	failure, ok := errors.AsType[net.Error](err)
	return ok && failure.Timeout()
}
