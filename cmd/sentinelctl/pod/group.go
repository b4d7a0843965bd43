package pod

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/session"
	"github.com/raftsentinel/raftsentinel/config/options"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Group describes how the pod's release uses nodes that are not part of it. The zero value stands for a
// release with its own nodes.
type Group struct {
	// ExternalNodes is set if the nodes may monitor the groups of other releases too.
	ExternalNodes bool
	// File describes the master to register, and ProxyPort is the port of its proxy. Both are empty unless the
	// release registers its group itself.
	File, ProxyPort string
}

// GroupFromEnvironment returns the group that the chart describes in the pod's environment.
func GroupFromEnvironment() Group {
	return Group{
		ExternalNodes: os.Getenv("SENTINELD_POD_EXTERNAL_NODES") != "",
		File:          os.Getenv("SENTINELD_POD_GROUP_FILE"), ProxyPort: os.Getenv("SENTINELD_POD_PROXY_PORT"),
	}
}

// groupFile is the content of [Group.File].
type groupFile struct {
	Master string
	// Instances has the address of each pod.
	Instances []string
	// Options has the options of a new master, including its quorum.
	Options map[string]string
	// Secret is the name of the group's own Secret.
	Secret string
	// NodesSecret is the Secret with the password of the shared nodes, and the key of that password.
	NodesSecret struct{ Name, Key string }
}

func (g Group) read() (f groupFile, err error) {
	content, err := os.ReadFile(g.File)
	if err == nil {
		err = json.Unmarshal(content, &f)
	}
	if err == nil && len(f.Instances) == 0 {
		err = fmt.Errorf("%s lists no instance", g.File)
	}
	return f, err
}

