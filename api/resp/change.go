package resp

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/change"
	"github.com/raftsentinel/raftsentinel/config/options"
	quoting "github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// apiErrorReply converts an API error into a Sentinel protocol error.
func apiErrorReply(err error) reply {
	text := apierror.MessageWithoutHint(err)
	switch apierror.ReasonOf(err) {
	case sentinelv1.ErrorReason_ERROR_REASON_MASTER_NOT_FOUND:
		return errNoMaster
	case sentinelv1.ErrorReason_ERROR_REASON_DUPLICATE_MASTER:
		return errorReply("ERR Duplicate master name.")
	case sentinelv1.ErrorReason_ERROR_REASON_NO_LEADER, sentinelv1.ErrorReason_ERROR_REASON_TIMEOUT:
		return errorReply("NOQUORUM a majority of the nodes is unreachable; nothing was changed")
	case sentinelv1.ErrorReason_ERROR_REASON_UNKNOWN_OUTCOME:
		return errorReply("UNKNOWN outcome, ask again: the change may or may not have been made")
	case sentinelv1.ErrorReason_ERROR_REASON_LOADING:
		return errorReply("LOADING " + text)
	case sentinelv1.ErrorReason_ERROR_REASON_SCRIPTS_DENIED:
		return errScripts
	case sentinelv1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT:
		switch apierror.MetaOf(err, "script") {
		case "notification-script":
			return errorReply("ERR Notification script seems non existing or non executable")
		case "client-reconfig-script":
			return errorReply("ERR Client reconfiguration script seems non existing or non executable")
		}
		return errorReply("ERR " + text)
	default:
		return errorReply("ERR " + text)
	}
}

// rejectControlChars returns an error reply if an argument contains a control character, such as a
// line break, and nil otherwise. first is the index of args[0] within the whole command.
func rejectControlChars(command string, first int, args []string) reply {
	for i, a := range args {
		if strings.ContainsFunc(a, func(r rune) bool { return r < ' ' || r == 0x7f }) {
			return errorReply(
				fmt.Sprintf("ERR Invalid argument at index %d for SENTINEL %s: control characters are not allowed",
					first+i, command),
			)
		}
	}
	return nil
}

// monitor handles SENTINEL MONITOR, which starts monitoring a master on all nodes. A host name is
// refused if resolve-hostnames is off or the name is found not to exist. It validates the arguments
// in the same order as Redis (sentinel.c, sentinelCommand and createSentinelRedisInstance).
func (s *Server) monitor(ctx context.Context, _ *conn, args []string) reply {
	if errReply := rejectControlChars("MONITOR", 2, args); errReply != nil {
		return errReply
	}
	name, host := args[0], args[1]
	quorum, err := strconv.ParseInt(args[3], 10, 64)
	if err != nil {
		return errorReply("ERR Invalid quorum")
	}
	n, err := strconv.ParseInt(args[2], 10, 64)
	switch {
	case err != nil:
		return errorReply("ERR Invalid port")
	case quorum <= 0:
		return errorReply("ERR Quorum must be 1 or greater.")
	case quorum > 1<<31-1:
		return errorReply("ERR Invalid quorum")
	}
	if _, err := raftfsm.NewAddr(host, 1); err != nil || raftfsm.CheckHost(host) != nil {
		return errHost
	}
	if st := s.o.Node.State(); (raftfsm.Addr{Host: host}).IsHostname() && !st.Settings().ResolveHostnames {
		return errHost
	}
	if n < 1 || n > 65535 {
		return errorReply("ERR Invalid port number.")
	}
	ctx, cancel := s.withChangeTimeout(ctx)
	defer cancel()
	if _, known := s.o.Node.State().Owner(raftfsm.Addr{Host: host, Port: uint16(n)}); !known &&
		s.isUnknownHost(ctx, host) {
		return errHost
	}
	_, err = s.admin.MonitorMaster(ctx, &sentinelv1.MonitorMasterRequest{
		Name: name, Address: &sentinelv1.Address{Host: host, Port: uint32(n)},
		Options: &sentinelv1.MasterOptions{Quorum: new(int32(quorum))},
	})
	if apierror.ReasonOf(err) == sentinelv1.ErrorReason_ERROR_REASON_DUPLICATE_MASTER {
		return s.duplicateMasterReply(name, raftfsm.Addr{Host: host, Port: uint16(n)})
	}
	if err != nil {
		return apiErrorReply(err)
	}
	return simple("OK")
}

// duplicateMasterReply returns the error for a name that is already monitored. If the requested
// address differs from the current one, the error explains how to move the master there.
func (s *Server) duplicateMasterReply(name string, to raftfsm.Addr) reply {
	const refusal = "ERR Duplicate master name."
	m, ok := s.o.Node.State().Master(name)
	if !ok || m.Address == to {
		return errorReply(refusal)
	}
	if _, member := m.Instance(to); member {
		return errorReply(
			fmt.Sprintf(
				"%s Its master is %s, and %s is a replica. To promote the replica, run: sentinelctl switchover %s",
				refusal, m.Address, to, quoting.Args(name, "--to", to.String()),
			),
		)
	}
	return errorReply(fmt.Sprintf("%s It is monitored at %s. To monitor %s instead, run SENTINEL REMOVE %s first",
		refusal, m.Address, to, name))
}

const errHost = errorReply("ERR Invalid IP address or hostname specified")

// dnsTimeout limits a host name lookup, so that most of changeTimeout is left for the change.
const dnsTimeout = 500 * time.Millisecond

