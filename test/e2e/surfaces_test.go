package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// verdict asks a node what is wrong with the nodes and with this group.
func (s *group) verdict(ctx context.Context, n *node) (*sentinelv1.Verdict, error) {
	status, err := n.cluster.GetStatus(ctx, &sentinelv1.GetStatusRequest{Names: []string{s.name}})
	return status.GetVerdict(), err
}

// finds waits until every running node has a problem of a code, with the words in its text or its advice. Nobody has asked the doctor.
func (s *group) finds(code string, words ...string) *sentinelv1.Finding {
	s.t.Helper()
	var found *sentinelv1.Finding
	s.eventually("every node finds "+code, 2*soon, func(ctx context.Context) error {
		for _, n := range s.running() {
			v, err := s.verdict(ctx, n)
			i := slices.IndexFunc(v.GetFindings(), func(f *sentinelv1.Finding) bool {
				lacks := func(w string) bool { return !strings.Contains(f.GetText()+"; "+f.GetAdvice(), w) }
				return f.GetCode() == code && f.GetSeverity() == sentinelv1.Severity_SEVERITY_PROBLEM && !f.GetSettling() && !slices.ContainsFunc(words, lacks)
			})
			if i < 0 {
				pause(ctx, 10*pollEvery)
				return fmt.Errorf("%s says %v, %w; want %q", n.Name(), v, err, words)
			}
			found = v.GetFindings()[i]
		}
		return nil
	})
	return found
}

// shows is [group.finds], and waits until the metrics have the finding, and doctor and explain have its commands and the same first line.
func (s *group) shows(code string, words ...string) *sentinelv1.Finding {
	s.t.Helper()
	f := s.finds(code, words...)
	s.agree(code, []string{"doctor", s.name}, []string{"explain", s.name})
	return f
}

// agree waits until the metrics have a code, and each command of sentinelctl begins with the verdict's headline and prints the code's commands.
func (s *group) agree(code string, commands ...[]string) {
	s.t.Helper()
	n := s.running()[0]
	s.eventually("all surfaces agree on "+code, soon, func(ctx context.Context) error {
		v, err := s.verdict(ctx, n)
		i := slices.IndexFunc(v.GetFindings(), func(f *sentinelv1.Finding) bool { return f.GetCode() == code })
		if i < 0 || !strings.Contains(v.GetHeadline(), "problem") {
			return fmt.Errorf("the verdict is %v, %w", v, err)
		}
		if !slices.ContainsFunc(s.running(), func(n *node) bool { return strings.Contains(metricsOf(ctx, n), `code="`+code+`"`) }) {
			return fmt.Errorf("no node's metrics have %s", code)
		}
		for _, args := range commands {
			_, out, errs := execute(s.t, programs.ctl, append([]string{"--endpoints", n.GRPCAddr()}, args...)...)
			lacks := func(command string) bool { return !strings.Contains(out, command) }
			if !strings.HasPrefix(out, v.GetHeadline()+"\n") || slices.ContainsFunc(v.GetFindings()[i].GetCommands(), lacks) {
				pause(ctx, 10*pollEvery)
				return fmt.Errorf("%s says:\n%s%s\nthe verdict is %v", args[0], out, errs, v)
			}
		}
		return nil
	})
}

// onScreens waits until top and the dashboard of a node have the headline of a cluster that has this group alone.
func (s *group) onScreens(n *node) {
	s.t.Helper()
	for _, screen := range []string{"top", "dashboard"} {
		s.eventually(screen+" has the headline", soon, func(ctx context.Context) error {
			v, err := s.verdict(ctx, n)
			if err != nil {
				return err
			}
			if screen == "dashboard" {
				req, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.HTTPAddr()+"/dashboard/watch", nil)
				resp, err := http.DefaultClient.Do(req)
				if err != nil {
					return err
				}
				defer resp.Body.Close()
				return readUntil(resp.Body, `"headline":"`+v.GetHeadline()+`"`)
			}
			return s.atTerminal(ctx, "sentinelctl top", v.GetHeadline(), "q")
		})
	}
}