func (f groupFile) addresses() (all []*sentinelv1.Address, err error) {
	all = make([]*sentinelv1.Address, len(f.Instances))
	for i, instance := range f.Instances {
		if all[i], err = session.ParseAddress(instance); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// CheckGroup fails unless the named master belongs to the release of the pod at addr. A Job of the chart
// runs it before it changes the master.
func (h *Hooks) CheckGroup(ctx context.Context, name, addr string) error {
	_, err := h.ownMaster(ctx, name, addr)
	return err
}

// ownMaster returns the named master if it belongs to the release of the pod at addr.
func (h *Hooks) ownMaster(ctx context.Context, name, addr string) (*sentinelv1.Master, error) {
	self, err := session.ParseAddress(addr)
	if err != nil {
		return nil, err
	}
	m, err := h.committedMaster(ctx, name)
	if err != nil {
		return nil, err
	}
	return m, h.checkOwnGroup(m, self)
}

// checkOwnGroup returns a failed check if the nodes are external, and m has no pod of the StatefulSet of the
// pod at self. The pod would copy the data of another release, and could become its master.
func (h *Hooks) checkOwnGroup(m *sentinelv1.Master, self *sentinelv1.Address) error {
	_, service, _ := strings.Cut(self.GetHost(), ".")
	isSibling := func(in *sentinelv1.Instance) bool {
		host := in.GetAddress().GetHost()
		return host == self.GetHost() || service != "" && strings.HasSuffix(host, "."+service)
	}
	if !h.Group.ExternalNodes || slices.ContainsFunc(m.GetInstances(), isSibling) {
		return nil
	}
	return exit.Checkf("the nodes already monitor a master named %s at %s, which belongs to another release. "+
		"This pod does not join it. Install this release with another masterName", m.GetName(), client.HostPort(m.GetAddress()))
}

// register adds the release's master and its proxy to the nodes, unless they exist.
func (h *Hooks) register(ctx context.Context, self *sentinelv1.Address) error {
	f, err := h.Group.read()
	if err != nil {
		return err
	}
	m, err := h.committedMaster(ctx, f.Master)
	if status.Code(err) == codes.NotFound {
		m, err = h.monitor(ctx, f)
	}
	if err != nil {
		return err
	}
	if err := h.checkOwnGroup(m, self); err != nil {
		return err
	}
	// After a reinstallation, the nodes may still have the password of a deleted Secret.
	h.tryAnnouncePassword(ctx)
	port, err := strconv.ParseUint(h.Group.ProxyPort, 10, 16)
	if err != nil {
		return err
	}
	added, err := h.API.AddProxy(
		ctx,
		&sentinelv1.AddProxyRequest{Proxy: &sentinelv1.Proxy{Name: f.Master, Port: uint32(port)}},
	)
	if err != nil {
		return exit.Checkf("the proxy for sharedNodes.proxyPort cannot be added: %s", exit.Message(err))
	}
	return h.recordRegistration(added.GetClusterId())
}

// monitor adds the master that f describes.
func (h *Hooks) monitor(ctx context.Context, f groupFile) (*sentinelv1.Master, error) {
	addrs, err := f.addresses()
	if err != nil {
		return nil, err
	}
	pods := h.readSiblings(ctx, addrs)
	if err := checkAllStarted(pods); err != nil {
		return nil, err
	}
	// The pods may have no role yet, and the proxy can be added only afterwards.
	req := &sentinelv1.MonitorMasterRequest{Name: f.Master, Options: &sentinelv1.MasterOptions{}, Force: true}
	req.Address, req.Replicas = chooseInstances(pods)
	password, err := h.redisPassword()
	if err != nil {
		return nil, err
	}
	given, names := raftfsm.DefaultOptions(), slices.Sorted(maps.Keys(f.Options))
	for _, name := range names {
		if given, err = given.Set(name, f.Options[name]); err != nil {
			return nil, exit.Checkf("masterOptions: %w", err)
		}
	}
	if !slices.Contains(names, raftfsm.CrashAfterOption) { // A master with replicas would count as imported.
		given.CrashAfter, names = given.InitialCrashAfter(), append(names, raftfsm.CrashAfterOption)
	}
	if password != "" && !slices.Contains(names, "auth-pass") {
		given.AuthPass, names = raftfsm.NewSecret(password), append(names, "auth-pass")
	}
	options.Put(req.GetOptions(), given, names...)
	resp, err := h.API.MonitorMaster(ctx, req)
	if isScriptRefusal(err) {
		h.Console.Noticef("warning: registering %s without its scripts: %s", f.Master, exit.Message(err))
		req.Options.NotificationScript, req.Options.ClientReconfigScript = nil, nil
		resp, err = h.API.MonitorMaster(ctx, req)
	}
	return resp.GetMaster(), err
}

// isScriptRefusal reports whether the nodes have refused a master because they do not allow or cannot run its script.
func isScriptRefusal(err error) bool {
	return apierror.ReasonOf(err) == sentinelv1.ErrorReason_ERROR_REASON_SCRIPTS_DENIED ||
		apierror.MetaOf(err, "script") != ""
}

// tryAnnouncePassword only warns if the nodes do not take the password, because no probe may depend on them.
func (h *Hooks) tryAnnouncePassword(ctx context.Context) {
	if err := h.announcePassword(ctx); err != nil {
		h.Console.Noticef("warning: could not update auth-pass: %s", exit.Message(err))
	}
}

// announcePassword makes the password that the pod has applied the auth-pass of its master, once per password.
// It does nothing if an operator has given the nodes a Redis user of their own.
func (h *Hooks) announcePassword(ctx context.Context) error {
	password, err := h.redisPassword()
	if h.Group.File == "" || password == "" || err != nil {
		return err
	}
	return h.oncePerVersion("auth-pass", []byte(password), func() error {
		// The readiness probe must not time out if the nodes are down.
		ctx, cancel := context.WithTimeout(ctx, redisTimeout)
		defer cancel()
		f, err := h.Group.read()
		if err != nil {
			return err
		}
		m, err := h.ownMaster(ctx, f.Master, f.Instances[0])
		if user := m.GetOptions().GetAuthUser(); err != nil || user != "" && user != "default" {
			return err
		}
		_, err = h.API.UpdateMaster(ctx, &sentinelv1.UpdateMasterRequest{
			Name: f.Master, Options: &sentinelv1.MasterOptions{AuthPass: &password},
		})
		return err
	})
}
