package inspect

import (
	"context"
	"crypto/x509"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/raftsentinel/raftsentinel/api/diagnosis"
	"github.com/raftsentinel/raftsentinel/api/preflight"
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// maxListedClients is the number of clients above which a routine check skips CLIENT LIST.
	// Redis serves no other command while it builds the list.
	maxListedClients = 1000
	// maxListedUsersBeforeRedis7 is the number of users above which a check skips ACL LIST on an older
	// server. Redis 6.0 is blocked for about 35 ms per 100 users.
	maxListedUsersBeforeRedis7 = 100
)

// CheckUp implements [diagnosis.Inspector]. It examines the instance at a over a new connection, as
// far as v.Scope requires. A failure is recorded in the result.
func (i Inspector) CheckUp(
	ctx context.Context,
	m *raftfsm.Master,
	a raftfsm.Addr,
	v diagnosis.CheckOptions,
) doctor.Instance {
	out, err := i.checkUpOnce(ctx, m, a, v)
	if err != nil && redisconn.CauseOf(err) == raftfsm.CauseReset && !out.AtMaxClients {
		// A failover disconnects all clients of an instance, including this check.
		out, _ = i.checkUpOnce(ctx, m, a, v)
	}
	return out
}

// checkUpOnce is one attempt of [Inspector.CheckUp]. It also returns the error that the result records.
func (i Inspector) checkUpOnce(
	ctx context.Context,
	m *raftfsm.Master,
	a raftfsm.Addr,
	v diagnosis.CheckOptions,
) (doctor.Instance, error) {
	c := checkUp{
		visit: v, managed: !m.PausedOrHeld(), syncMaster: m.Sync != nil && a == m.Address,
		out: doctor.Instance{Addr: a, Priority: raftfsm.UnknownPriority, Symptoms: v.Observation.Symptoms},
	}
	target := redisconn.TargetOf(m, a)
	target.ExchangeTimeout = detector.InspectionTimeout
	// The connection gets no name, because the permission to set one is among the checks.
	conn, err := i.dialer.Dial(ctx, target, "")
	if err == nil {
		conn.CacheRefusals(v.Refused)
		err = c.collect(ctx, conn)
		_ = conn.Close()
		if err != nil && !c.isAtMaxClients(err) {
			seen, _ := i.explainFailure(ctx, target, err)
			c.out.Sentinel = seen.IsSentinel
		}
	}
	switch {
	case err == nil && v.Scope == diagnosis.Everything && m.Options.KeepsLostWrites():
		c.out.PSYNCRejected = i.rejectsPSYNC(ctx, target, v.Refused)
	case err == nil, c.out.Sentinel:
	case c.isAtMaxClients(err):
		c.collectAtMaxClients(ctx)
	default:
		c.recordFailure(err)
	}
	if len(c.sentinels) > 0 && v.Scope == diagnosis.Everything {
		c.sentinels = preflight.IdentifySentinels(ctx, i, a, m.Options, c.sentinels)
	}
	for _, s := range c.sentinels {
		c.out.Sentinels = append(c.out.Sentinels, doctor.Sentinel{
			Description: preflight.DescribeSentinels([]preflight.ActiveSentinel{s}), Master: s.Master,
			Addr: raftfsm.Addr{Host: s.Host, Port: s.Port}, MasterAddr: s.MasterAddr,
		})
	}
	return c.out, err
}

// rejectsPSYNC reports whether an instance is known to reject the command that reads lost writes. The check
// needs its own connection. A cached refusal is not provoked again.
func (i Inspector) rejectsPSYNC(ctx context.Context, target redisconn.Target, refused redisconn.Refused) bool {
	conn, err := i.dialer.Dial(ctx, target, "")
	if err != nil {
		return false
	}
	conn.CacheRefusals(refused)
	return conn.RejectsPSYNC(ctx)
}

// checkUp holds the state of one check of an instance. managed is set if this cluster reconfigures
// the group, in which case no Sentinel should monitor it. syncMaster is set for a master in
// synchronous mode.
type checkUp struct {
	syncMaster bool
	visit      diagnosis.CheckOptions
	managed    bool
	out        doctor.Instance
	sentinels  []preflight.ActiveSentinel
}

// recordFailure records why the instance could not be checked: its certificate has expired, it
// rejected the connection, or it is unresponsive.
func (c *checkUp) recordFailure(err error) {
	invalid, bad := errors.AsType[x509.CertificateInvalidError](err)
	c.out.Expired = bad && invalid.Reason == x509.Expired
	if rejected, ok := authRejection(err); ok && !c.out.Expired {
		c.out.AuthError, c.out.TLSFailed = rejected, redisconn.DescribeTLSError(err) != ""
	} else {
		c.out.ConnectError = redisconn.DescribeError(err)
	}
}