// environment is that of an operator's shell.
func (s *group) environment() []string {
	return append(os.Environ(), "PATH="+filepath.Dir(programs.ctl)+":"+os.Getenv("PATH"), "SENTINELCTL_ENDPOINTS="+s.running()[0].GRPCAddr(), "TERM=xterm", "SHELL=/bin/sh")
}

// atTerminal runs a command at a terminal, waits until it shows the words, types the keys, and waits for its end.
func (s *group) atTerminal(ctx context.Context, command, words, keys string) error {
	cmd := exec.CommandContext(ctx, "script", "-qec", "stty cols 160 rows 50; exec "+command, os.DevNull)
	cmd.Env = s.environment()
	in, _ := cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	s.must(cmd.Start())
	err := readUntil(out, words)
	_, _ = io.WriteString(in, keys)
	return errors.Join(err, cmd.Wait())
}

// readUntil reads a stream until it has brought the words.
func readUntil(r io.Reader, words string) error {
	var all []byte
	for part := make([]byte, 4096); !strings.Contains(string(all), words); {
		n, err := r.Read(part)
		if all = append(all, part[:n]...); err != nil {
			return fmt.Errorf("no %q in %q: %w", words, all, err)
		}
	}
	return nil
}

// metricsOf scrapes a node; "" where that fails.
func metricsOf(ctx context.Context, n *node) string {
	req, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.HTTPAddr()+"/metrics", nil)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return ""
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	return string(text)
}

// paste runs the commands of a finding in a shell, as they are printed. They must leave no file behind, as a name that the shell runs would.
func (s *group) paste(f *sentinelv1.Finding) {
	s.t.Helper()
	dir := s.t.TempDir()
	if len(f.GetCommands()) == 0 {
		s.t.Fatalf("no command stands beside %v", f)
	}
	for _, command := range f.GetCommands() {
		sh := exec.CommandContext(s.t.Context(), "sh", "-c", command)
		sh.Dir, sh.Env = dir, s.environment()
		out, err := sh.CombinedOutput()
		s.t.Logf("%s\n%s\n$ %s\n%s", f.GetText(), f.GetAdvice(), command, out)
		if err != nil && !strings.HasPrefix(command, "sentinelctl doctor") || strings.HasPrefix(string(out), "ERR") { // the doctor's 5 may be for another problem
			s.t.Fatalf("%s: %v", command, err)
		}
	}
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		s.t.Errorf("%q have made %v", f.GetCommands(), left)
	}
}

// ends waits until no running node has a finding of a code.
func (s *group) ends(code string) {
	s.t.Helper()
	s.eventually(code+" has ended", 2*soon, func(ctx context.Context) error {
		for _, n := range s.running() {
			v, err := s.verdict(ctx, n)
			if err != nil || slices.ContainsFunc(v.GetFindings(), func(f *sentinelv1.Finding) bool {
				return f.GetCode() == code || f.GetCode() == "not_examined" || f.GetCode() == "leader_unanswered"
			}) {
				pause(ctx, 10*pollEvery)
				return fmt.Errorf("%s says %v, %w", n.Name(), v, err)
			}
		}
		return nil
	})
}

// mends pastes the commands of a finding, and waits until it has ended.
func (s *group) mends(f *sentinelv1.Finding) {
	s.t.Helper()
	s.paste(f)
	s.ends(f.GetCode())
}

// sentinelctl gives an order until it succeeds, and returns all that was printed.
func (s *group) sentinelctl(args ...string) (printed string) {
	s.t.Helper()
	s.eventually(strings.Join(args, " "), soon, func(context.Context) error {
		code, out, errs := execute(s.t, programs.ctl, append([]string{"--endpoints", s.running()[0].GRPCAddr()}, args...)...)
		if printed = out + errs; code != 0 {
			return fmt.Errorf("exit %d: %s", code, printed)
		}
		return nil
	})
	return printed
}
