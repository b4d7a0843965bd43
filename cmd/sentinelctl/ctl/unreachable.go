package ctl

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/internal/connfault"
	"github.com/raftsentinel/raftsentinel/internal/terminal"
)

// reportUnreachable reports that no node was reached, and what to try next. err is none, or wraps it.
func (a *app) reportUnreachable(err error, none *client.NoNodeError) {
	steps := []string{"To use another node, pass --endpoints HOST:26479 or set SENTINELCTL_ENDPOINTS."}
	for _, attempt := range none.Attempts {
		fault := a.session.Fault(attempt.Endpoint)
		if none.TLSRequired && fault.ShowsRunning() {
			continue // The error names the flags for TLS.
		}
		for _, step := range stepsAfter(fault) {
			if !slices.Contains(steps, step) {
				steps = append(steps, step)
			}
		}
	}
	width := terminal.Width(a.console.Err)
	lines := render.Wrap("sentinelctl: ", a.console.Describe(err), width)
	for _, step := range steps {
		lines = append(lines, render.Wrap("  - ", step, width)...)
	}
	_, _ = fmt.Fprintln(a.console.Err, strings.Join(lines, "\n"))
}

// stepsAfter returns the advice for a failed connection to a node.
func stepsAfter(fault connfault.Kind) []string {
	switch fault {
	case connfault.Unresolved:
		return []string{"Check the host name in --endpoints, and its DNS record."}
	case connfault.Hung:
		return []string{"The port accepts connections, but nothing responds. Check that it is a node's grpc-port, " +
			"and that sentineld is not frozen or overloaded."}
	case connfault.OtherProgram:
		return []string{"Check which program listens on the port. If it is a node's grpc-port, check that " +
			"sentinelctl and the node agree on whether to use TLS."}
	case connfault.CertificateInvalid:
		return []string{"Pass the node's CA with --cacert, and use an address that its certificate names."}
	case connfault.CertificateExpired:
		return []string{"Renew the node's certificate with sentinelctl tls init --renew, and copy it to the node."}
	case connfault.TLSRejected:
		return []string{"Pass a valid client certificate from the node's CA with --cert and --key."}
	default:
		check := "On the node's host, check that sentineld is running: systemctl status sentineld"
		if doctor.PlatformOf(os.Getpid(), os.Getenv) != doctor.OnHost {
			check = "Check that the node's container is running."
		}
		return []string{check, "If it is running, check its bind and grpc-port settings, and the firewall."}
	}
}
