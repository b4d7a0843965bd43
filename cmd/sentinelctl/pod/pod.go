// Package pod implements the lifecycle hooks of the Redis pods in deploy/chart. They are part of
// sentinelctl so that the Redis image needs neither a shell nor a client.
package pod

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
	"google.golang.org/grpc"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/drain"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/failback"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/operation"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/redislogin"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/session"
	"github.com/raftsentinel/raftsentinel/internal/podsecret"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// maintenanceDuration keeps a pod from being promoted between the end of its stop hook and the
	// exit of Redis. It is short, so that it can simply expire.
	maintenanceDuration = 3 * time.Second
	// blockedTimeout is how long the stop hook keeps trying while no replica can take over. The
	// leader may not yet have measured a replica that has just caught up.
	blockedTimeout = time.Second
	// retryInterval is the pause between two attempts to drain the pod.
	retryInterval = 200 * time.Millisecond
	// suspendTimeout limits the stop hook's requests about failback, which delay the shutdown.
	suspendTimeout = 2 * time.Second
	// redisTimeout is how long a probe waits for the pod's Redis.
	redisTimeout = 3 * time.Second
)

// API is the part of the gRPC API that the hooks use.
type API interface {
	drain.API
	failback.API
	ExplainMaster(context.Context, *sentinelv1.ExplainMasterRequest,
		...grpc.CallOption) (*sentinelv1.ExplainMasterResponse, error)
	SwitchoverMaster(context.Context, *sentinelv1.SwitchoverMasterRequest,
		...grpc.CallOption) (grpc.ServerStreamingClient[sentinelv1.SwitchoverMasterResponse], error)
	MonitorMaster(context.Context, *sentinelv1.MonitorMasterRequest,
		...grpc.CallOption) (*sentinelv1.MonitorMasterResponse, error)
	UpdateMaster(context.Context, *sentinelv1.UpdateMasterRequest,
		...grpc.CallOption) (*sentinelv1.UpdateMasterResponse, error)
	ListMasters(context.Context, *sentinelv1.ListMastersRequest,
		...grpc.CallOption) (*sentinelv1.ListMastersResponse, error)
	StartMaintenance(context.Context, *sentinelv1.StartMaintenanceRequest,
		...grpc.CallOption) (*sentinelv1.StartMaintenanceResponse, error)
	AddProxy(context.Context, *sentinelv1.AddProxyRequest, ...grpc.CallOption) (*sentinelv1.AddProxyResponse, error)
}

// Hooks are the probes and lifecycle hooks of a pod.
type Hooks struct {
	API     API
	Console *console.Console
	// TLSConfig, CAFile and PasswordFile are the settings for the nodes. The pod's Redis shares them, unless
	// Dirs has its passwords. TLSConfig returns nil if TLS is disabled.
	TLSConfig            func(host string) (*tls.Config, error)
	CAFile, PasswordFile string
	Group                Group
	// Endpoints lists the gRPC addresses of the nodes.
	Endpoints []string
	// Dirs is empty in the pods of charts before 0.14.0.
	Dirs podsecret.Dirs
}

// Ready is the startup probe of the pod at addr. It succeeds if the pod's Redis is a master, has
// a replication link, or is quarantined.
//
// On shared nodes, it first registers the group. If the cluster does not know the pod and the master is up,
// Ready lets the pod [Hooks.join]. That probe still fails. Known pods are reconfigured only by the leader.
func (h *Hooks) Ready(ctx context.Context, name, addr string) error {
	self, err := session.ParseAddress(addr)
	if err != nil {
		return err
	}
	own, err := h.dialUpToDateRedis(ctx, addr)
	if err != nil {
		return err
	}
	defer func() { _ = own.Close() }()
	if h.Group.File != "" {
		h.tryRecordPosition(ctx, addr)
		if _, err := h.keepRegistered(ctx, self); err != nil {
			return err
		}
	}
	if err := applyZone(ctx, own); err != nil {
		h.Console.Noticef("warning: could not set the availability-zone of %s: %v", addr, err)
	}
	info, err := readInfo(ctx, own)
	if err != nil {
		return fmt.Errorf("%s: %w", addr, err)
	}
	if info.Role == raftfsm.RoleMaster || info.MasterLinkUp {
		return nil
	}
	m, err := h.ownMaster(ctx, name, addr)
	if err != nil {
		return err
	}
	known := render.InstanceAt(m, self)
	if known.GetQuarantine() != nil {
		return nil
	}
	if known.GetUnconfirmed() {
		if err := h.preventPromotionIfReplaced(ctx, m, known); err != nil {
			return err
		}
	}
	hasJoined := known != nil || replicatesFrom(info, m.GetAddress())
	if !hasJoined && m.GetStatus() == sentinelv1.MasterStatus_MASTER_STATUS_OK {
		if err := h.join(ctx, m, self, own, info); err != nil {
			return err
		}
	}
	return exit.Checkf("%s is not the master and is not in sync yet; if this persists, run: sentinelctl explain %s",
		addr, text.Args(name))
}