// isUnknownHost looks up a host name, for at most dnsTimeout, and reports whether the resolver
// returned "no such host". It returns false for an IP address, and after a timeout or any other
// resolver error.
func (s *Server) isUnknownHost(ctx context.Context, host string) bool {
	if _, err := netip.ParseAddr(host); err == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, dnsTimeout)
	defer cancel()
	_, err := s.o.LookupHost(ctx, host)
	none, ok := errors.AsType[*net.DNSError](err)
	return ok && none.IsNotFound
}

// remove handles SENTINEL REMOVE, which stops monitoring a master on all nodes. An unknown name is
// an error.
func (s *Server) remove(ctx context.Context, _ *conn, args []string) reply {
	ctx, cancel := s.withChangeTimeout(ctx)
	defer cancel()
	resp, err := s.admin.RemoveMaster(ctx, &sentinelv1.RemoveMasterRequest{Name: args[0]})
	switch {
	case err != nil:
		return apiErrorReply(err)
	case !resp.GetChanged():
		return errNoMaster
	}
	return simple("OK")
}

// set handles SENTINEL SET, which changes a master's options on all nodes. Unlike Redis, it changes
// either all the given options or none.
func (s *Server) set(ctx context.Context, c *conn, args []string) reply {
	if errReply := rejectControlChars("SET", 2, args); errReply != nil {
		return errReply
	}
	_, m, errReply := s.lookupMaster(c, args[0])
	if errReply != nil {
		return errReply
	}
	wanted := m.Options
	var given, renamed []string
	for rest := args[1:]; len(rest) > 0; {
		opt, known := raftfsm.LookupOption(rest[0])
		words := 2
		if opt.Repeated {
			words = 3
		}
		if !known || opt.Internal || len(rest) < words {
			return errorReply(fmt.Sprintf("ERR Unknown option or number of arguments for SENTINEL SET '%s'", rest[0]))
		}
		value := strings.Join(rest[1:words], " ")
		var err error
		if wanted, err = wanted.Set(opt.Name, value); err != nil {
			if opt.Secret {
				value = options.Hidden
			}
			return errorReply(fmt.Sprintf("ERR Invalid argument '%s' for SENTINEL SET '%s'", value, rest[0]))
		}
		if opt.Name == options.Rename {
			renamed = append(renamed, strings.ToLower(strings.Fields(value)[0]))
		} else {
			given = append(given, opt.Name)
		}
		rest = rest[words:]
	}
	ctx, cancel := s.withChangeTimeout(ctx)
	defer cancel()
	_, err := change.RetryStale(func() (*sentinelv1.UpdateMasterResponse, error) {
		if latest, ok := s.o.Node.State().Master(m.Name); ok {
			m = latest
		}
		return s.admin.UpdateMaster(ctx, updateRequest(m, wanted, given, renamed))
	})
	if err != nil {
		return apiErrorReply(err)
	}
	return simple("OK")
}

// updateRequest returns the request that sets the given options and the renamed commands to their
// values in wanted. It omits other options, because m is this node's copy and may be outdated.
// There is one exception: if down-after-milliseconds is raised above its default while crash-after
// has its default and is not given, the request also disables crash-after and requires m's
// revision.
func updateRequest(m *raftfsm.Master, wanted raftfsm.Options, given, renamed []string) *sentinelv1.UpdateMasterRequest {
	req := &sentinelv1.UpdateMasterRequest{Name: m.Name, Options: &sentinelv1.MasterOptions{}}
	// SENTINEL MONITOR takes no options, so crash-after already has its default when a tool sets a
	// long down-after. Tools for Redis Sentinel do not know crash-after and would never disable it.
	setsOnlyDownAfter := slices.Contains(given, "down-after-milliseconds") &&
		!slices.Contains(given, raftfsm.CrashAfterOption)
	becomesLong := !m.Options.HasRaisedDownAfter() && wanted.HasRaisedDownAfter()
	if setsOnlyDownAfter && becomesLong && m.Options.CrashAfter == raftfsm.DefaultCrashAfter {
		wanted.CrashAfter, given = 0, append(slices.Clip(given), raftfsm.CrashAfterOption)
		req.ExpectedRevision = m.Revision
	}
	req.UpdateMask = &fieldmaskpb.FieldMask{Paths: options.Put(req.GetOptions(), wanted, given...)}
	for _, command := range renamed {
		req.Options.RenameCommand = wanted.RenameCommand
		req.UpdateMask.Paths = append(req.UpdateMask.Paths, "rename_command."+command)
	}
	return req
}

const errScripts = errorReply("ERR Reconfiguration of scripts path is denied for security reasons. Check the " +
	"deny-scripts-reconfig configuration directive in your Sentinel configuration")

// ckquorum handles SENTINEL CKQUORUM. It asks the leader, which knows which voters are reachable.
// If there is still no leader after the wait for an election, this node counts only itself.
func (s *Server) ckquorum(ctx context.Context, c *conn, args []string) reply {
	if _, _, errReply := s.lookupMaster(c, args[0]); errReply != nil {
		return errReply
	}
	ctx, cancel := s.withChangeTimeout(ctx)
	defer cancel()
	req := &sentinelv1.CheckQuorumRequest{Name: args[0], NodesOnly: s.o.CkquorumNodesOnly()}
	resp, err := s.admin.CheckQuorum(ctx, req)
	if err != nil && s.o.Node.Status().LeaderID == "" {
		req.Consistency = sentinelv1.Consistency_CONSISTENCY_LOCAL
		resp, err = s.admin.CheckQuorum(ctx, req)
	}
	switch {
	case err != nil:
		return apiErrorReply(err)
	case !resp.GetOk():
		return errorReply("NOQUORUM " + resp.GetMessage())
	}
	return simple("OK " + resp.GetMessage())
}

// withChangeTimeout applies changeTimeout to ctx, extended by the measured delays.
func (s *Server) withChangeTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, s.o.Node.Status().Delays.ForChange(changeTimeout))
}
