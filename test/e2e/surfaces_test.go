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
	"regexp"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// verdict returns a node's findings about the nodes and this group.
func (s *group) verdict(ctx context.Context, n *node) (*sentinelv1.Verdict, error) {
	status, err := n.Cluster.GetStatus(ctx, &sentinelv1.GetStatusRequest{Names: []string{s.Name}})
	return status.GetVerdict(), err
}

// waitFinding waits until every running node reports a problem with the code and with the words in
// its text or advice, and returns the finding. It does not run doctor.
func (s *group) waitFinding(code string, words ...string) *sentinelv1.Finding {
	s.t.Helper()
	return s.waitSeverity(sentinelv1.Severity_SEVERITY_PROBLEM, code, words...)
}

// waitSeverity is like [group.waitFinding], for a finding of the given severity.
func (s *group) waitSeverity(severity sentinelv1.Severity, code string, words ...string) *sentinelv1.Finding {
	s.t.Helper()
	var found *sentinelv1.Finding
	s.eventually("every node finds "+code, 2*waitLimit, func(ctx context.Context) error {
		for _, n := range s.Cluster.Running() {
			v, err := s.verdict(ctx, n)
			i := slices.IndexFunc(v.GetFindings(), func(f *sentinelv1.Finding) bool {
				lacks := func(w string) bool { return !strings.Contains(f.GetText()+"; "+f.GetAdvice(), w) }
				return f.GetCode() == code && f.GetSeverity() == severity &&
					!f.GetSettling() && !slices.ContainsFunc(words, lacks)
			})
			if i < 0 {
				return fmt.Errorf("%s reports %v, %w; want %q", n.Name(), v, err, words)
			}
			found = v.GetFindings()[i]
		}
		return nil
	})
	return found
}

// waitFindingShown is like [group.waitFinding], but also waits until the metrics, sentinelctl and
// the dashboard show the finding and the headline.
func (s *group) waitFindingShown(code string, words ...string) *sentinelv1.Finding {
	s.t.Helper()
	f := s.waitFinding(code, words...)
	s.waitMetricsAndCLIAgree(code, []string{"doctor", s.Name}, []string{"explain", s.Name})
	s.waitOnScreens(s.Cluster.Running()[0], f)
	return f
}

// warningCount matches the end of a headline.
var warningCount = regexp.MustCompile(`; \d+ warnings?$`)

// expectedHeadline returns the first line that a command with the given output must print. It is the verdict's, but
// doctor also counts its warning about safe restarts, which no other screen has.
func expectedHeadline(v *sentinelv1.Verdict, out string) string {
	if !strings.Contains(out, " safe_restarts_missing ") {
		return v.GetHeadline()
	}
	rest := warningCount.ReplaceAllString(v.GetHeadline(), "")
	if v.GetWarnings() == 0 {
		return rest + "; 1 warning"
	}
	return fmt.Sprintf("%s; %d warnings", rest, v.GetWarnings()+1)
}

// waitMetricsAndCLIAgree waits until the metrics have the code, and each of the sentinelctl commands
// starts with the verdict's headline and prints the finding's commands.
func (s *group) waitMetricsAndCLIAgree(code string, commands ...[]string) {
	s.t.Helper()
	n := s.Cluster.Running()[0]
	s.eventually("the metrics and sentinelctl agree on "+code, waitLimit, func(ctx context.Context) error {
		v, err := s.verdict(ctx, n)
		i := slices.IndexFunc(v.GetFindings(), func(f *sentinelv1.Finding) bool { return f.GetCode() == code })
		if i < 0 || v.GetProblems() == 0 {
			return fmt.Errorf("the verdict is %v, %w", v, err)
		}
		if !slices.ContainsFunc(s.Cluster.Running(), func(n *node) bool {
			return strings.Contains(metricsOf(ctx, n), `code="`+code+`"`)
		}) {
			return fmt.Errorf("no node's metrics have %s", code)
		}
		for _, args := range commands {
			_, out, errs := execute(s.t, paths.ctl, append([]string{"--endpoints", n.GRPCAddr()}, args...)...)
			lacks := func(command string) bool { // a command does not recommend itself
				return !strings.HasPrefix(command, "sentinelctl "+args[0]) && !strings.Contains(out, command)
			}
			if !strings.HasPrefix(out, expectedHeadline(v, out)+"\n") ||
				slices.ContainsFunc(v.GetFindings()[i].GetCommands(), lacks) {
				return fmt.Errorf("%s prints:\n%s%s\nthe verdict is %v", args[0], out, errs, v)
			}
		}
		return nil
	})
}