// dialUpToDateRedis is like [Hooks.dialRedis], and first applies any change of the certificate and the passwords.
func (h *Hooks) dialUpToDateRedis(ctx context.Context, addr string) (*redis.Client, error) {
	if err := h.reloadCertificate(ctx, addr); err != nil { // The old certificate may still be valid.
		h.Console.Noticef("warning: could not reload the certificate: %v", err)
	}
	own, err := h.dialRedis(addr)
	if err != nil {
		return nil, err
	}
	if err := h.applySecret(ctx, own); err != nil {
		_ = own.Close() // The first error is the one to report.
		return nil, err
	}
	return own, nil
}

// dialRedis returns a client for the pod's own Redis.
func (h *Hooks) dialRedis(addr string) (*redis.Client, error) {
	o, err := h.ownOptions(addr)
	if err != nil {
		return nil, err
	}
	return redis.NewClient(o), nil
}

// ownOptions returns the client options for the pod's own Redis. They use the loopback address, because
// DNS may still return the address of the previous pod.
func (h *Hooks) ownOptions(addr string) (*redis.Options, error) {
	self, err := session.ParseAddress(addr)
	if err != nil {
		return nil, err
	}
	return h.podOptions(net.JoinHostPort("127.0.0.1", fmt.Sprint(self.GetPort())), self.GetHost())
}

// podOptions returns the client options for the Redis of a pod of this group, which listens at addr and has a
// certificate for host.
func (h *Hooks) podOptions(addr, host string) (_ *redis.Options, err error) {
	o := &redis.Options{
		Addr: addr, Protocol: 2, DisableIdentity: true,
		MaxRetries: -1, DialerRetries: 1, DialTimeout: redisTimeout, ReadTimeout: redisTimeout,
		ContextTimeoutEnabled: true,
	}
	if o.TLSConfig, err = h.TLSConfig(host); err != nil {
		return nil, err
	}
	if o.Password, err = h.redisPassword(); err != nil {
		return nil, fmt.Errorf("read the password: %w", err)
	}
	redislogin.SilenceClientLog()
	return o, nil
}

// redisPassword returns the password that the pod's Redis has now. The mounted Secret may already
// have a newer one.
func (h *Hooks) redisPassword() (string, error) {
	switch {
	case h.Dirs.Run != "":
		applied, err := podsecret.Load(h.Dirs.Run)
		return applied.Data[podsecret.PasswordKey], err
	case h.PasswordFile != "":
		return h.Console.ReadValue("@" + h.PasswordFile)
	}
	return "", nil
}

// committedMaster returns a master as confirmed by the leader.
func (h *Hooks) committedMaster(ctx context.Context, name string) (*sentinelv1.Master, error) {
	resp, err := h.API.GetMaster(ctx,
		&sentinelv1.GetMasterRequest{Name: name, Consistency: sentinelv1.Consistency_CONSISTENCY_LINEARIZABLE})
	return resp.GetMaster(), err
}

// Stop is the preStop hook of the pod at addr. It drains the pod, and retries while the pod is the
// master and a switchover may still become possible. A replica is drained too, so that a master
// that stops at the same time does not switch over to it.
//
// If the drain is refused only because the replicas have other credentials, Stop switches over anyway.
// That is the normal state at the end of an upgrade that removes an ACL user.
//
// Stop succeeds without draining if the cluster does not know the pod, if the pod is the last promotable replica, or if
// its group is being removed from shared nodes.
func (h *Hooks) Stop(ctx context.Context, name, addr string) error {
	self, err := session.ParseAddress(addr)
	if err != nil {
		return err
	}
	defer h.tryRecordPosition(ctx, addr)
	if h.Group.File != "" && isUninstalled(ctx, self.GetHost()) {
		return nil
	}
	m, err := h.committedMaster(ctx, name)
	if err != nil || render.InstanceAt(m, self) == nil {
		return err
	}
	// The master must be able to return to its home zone after the pod has restarted.
	suspender := failback.Suspender{API: h.API, Console: h.Console, Command: "pod stop", Timeout: suspendTimeout}
	if release, err := suspender.Suspend(ctx, m); err != nil {
		h.Console.Noticef("warning: %s. If the master does not return to its home zone, run: "+
			"sentinelctl failback resume %s", exit.Message(err), text.Args(name))
	} else {
		defer release()
	}
	return h.drainPod(ctx, name, self)
}

