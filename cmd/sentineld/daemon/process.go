package daemon

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/cmd/sentineld/diskusage"
	"github.com/raftsentinel/raftsentinel/cmd/sentineld/loststore"
	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/internal/certs"
	"github.com/raftsentinel/raftsentinel/internal/version"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// deployment describes how this node runs, for the advice of findings.
func (d *Daemon) deployment() doctor.Deployment {
	t := d.config.TLS
	return doctor.Deployment{
		Platform: d.options.Platform, Host: d.announcedHost,
		RedisTLS: t.Replication, RedisCAFile: t.CAFile, RedisCADir: t.CADir,
		RedisCertFile: cmp.Or(t.ClientCert, t.Cert), RedisKeyFile: cmp.Or(t.ClientKey, t.Key),
		HasChartConfigFile: func(a raftfsm.Addr) bool {
			o, _ := d.fleet.Observe(a)
			return o.Info != nil && o.Info.ChartConfigFile
		},
	}
}

// processInfo describes this process, its files and its machine, for diagnoses and bug reports.
type processInfo struct{ d *Daemon }

// Config implements [diagnosis.Process]. It describes the configuration in effect, and reads the
// file again to report its errors and the changes that await a reload or restart. It applies
// nothing.
func (h processInfo) Config() doctor.Config {
	live := h.d.live.Load()
	out := doctor.Config{
		File: h.d.options.ConfigFile, ClusterName: live.ClusterName, RaftTiming: live.RaftTiming,
		BootstrapExpect: live.BootstrapExpect, Peers: live.Peers,
		Warnings:          slices.Concat(h.d.seeder.Pending(), h.d.plaintext.warnings()),
		CertificateExpiry: h.d.certs.Expiry(),
	}
	for _, path := range h.certificatePaths() {
		if cert, err := certs.ReadCertificate(path); err == nil {
			out.CertificateFiles = append(out.CertificateFiles,
				doctor.CertificateFile{Path: path, PublicKey: cert.RawSubjectPublicKeyInfo})
		}
	}
	st, _, loading := h.d.node.Local()
	for _, s := range h.d.proxy.Status() {
		p := doctor.Proxy{
			Master: s.Name, Port: s.Address(), ListenError: s.ListenError, Restricted: len(live.Proxy.Allow) > 0,
			Exposes: s.Exposes,
		}
		if loading == nil {
			_, known := st.Master(s.Name)
			p.Unknown = !known && !h.d.options.ProxiesAwaitMasters
		}
		out.Proxies = append(out.Proxies, p)
	}
	if loading == nil {
		out.ScriptFaults = h.d.scriptFaults(st)
	}
	if h.d.options.Reload == nil {
		return out
	}
	next, warnings, err := h.d.options.Reload()
	for _, w := range warnings {
		if !w.Ignored {
			out.Warnings = append(out.Warnings, w.String())
		}
	}
	faults, many := errors.AsType[config.Faults](err)
	for _, f := range faults {
		out.Faults = append(out.Faults, f.Error())
	}
	if err != nil && !many {
		out.Faults = append(out.Faults, err.Error())
	}
	if refused := h.d.certs.RefreshError(); refused != nil && err == nil {
		out.Faults = append(out.Faults, "the changed certificate files were refused: "+refused.Error())
	}
	if err == nil {
		live = h.d.withNextPeers(live, next)
		out.Peers = live.Peers
		out.ReloadPending, out.RestartPending = reloadableChanges(live, next), restartOnlyChanges(live, next)
	}
	if err == nil && loading == nil {
		out.EditedOptions = h.d.edits.Check(next.Seeds, st)
	}
	return out
}

// certificatePaths returns the absolute paths of the certificate files in the effective
// configuration.
func (h processInfo) certificatePaths() (paths []string) {
	tls := h.d.live.Load().TLS
	for _, file := range []string{tls.Cert, tls.ClientCert, tls.CAFile} {
		if path, err := filepath.Abs(file); file != "" && err == nil {
			paths = append(paths, path)
		}
	}
	return slices.Compact(paths)
}