// waitOnScreens waits until status, masters, top and the dashboard show the headline of a verdict
// that has the finding. Other tests may cause incidents in the same cluster, so each attempt
// fetches the verdict again.
func (s *group) waitOnScreens(n *node, f *sentinelv1.Finding) {
	s.t.Helper()
	for name, screen := range map[string]func(context.Context, *node, string, *sentinelv1.Finding) error{
		"status": s.onStatus, "masters": s.onMasters, "top": s.onTop, "the dashboard": onDashboard,
	} {
		s.eventually(name+" shows "+f.GetCode(), waitLimit, func(ctx context.Context) error {
			status, err := n.Cluster.GetStatus(ctx, &sentinelv1.GetStatusRequest{})
			v := status.GetVerdict()
			i := slices.IndexFunc(v.GetFindings(), func(g *sentinelv1.Finding) bool {
				return g.GetCode() == f.GetCode() && g.GetSubject() == f.GetSubject()
			})
			if i < 0 {
				return fmt.Errorf("the verdict is %v, %w", v, err)
			}
			return screen(ctx, n, v.GetHeadline(), v.GetFindings()[i])
		})
	}
}

// onStatus checks that status prints the finding and its commands, unless other problems fill the
// screen, or it is summarized with similar findings.
func (s *group) onStatus(_ context.Context, n *node, headline string, f *sentinelv1.Finding) error {
	_, out, errs := execute(s.t, paths.ctl, "status", "--endpoints", n.GRPCAddr())
	lacks := func(line string) bool { return !strings.Contains(out, " "+line+"\n") }
	filled := !strings.Contains(out, "\nwarning  ") && !lacks("more; run sentinelctl doctor to see all findings")
	summarized := regexp.MustCompile(`similar finding: (\S+, )*` + regexp.QuoteMeta(s.Name) + `\b`).MatchString(out)
	shown := strings.Contains(out, " "+f.GetText()) && !slices.ContainsFunc(f.GetCommands(), lacks)
	if !strings.HasPrefix(out, headline+"\n") || !filled && !summarized && !shown {
		return fmt.Errorf("status prints:\n%s%s\nwant %q and %v", out, errs, headline, f)
	}
	return nil
}

// onMasters checks that masters prints the headline and does not show the finding's master as ok.
func (s *group) onMasters(_ context.Context, n *node, headline string, f *sentinelv1.Finding) error {
	_, out, errs := execute(s.t, paths.ctl, "masters", "--endpoints", n.GRPCAddr())
	row := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(s.Name) + ` +(\S+)`).FindStringSubmatch(out)
	if !strings.Contains("\n"+errs, "\n"+headline+"; for details, run: sentinelctl status\n") || row == nil ||
		f.GetMaster() != "" && row[1] == "ok" {
		return fmt.Errorf("masters prints:\n%s%s\nwant %q", errs, out, headline)
	}
	return nil
}

func (s *group) onTop(ctx context.Context, n *node, headline string, _ *sentinelv1.Finding) error {
	return s.atTerminal(ctx, "sentinelctl top --endpoints "+n.GRPCAddr(), " "+headline, "q")
}

func onDashboard(ctx context.Context, n *node, headline string, f *sentinelv1.Finding) error {
	req, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.HTTPAddr()+"/dashboard/watch", nil)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	return readUntil(resp.Body, `"headline":"`+headline+`"`, `"code":"`+f.GetCode()+`"`)
}

// environment returns the environment of an operator's shell.
func (l *testLab) environment() []string {
	env := append(os.Environ(), "PATH="+filepath.Dir(paths.ctl)+":"+os.Getenv("PATH"), "TERM=xterm", "SHELL=/bin/sh")
	if running := l.Running(); len(running) > 0 {
		env = append(env, "SENTINELCTL_ENDPOINTS="+running[0].GRPCAddr())
	}
	return env
}

// atTerminal runs a command in a terminal, waits until it prints the words, types the keys, and
// waits for it to exit.
func (l *testLab) atTerminal(ctx context.Context, command, words, keys string) error {
	cmd := exec.CommandContext(ctx, "script", "-qec", "stty cols 160 rows 50; exec "+command, os.DevNull)
	cmd.Env = l.environment()
	in, _ := cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	l.must(cmd.Start())
	err := readUntil(out, words)
	_, _ = io.WriteString(in, keys)
	return errors.Join(err, cmd.Wait())
}