// collect runs the commands that the scope of the check calls for, and stores the results in c.out
// and c.sentinels. It may leave conn unusable. If the user may not run INFO, it records only the
// certificate expiry and the permissions, and returns nil.
func (c *checkUp) collect(ctx context.Context, conn *redisconn.Conn) error {
	if c.visit.Scope == diagnosis.SentinelsOnly {
		// This may need PUBLISH. If that waits for a write pause, it must not delay the next check.
		conn.SetExchangeTimeout(detector.ExchangeTimeout)
		return rejection(c.detectSentinels(ctx, conn))
	}
	out := &c.out
	out.CertificateExpiry = conn.CertificateExpiry()
	info, err := conn.Info(ctx)
	if reply, refused := errors.AsType[redisconn.ReplyError](err); refused && strings.HasPrefix(reply.Text, "NOPERM") {
		// The credentials work, and the list of denied commands will show the problem.
		c.checkPermissions(ctx, conn)
		return nil
	}
	if err != nil {
		return err
	}
	out.Role, out.Version, out.Valkey, out.Offset, out.Keys = info.Role, info.Version, info.Valkey,
		info.Offset, info.Keys
	out.NoConfigFile, out.Loading, out.AwaitsFailover = info.NoConfigFile, info.Loading, info.AwaitsFailover()
	out.Clients, out.LimitsWrites, out.GoodReplicas = info.Clients, info.LimitsWrites, info.GoodReplicas
	out.ChartConfigFile = info.ChartConfigFile
	out.Resyncing = info.SyncInProgress || info.Loading ||
		slices.ContainsFunc(info.Replicas, func(r detector.ReplicaLine) bool { return r.State != "online" })
	if info.Role == raftfsm.RoleReplica {
		out.Priority, out.LinkDown = info.Priority, !info.MasterLinkUp
	}
	infoText, err := conn.DefaultInfo(ctx)
	if err != nil {
		return err
	}
	settings, unknown, err := conn.Settings(ctx, infoText)
	out.Settings, out.SettingsUnknown = settings, errorText(unknown)
	if err != nil || c.visit.Scope == diagnosis.SettingsOnly {
		return err
	}
	if c.visit.Scope == diagnosis.SyncSetup {
		c.listRoutes(ctx, conn)
		return nil
	}
	if out.Requirepass, out.Masterauth, out.Masteruser, err = conn.Credentials(ctx); err != nil {
		return err
	}
	out.InfoValues = redisconn.InfoCounters(infoText, doctor.InfoFields...)
	if c.visit.Scope == diagnosis.Comparison {
		out.Setup, err = conn.Setup(ctx, doctor.ComparedSettingNames()...)
		return err
	}
	out.Profile = detector.ParseProfile(infoText, settings, nil)
	out.Profile.Modules, out.Profile.Password = redisconn.ModuleNames(infoText), out.Requirepass
	c.listClients(ctx, conn)
	c.listRoutes(ctx, conn)
	_ = c.detectSentinels(ctx, conn) // the other findings do not depend on it
	c.readSlowlog(ctx, conn)
	c.listUsers(ctx, conn)
	c.checkPermissions(ctx, conn) // must be last: it leaves the connection unusable
	return nil
}

// checkPermissions records in c.out which of the commands that sentineld needs are denied or
// missing, or why that is unknown. It leaves conn unusable, so it must be the last use of the
// connection.
func (c *checkUp) checkPermissions(ctx context.Context, conn *redisconn.Conn) {
	r, err := conn.CheckPermissions(ctx)
	c.out.Denied, c.out.Missing, c.out.Switchover, c.out.Options, c.out.RightsUnknown = r.Denied, r.Missing,
		r.Switchover, r.Options, errorText(err)
	c.out.OutOfMemory = r.OutOfMemory
}

// detectSentinels stores the instance's Sentinels in c.sentinels. It does nothing if the group is
// not managed or writes are paused, and lists clients only if the hello channel has subscribers.
func (c *checkUp) detectSentinels(ctx context.Context, conn *redisconn.Conn) error {
	if !c.managed || c.out.Paused() { // counting may need PUBLISH, which blocks during a pause
		return nil
	}
	listening, err := conn.Subscribers(ctx, helloChannel)
	if listening > 0 {
		c.sentinels, _ = activeSentinels(&redisconn.Survey{
			Subscribers: listening, Clients: listClientsIfFew(ctx, conn, mayBeSentinel),
		})
	}
	return err
}

// rejection returns err if it shows that the instance rejects the whole connection (NOAUTH or
// maxclients), and nil for any other error. If no password is configured, dialing sends no AUTH, so
// only the first command reveals such a rejection.
func rejection(err error) error {
	if reply, ok := errors.AsType[redisconn.ReplyError](err); ok && strings.HasPrefix(reply.Text, "NOAUTH") ||
		redisconn.AtMaxClients(err) {
		return err
	}
	return nil
}

// readSlowlog records the recent slow commands, if the check asks for them. Errors are ignored,
// because the finding does not depend on SLOWLOG.
func (c *checkUp) readSlowlog(ctx context.Context, conn *redisconn.Conn) {
	if !c.visit.Slowlog {
		return
	}
	slow, _ := conn.Slowlog(ctx)
	for _, s := range slow {
		if s.Key != "" {
			s.Key = strconv.Quote(s.Key)
		}
		c.out.Slow = append(c.out.Slow,
			doctor.Call{Command: s.Command, Key: s.Key, Client: s.Client, Took: s.Took, At: s.At})
	}
}

// listUsers records the ACL users, if the check asks for them. Errors are ignored, because the
// permission to list users is optional.
func (c *checkUp) listUsers(ctx context.Context, conn *redisconn.Conn) {
	if !c.visit.Users {
		return
	}
	if !detector.IsRedis7OrLater(c.out.Version) {
		if n, err := conn.CountUsers(ctx); err != nil || n > maxListedUsersBeforeRedis7 {
			return
		}
	}
	list, _ := conn.Users(ctx)
	c.out.Users = list.Users
}

// listClientsIfFew returns the clients that keep selects. It returns nil if the instance has more
// than maxListedClients clients or denies the commands.
func listClientsIfFew(ctx context.Context, conn *redisconn.Conn, keep func(redisconn.Client) bool) []redisconn.Client {
	if n, known := conn.ConnectedClients(ctx); !known || n > maxListedClients {
		return nil
	}
	list, _ := conn.Clients(ctx, keep)
	return list
}
