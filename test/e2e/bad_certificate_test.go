package e2e

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

const (
	// tlsDownAfter also limits a handshake, and sets how often a failed one is repeated.
	tlsDownAfter = 4 * time.Second
	// badTLSVerdictTime is longer than the nodes need to consider a master down for its failed handshakes.
	badTLSVerdictTime = tlsDownAfter + 4*time.Second
)

// redisTLSLab is a cluster that uses TLS only towards Redis. The servers also have a plaintext port for the test.
type redisTLSLab struct {
	*secureLab
	// other has the files of an unrelated CA.
	other *secureLab
	// nodesCA is the CA file of the nodes.
	nodesCA string
}

func newRedisTLSLab(t *testing.T) *redisTLSLab {
	t.Helper()
	f := &redisTLSLab{secureLab: &secureLab{certs: t.TempDir()}, other: &secureLab{certs: t.TempDir()}}
	for _, dir := range []string{f.certs, f.other.certs} {
		if code, _, stderr := execute(t, paths.ctl, "tls", "init", "--dir", dir, "node.example"); code != 0 {
			t.Fatal(stderr)
		}
	}
	f.nodesCA = f.file("nodes-ca.crt")
	if err := os.Link(f.file("ca.crt"), f.nodesCA); err != nil {
		t.Fatal(err)
	}
	f.testLab = newLab(
		t,
		append(f.identity(), "tls-ca-cert-file "+f.nodesCA, "tls-replication yes", "tls-cluster no")...)
	return f
}

// identity returns the directives for the valid certificate.
func (f *redisTLSLab) identity() []string {
	return []string{"tls-cert-file " + f.validCertificate(), "tls-key-file " + f.file("node.example", "node.key")}
}

func (f *redisTLSLab) validCertificate() string { return f.file("node.example", "node.crt") }

// newTLSGroup starts a master with two replicas, of which a failover prefers the first.
func (f *redisTLSLab) newTLSGroup(name string) *group {
	f.t.Helper()
	s, master := f.emptyGroup(name), ""
	for i := range 3 {
		port := f.port()
		v := s.add(launcher.RedisOptions{ReplicaOf: master, Config: append(f.identity(),
			fmt.Sprint("tls-port ", port), "tls-ca-cert-file "+f.file("ca.crt"), "tls-replication yes",
			"tls-auth-clients no", fmt.Sprint("replica-priority ", 100+i))})
		v.At = fmt.Sprint("127.0.0.1:", port)
		master = s.Servers[0].At
	}
	s.replicateFirstWrite(s.Servers[0])
	s.monitor(f.Nodes[0], groupOptions{downAfter: tlsDownAfter})
	s.waitSettled(s.Servers[0])
	return s
}