// readUntil reads a stream until all the words have appeared.
func readUntil(r io.Reader, words ...string) error {
	var all []byte
	lacks := func(w string) bool { return !strings.Contains(string(all), w) }
	for part := make([]byte, 4096); slices.ContainsFunc(words, lacks); {
		n, err := r.Read(part)
		if all = append(all, part[:n]...); err != nil {
			return fmt.Errorf("no %q in %q: %w", words, all, err)
		}
	}
	return nil
}

// metricsOf returns the metrics of a node, or "" if the request fails.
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

// runCommands runs the commands of a finding in a shell, exactly as printed. They must create no
// file, which would mean that the shell executed a badly quoted name.
func (s *group) runCommands(f *sentinelv1.Finding) {
	s.t.Helper()
	dir := s.t.TempDir()
	if len(f.GetCommands()) == 0 {
		s.t.Fatalf("the finding has no command: %v", f)
	}
	for _, command := range f.GetCommands() {
		sh := exec.CommandContext(s.t.Context(), "sh", "-c", command)
		sh.Dir, sh.Env = dir, s.environment()
		out, err := sh.CombinedOutput()
		s.t.Logf("%s\n%s\n$ %s\n%s", f.GetText(), f.GetAdvice(), command, out)
		// These commands exit with status 5 if they find a problem.
		looks := strings.HasPrefix(command, "sentinelctl doctor") || strings.HasPrefix(command, "sentinelctl explain")
		if err != nil && (!looks || sh.ProcessState.ExitCode() != 5) || strings.HasPrefix(string(out), "ERR") {
			s.t.Fatalf("%s: %v", command, err)
		}
	}
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		s.t.Errorf("%q created the files %v; want none", f.GetCommands(), left)
	}
}

// waitFindingGone waits until every running node has a complete verdict without a finding of the
// code.
func (s *group) waitFindingGone(code string) {
	s.t.Helper()
	s.eventually(code+" is no longer reported", 2*waitLimit, func(ctx context.Context) error {
		for _, n := range s.Cluster.Running() {
			v, err := s.verdict(ctx, n)
			if err != nil || slices.ContainsFunc(v.GetFindings(), func(f *sentinelv1.Finding) bool {
				return f.GetCode() == code || f.GetCode() == "not_examined" || f.GetCode() == "leader_unanswered"
			}) {
				return fmt.Errorf("%s reports %v, %w", n.Name(), v, err)
			}
		}
		return nil
	})
}

// resolve runs the commands of a finding as printed, and waits until the finding is gone.
func (s *group) resolve(f *sentinelv1.Finding) {
	s.t.Helper()
	s.runCommands(f)
	s.waitFindingGone(f.GetCode())
}

// crashAndStart kills a process, so that it can save nothing on shutdown, and starts it again.
func (l *testLab) crashAndStart(p *launcher.Process) {
	l.t.Helper()
	l.must(p.Kill())
	l.must(p.Start(l.t.Context()))
}

// configSet matches a printed command that changes a setting.
var configSet = regexp.MustCompile(`-p (\d+) CONFIG SET (\S+)`)

// survivesRestart restarts each instance whose settings the commands of a finding have changed, and
// checks that it keeps them. The faulty values must come from the configuration file or be
// defaults, or else the restart alone would fix them: see [group.configureInFile].
func (s *group) survivesRestart(f *sentinelv1.Finding) {
	s.t.Helper()
	changes := configSet.FindAllStringSubmatch(strings.Join(f.GetCommands(), "\n"), -1)
	if len(changes) == 0 {
		s.t.Fatalf("%q change no setting", f.GetCommands())
	}
	for _, change := range changes {
		v, name := s.Server("127.0.0.1:"+change[1]), change[2]
		want, err := v.Client.ConfigGet(s.t.Context(), name).Result()
		s.must(err)
		s.crashAndStart(v.Process)
		s.eventually(v.Name()+" keeps "+name+" after a restart", waitLimit, func(ctx context.Context) error {
			if got, err := v.Client.ConfigGet(ctx, name).Result(); err != nil || got[name] != want[name] {
				return fmt.Errorf("got %v, %w; want %v", got, err, want)
			}
			return nil
		})
	}
}

// sentinelctl retries a command until it succeeds, and returns its output.
func (s *group) sentinelctl(args ...string) (printed string) {
	s.t.Helper()
	s.eventually(strings.Join(args, " "), waitLimit, func(context.Context) error {
		code, out, errs := execute(s.t, paths.ctl,
			append([]string{"--endpoints", s.Cluster.Running()[0].GRPCAddr()}, args...)...)
		if printed = out + errs; code != 0 {
			return fmt.Errorf("exit %d: %s", code, printed)
		}
		return nil
	})
	return printed
}
