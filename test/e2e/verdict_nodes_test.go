package e2e

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestFindingsForDownNodeAndFullDisk checks the findings when a node is down while the quorum is 3, and
// then when another node's disk fills up.
func TestFindingsForDownNodeAndFullDisk(t *testing.T) {
	tier.LongOnly(t)
	if os.Getenv(namespaceEnv) == "" {
		runInNamespaces(t)
		return
	}
	run := func(args ...string) {
		t.Helper()
		if out, err := exec.CommandContext(t.Context(), args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v: %s", args, err, out)
		}
	}
	run("ip", "link", "set", "lo", "up")
	l := newLab(t)
	away, full := l.Nodes[0], l.Nodes[1]
	data := dataDir(full)
	l.must(full.Stop())
	run("sh", "-ec",
		`mv "$0" "$0.disk"; mkdir "$0"; mount -t tmpfs -o size=160m,mode=700 none "$0"; cp -a "$0.disk/." "$0"`, data)
	defer run("umount", "-l", data)
	l.must(full.Start(t.Context()))
	l.waitFormed()
	s := l.newGroup("all", groupOptions{replicas: 1, quorum: 3, downAfter: steady.downAfter})
	all := [][]string{{"status"}, {"doctor"}}
	harmless := func(f *sentinelv1.Finding) {
		t.Helper()
		s.waitOnScreens(l.Nodes[2], f)
		for _, args := range all {
			began := time.Now()
			_, out, _ := execute(t, paths.ctl, args[0], "--endpoints", l.Nodes[2].GRPCAddr())
			if took := time.Since(began); out == "" || containsAny(out, "node remove", "recover") ||
				took > 5*time.Second {
				t.Errorf("%s printed after %v:\n%s", args[0], took, out)
			}
		}
	}

	l.makeLeader(l.Nodes[2])
	l.must(away.Stop())
	f := s.waitFindingShown("quorum_unheard")
	s.waitMetricsAndCLIAgree("quorum_unheard", all...)
	harmless(f)
	s.resolve(f)

	// The Raft log's file has reserved space, inside it and beyond its end. Take that space away,
	// as months of entries would.
	run(
		"sh",
		"-c",
		`cat /dev/zero >>"$0/fill"; for i in 1 2; do truncate -s +0 "$0"/*.db; fallocate --dig-holes "$0"/*.db; cat /dev/zero >>"$0/fill"; done; true`,
		data,
	)
	timeout := failoverTimeout.Milliseconds()
	stop := l.repeat(pollEvery, func(ctx context.Context) {
		timeout++
		_, _ = l.Nodes[2].Admin.UpdateMaster(ctx,
			&sentinelv1.UpdateMasterRequest{
				Name: s.Name, Options: &sentinelv1.MasterOptions{FailoverTimeoutMs: &timeout},
			})
	})
	defer stop()
	f = s.waitFinding("no_majority", "the disk is full on "+full.Name(), "down or unreachable: "+away.Name(),
		"start sentineld on "+away.Name())
	stop()
	s.waitMetricsAndCLIAgree("no_majority", all...)
	harmless(f)
	if code, out, _ := execute(t, paths.ctl, "ckquorum", s.Name, "--endpoints", l.Nodes[2].GRPCAddr()); code == 0 {
		t.Errorf("ckquorum reports that a failover would succeed:\n%s", out)
	}
	l.must(away.Start(t.Context()))
	s.waitFindingGone("no_majority")
	s.sentinelctl("set", s.Name, "parallel-syncs=2")
}

// TestExpiredNodeCertificateIsReportedAndRenewed restarts a node with an expired certificate. The other
// nodes must report it, and the command that they print must fix it.
func TestExpiredNodeCertificateIsReportedAndRenewed(t *testing.T) {
	tier.Extended(t)
	f := newSecureLab(t, "yes")
	f.waitHealthy("a cluster")
	expiry := time.Now().Add(-time.Minute)
	installed := filepath.Join(t.TempDir(), "node.crt")
	f.restartWithCertificate(installed, expiry)

	// The default user of these nodes is an administrator, which only doctor warns about.
	const problem = "No master is monitored. 1 problem needs attention"
	for surface, headline := range map[string]string{"status": problem, "doctor": problem + "; 1 warning"} {
		f.eventually(surface+" names the certificate", waitLimit, func(context.Context) error {
			out, _ := f.ctl("", "door", surface)
			if !strings.HasPrefix(out, headline+"\n") || !strings.Contains(out, renewCommand+"\n") ||
				!strings.Contains(out,
					"node n3: its certificate expired on "+expiry.UTC().Format("2006-01-02 15:04")) {
				return fmt.Errorf("it prints:\n%s", out)
			}
			return nil
		})
	}
	f.eventually("masters counts the problem", waitLimit, func(context.Context) error {
		if out, _ := f.ctl("", "door", "masters"); !strings.HasPrefix(out, problem+"; ") {
			return fmt.Errorf("masters prints:\n%s", out)
		}
		return nil
	})
	f.must(os.WriteFile(f.file("password"), []byte("door\n"), 0o600))
	top := fmt.Sprintf("sentinelctl top --endpoints %s --password-file %s --cacert %s --cert %s --key %s",
		f.endpoints[0], f.file("password"), f.file("ca.crt"), f.file("client", "client.crt"),
		f.file("client", "client.key"))
	f.eventually("top shows the command", waitLimit, func(ctx context.Context) error {
		return f.atTerminal(ctx, top, renewCommand, "q")
	})
	if out := f.renew("node_certificate_expired"); !strings.Contains(out, "could not ask node n3") ||
		!strings.Contains(out, `"tls-cert-file" setting`) {
		t.Errorf("got\n%s\nwant the setting, because the node cannot be asked for its path", out)
	}
	f.must(os.Rename(f.file("old.example", "node.crt"), installed))
	f.waitHealthy("the node is back")
	f.must(f.nodes[2].Kill())
	f.must(f.nodes[2].Launch())
	f.waitHealthy("the node is back after a restart")
}