// Files implements [diagnosis.Process]. It reports the certificate files, the disk usage of the
// data directory and the saved lost writes.
func (h processInfo) Files() doctor.Files {
	out := doctor.Files{CertificateExpiry: h.d.certs.Expiry(), Certificates: h.certificatePaths()}
	if dir := h.d.config.Dir; dir != "" {
		out.Disk, out.LostWrites = diskusage.Of(dir), loststore.New(dir).Pending()
	}
	if overwritten := h.d.options.OverwrittenSecrets; overwritten != nil {
		out.OverwrittenSecrets = overwritten()
	}
	return out
}

// Reach implements [diagnosis.Process]. It opens a TCP connection to a, without TLS, and closes it.
func (h processInfo) Reach(ctx context.Context, a raftfsm.Addr) error {
	conn, err := h.d.options.DialContext(ctx, "tcp", a.String())
	if err != nil {
		return err
	}
	return conn.Close()
}

// BundleFiles implements [diagnosis.Process]. It lists this process's files for a bug report. Their
// contents are produced only when they are written.
func (h processInfo) BundleFiles() []api.BundleFile {
	return []api.BundleFile{
		{Name: "version.json", Write: h.writeVersion},
		{Name: "config.conf", Write: h.writeConfig},
		{Name: "raft.json", Write: h.writeRaft},
		{Name: "metrics.txt", Write: h.d.web.WriteMetrics},
		{Name: "log.txt", Write: h.d.logSink.WriteTail},
		// Level 2 lists each goroutine separately, with its wait time. Arguments appear only as
		// numbers, so no strings are revealed.
		{Name: "goroutines.txt", Write: func(w io.Writer) error { return pprof.Lookup("goroutine").WriteTo(w, 2) }},
		{Name: "heap.pprof", Write: pprof.WriteHeapProfile},
	}
}

// writeVersion writes the build information and basic facts about the process as JSON.
func (h processInfo) writeVersion(w io.Writer) error {
	host, err := os.Hostname()
	if err != nil {
		host = err.Error()
	}
	about := map[string]any{
		"version": version.String(), "go": runtime.Version(), "os": runtime.GOOS, "arch": runtime.GOARCH,
		"cpus": runtime.NumCPU(),
		"pid":  os.Getpid(), "host": host, "feature_level": raftfsm.Level,
		"started_at": h.d.startedAt.UTC().Format(time.RFC3339Nano),
		"now":        time.Now().UTC().Format(time.RFC3339Nano),
	}
	if info, ok := debug.ReadBuildInfo(); ok {
		modules := map[string]string{}
		for _, m := range info.Deps {
			modules[m.Path] = m.Version
		}
		settings := map[string]string{}
		for _, s := range info.Settings {
			settings[s.Key] = s.Value
		}
		about["modules"], about["build"] = modules, settings
	}
	return writeJSON(w, about)
}

// writeConfig writes the path of the configuration file and the configuration in effect to w, for a
// bug report. Passwords are masked or omitted.
func (h processInfo) writeConfig(w io.Writer) error {
	from := "# no file"
	if h.d.options.ConfigFile != "" {
		from = "# " + h.d.options.ConfigFile
	}
	_, err := fmt.Fprintf(w,
		"%s; effective configuration, including flags, environment variables and defaults\n%s\n", from,
		strings.Join(h.d.live.Load().Show(), "\n"))
	return err
}

func (h processInfo) writeRaft(w io.Writer) error { return writeJSON(w, h.d.node.RaftStats()) }

// writeJSON writes v as indented JSON with a final newline, for a file of a bug report.
func writeJSON(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}

// syncErrors returns why the node's proxies cannot release replies, by master name.
func (d *Daemon) syncErrors() map[string]string {
	reasons := map[string]string{}
	for _, s := range d.proxy.Status() {
		if s.SyncError != "" {
			reasons[s.Name] = s.SyncError
		}
	}
	return reasons
}