// drainPod drains the pod at self, with the retries that [Hooks.Stop] describes.
func (h *Hooks) drainPod(ctx context.Context, name string, self *sentinelv1.Address) error {
	switched := false
	for possible := time.Now(); ; {
		refused := drain.Run(ctx, h.API, h.Console, &sentinelv1.DrainHostRequest{
			Host: self.GetHost(), Reason: "its pod is stopping", DurationMs: maintenanceDuration.Milliseconds(),
			RequestId: operation.NewID(),
		})
		if refused == nil {
			return nil
		}
		e, err := h.API.ExplainMaster(ctx,
			&sentinelv1.ExplainMasterRequest{Name: name, Consistency: sentinelv1.Consistency_CONSISTENCY_LINEARIZABLE})
		if err != nil {
			return err
		}
		m, err := h.committedMaster(ctx, name)
		switch to := replicaWithOtherCredentials(e); {
		case err != nil:
			return err
		case m.GetAddress().GetHost() != self.GetHost() && m.GetFailover() == nil:
			return nil // The pod is the last promotable replica, which a drain always refuses.
		case !switched && to != nil && onlyHarmful(e) && m.GetFailover() == nil && m.GetPause() == nil:
			switched = true
			h.switchOver(ctx, name, to)
			possible = time.Now()
		case m.GetPause() == nil && !slices.ContainsFunc(e.GetSwitchoverBlockers(), isPersistent) && !onlyHarmful(e):
			possible = time.Now()
		case time.Since(possible) > blockedTimeout:
			return refused
		}
		select {
		case <-ctx.Done():
			return refused
		case <-time.After(retryInterval):
		}
	}
}

// isPersistent reports whether a switchover blocker will not clear without intervention.
func isPersistent(b *sentinelv1.Blocker) bool {
	return !slices.Contains([]string{"in_progress", "saving", "syncing", "master_unseen"}, b.GetCode())
}

// onlyHarmful reports whether every replica that could take over, now or after a save or a resync,
// would harm clients. It is false if no replica would.
func onlyHarmful(e *sentinelv1.ExplainMasterResponse) bool {
	mayTakeOver := []string{"", "outranked", "saving", "syncing", "loading", "unseen", "stale-info"}
	isHarmless := func(c *sentinelv1.Candidate) bool {
		return len(c.GetHarms()) == 0 && slices.Contains(mayTakeOver, c.GetRejection())
	}
	return len(render.Harms(e)) > 0 && !slices.ContainsFunc(e.GetPlannedCandidates(), isHarmless)
}

// replicaWithOtherCredentials returns the best eligible replica whose only harm is that it rejects credentials
// of the master, or nil if there is none.
func replicaWithOtherCredentials(e *sentinelv1.ExplainMasterResponse) *sentinelv1.Address {
	for _, c := range e.GetPlannedCandidates() {
		eligible, harms := c.GetRejection() == "" || c.GetRejection() == "outranked", c.GetHarms()
		if eligible && len(harms) == 1 && harms[0].GetCode() == "credentials" {
			return c.GetAddress()
		}
	}
	return nil
}

// switchOver promotes a replica despite its harms, and waits until the switchover has finished. It only
// prints an error, because the next drain checks the result.
func (h *Hooks) switchOver(ctx context.Context, name string, to *sentinelv1.Address) {
	h.Console.Noticef("warning: promoting %s although its ACL users or passwords differ, because this pod is stopping",
		client.HostPort(to))
	stream, err := h.API.SwitchoverMaster(ctx,
		&sentinelv1.SwitchoverMasterRequest{Name: name, To: to, RequestId: operation.NewID()})
	for err == nil {
		_, err = stream.Recv()
	}
	if !errors.Is(err, io.EOF) {
		h.Console.Noticef("warning: %s", exit.Message(err))
	}
}