// TestCertificateRenewalPrintsConfiguredPath checks that a renewal prints the path from the node's
// configuration, and that a copy to that path resolves the finding.
func TestCertificateRenewalPrintsConfiguredPath(t *testing.T) {
	tier.Extended(t)
	f := newSecureLab(t, "yes")
	f.waitHealthy("a cluster")
	installed := filepath.Join(t.TempDir(), "unusual.pem")
	f.restartWithCertificate(installed, time.Now().Add(time.Hour))
	f.waitHealthy("the node is back")
	out := f.renew("node_certificate_ends")
	want := "Copy sentineld-tls/old.example/node.crt to " + installed + " on node n3.\n"
	if !strings.Contains(out, want) || strings.Count(out, "Copy ") != 1 {
		t.Fatalf("got\n%s\nwant only the step %q", out, want)
	}
	f.must(os.Rename(f.file("old.example", "node.crt"), installed))
	f.must(f.nodes[2].Kill())
	f.must(f.nodes[2].Launch())
	f.waitHealthy("the node is back after a restart")
	f.eventually("the finding is gone", waitLimit, func(context.Context) error {
		if out, err := f.ctl("", "door", "doctor"); !strings.Contains(out, "3 of 3 nodes responded") ||
			strings.Contains(out, renewCommand) {
			return fmt.Errorf("got %s, %w", out, err)
		}
		return nil
	})
}

const renewCommand = "sentinelctl tls init --renew"

// restartWithCertificate creates a certificate for the host old.example, installs it at a path, and
// restarts node n3 with it.
func (f *secureLab) restartWithCertificate(installed string, expiry time.Time) {
	f.t.Helper()
	f.adminCtl("tls", "init", "--dir", f.certs, "old.example")
	cert, key := f.file("old.example", "node.crt"), f.file("old.example", "node.key")
	ca, err := tls.LoadX509KeyPair(f.file("ca.crt"), f.file("ca.key"))
	f.must(err)
	old, err := tls.LoadX509KeyPair(cert, key)
	f.must(err)
	old.Leaf.NotAfter = expiry
	der, err := x509.CreateCertificate(rand.Reader, old.Leaf, ca.Leaf, old.Leaf.PublicKey, ca.PrivateKey)
	f.must(err)
	for _, file := range []string{cert, installed} {
		f.must(os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
	}
	f.must(f.nodes[2].Stop())
	f.nodes[2].SetEnv("SENTINELD_CONF_TLS_CERT_FILE="+installed, "SENTINELD_CONF_TLS_KEY_FILE="+key)
	f.must(f.nodes[2].Launch())
}

// renew waits until doctor reports the code with [renewCommand], runs that command as printed, and
// returns its output.
func (f *secureLab) renew(code string) string {
	f.t.Helper()
	f.eventually("doctor reports "+code, waitLimit, func(context.Context) error {
		out, err := f.ctl("", "door", "doctor", "-o", "json")
		if !strings.Contains(out, `"`+code+`"`) || !strings.Contains(out, `"`+renewCommand+`"`) {
			return fmt.Errorf("got %s, %w", out, err)
		}
		return nil
	})
	f.must(os.WriteFile(f.file("password"), []byte("door\n"), 0o600))
	sh := exec.CommandContext(f.t.Context(), "sh", "-c", renewCommand)
	sh.Dir = f.t.TempDir()
	sh.Env = append(f.environment(), "SENTINELCTL_ENDPOINTS="+f.endpoints[0],
		"SENTINELCTL_PASSWORD_FILE="+f.file("password"), "SENTINELCTL_CACERT="+f.file("ca.crt"),
		"SENTINELCTL_CERT="+f.file("client", "client.crt"), "SENTINELCTL_KEY="+f.file("client", "client.key"))
	f.must(os.Symlink(f.certs, filepath.Join(sh.Dir, "sentineld-tls")))
	out, err := sh.CombinedOutput()
	f.t.Logf("$ %s\n%s", renewCommand, out)
	f.must(err)
	return string(out)
}