// reissue returns the path of a certificate for the servers' key, which the CA of issuer has signed.
func (f *redisTLSLab) reissue(issuer *secureLab, expiry time.Time) string {
	f.t.Helper()
	ca, err := tls.LoadX509KeyPair(issuer.file("ca.crt"), issuer.file("ca.key"))
	f.must(err)
	old, err := tls.LoadX509KeyPair(f.validCertificate(), f.file("node.example", "node.key"))
	f.must(err)
	old.Leaf.NotAfter = expiry
	der, err := x509.CreateCertificate(rand.Reader, old.Leaf, ca.Leaf, old.Leaf.PublicKey, ca.PrivateKey)
	f.must(err)
	path := f.file(rand.Text() + ".crt")
	f.must(os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
	return path
}

// install makes the servers use a certificate for new connections.
func (f *redisTLSLab) install(certificate string, servers ...*server) {
	f.t.Helper()
	for _, v := range servers {
		f.must(v.Client.ConfigSet(f.t.Context(), "tls-cert-file", certificate).Err())
	}
}

// expire gives the servers one certificate, and waits until it has expired.
func (f *redisTLSLab) expire(servers ...*server) {
	f.t.Helper()
	expiry := time.Now().Add(2 * time.Second)
	f.install(f.reissue(f.secureLab, expiry), servers...)
	f.sleep(time.Until(expiry) + time.Second)
}

// disconnect closes the connections of the given types on the initial master.
func (s *group) disconnect(types ...string) {
	s.t.Helper()
	for _, kind := range types {
		s.must(s.Servers[0].Client.ClientKillByFilter(s.t.Context(), "TYPE", kind).Err())
	}
}

// waitHandshakesFail closes the nodes' connections to the initial master until no node can open a new one.
func (s *group) waitHandshakesFail() {
	s.t.Helper()
	s.eventually("every node fails the handshake with the master", waitLimit, func(ctx context.Context) error {
		for _, n := range s.Nodes {
			m, err := n.Master(ctx, s.Name)
			if err != nil {
				return err
			}
			o := s.Servers[0].In(m).GetObservation()
			if o.GetConnected() {
				err = s.Servers[0].Client.ClientKillByFilter(ctx, "TYPE", "normal").Err()
			}
			if o.GetTlsError() == "" {
				return errors.Join(fmt.Errorf("%s observes %v", n.Name(), o), err)
			}
		}
		return nil
	})
}

// checkMasterKept checks that no node has considered the initial master down.
func (s *group) checkMasterKept() {
	s.t.Helper()
	s.checkNoFailover()
	m, err := s.leader().Master(s.t.Context(), s.Name)
	if err != nil || m.GetStatus() != sentinelv1.MasterStatus_MASTER_STATUS_AUTH_REJECTED {
		s.t.Errorf("got %v, %v; want a master that rejects the nodes", m, err)
	}
}

// TestMasterWithBadCertificateIsFailedOver gives only the master an untrusted or an expired certificate. After
// the failover and the repair of its certificate, the former master becomes a replica.
func TestMasterWithBadCertificateIsFailedOver(t *testing.T) {
	tier.Extended(t)
	f := newRedisTLSLab(t)
	untrusted, expired := f.newTLSGroup("untrusted"), f.newTLSGroup("expired")
	f.install(f.reissue(f.other, time.Now().Add(time.Hour)), untrusted.Servers[0])
	untrusted.disconnect("replica", "normal")
	f.expire(expired.Servers[0])
	expired.disconnect("replica", "normal")
	for _, s := range []*group{untrusted, expired} {
		old := s.Servers[0]
		to := s.waitNewMaster(old)
		s.eventually("the failover has finished", waitLimit, func(ctx context.Context) error {
			m, err := s.leader().Master(ctx, s.Name)
			if m.GetFailover() != nil {
				return fmt.Errorf("%v is open", m.GetFailover())
			}
			return err
		})
		f.install(f.validCertificate(), old)
		s.waitSettled(to)
		s.checkSwitchCount(1)
	}
}

// TestSharedExpiredCertificateCausesNoFailover lets the certificate of all instances expire. The nodes keep their
// connections to the replicas. Once one replica has a valid certificate, only that replica can replace a master that
// the replicas have lost.
func TestSharedExpiredCertificateCausesNoFailover(t *testing.T) {
	tier.Extended(t)
	f := newRedisTLSLab(t)
	linked, unlinked := f.newTLSGroup("linked"), f.newTLSGroup("unlinked")
	f.expire(slices.Concat(linked.Servers, unlinked.Servers)...)
	unlinked.disconnect("replica")
	linked.waitHandshakesFail()
	unlinked.waitHandshakesFail()
	f.sleep(badTLSVerdictTime)
	linked.checkMasterKept()
	unlinked.checkMasterKept()

	renewed := unlinked.Servers[2]
	f.install(f.validCertificate(), linked.Servers[2], renewed)
	if to := unlinked.waitNewMaster(unlinked.Servers[0]); to != renewed {
		t.Errorf("%s was promoted; want %s, which has a valid certificate", to.Name(), renewed.Name())
	}
	linked.checkMasterKept()
}

// TestWrongCAOnNodesCausesNoFailover replaces the CA file of the running nodes, which keep their connections to the
// replicas.
func TestWrongCAOnNodesCausesNoFailover(t *testing.T) {
	tier.Extended(t)
	f := newRedisTLSLab(t)
	linked, unlinked := f.newTLSGroup("linked"), f.newTLSGroup("unlinked")
	f.must(os.Rename(f.other.file("ca.crt"), f.nodesCA))
	for _, n := range f.Nodes {
		f.must(n.Reload())
	}
	linked.waitHandshakesFail()
	unlinked.waitHandshakesFail()
	for _, v := range unlinked.Servers[1:] {
		f.must(v.Client.ConfigSet(t.Context(), "masterauth", "wrong").Err())
	}
	unlinked.disconnect("replica")
	f.sleep(badTLSVerdictTime)
	linked.checkMasterKept()
	unlinked.checkMasterKept()
}
