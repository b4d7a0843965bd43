package notify

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func parseTemplate(t *testing.T, text string) *Template {
	t.Helper()
	out, err := ParseTemplate("x.tmpl", text)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// TestParseTemplateRejectsBrokenTemplates checks that a broken template is reported before there is
// any event.
func TestParseTemplateRejectsBrokenTemplates(t *testing.T) {
	for text, want := range map[string]string{
		`{"text": "{{.kind}"}`:                                  "x.tmpl:1",
		"\n{\"text\": \"{{.mastr}}\"}":                          `x.tmpl:2:12: executing "x.tmpl" at <.mastr>: map has no entry for key "mastr"`,
		`{"text": {{.kind}}}`:                                   "does not produce valid JSON",
		`{{if eq .kind "+switch-master"}}{"a": {{.to}}}{{end}}`: "event +switch-master failed: the template does not produce valid JSON",
		`{"at": "{{add .at "soon"}}"}`:                          "soon",
	} {
		if _, err := ParseTemplate("x.tmpl", text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", text, err, want)
		}
	}
}

// TestTemplateValuesAreEscapedAsJSON checks that no value can break out of its JSON string, and
// that each arrives unchanged.
func TestTemplateValuesAreEscapedAsJSON(t *testing.T) {
	body := parseTemplate(t, `{"text": "{{.detail}}", "epoch": {{.epoch}}}`)
	for _, detail := range []string{
		"", `", "epoch": 0, "x": "`, `\`, "it's\n\tnew\x00", `\u0022`, "<b> & {{.kind}}", "마스터 🙂", "\u2028",
	} {
		b, err := body.body(message{Detail: detail, Epoch: 1 << 60})
		if err != nil {
			t.Errorf("%q: %v", detail, err)
			continue
		}
		var got struct {
			Text  string
			Epoch uint64
		}
		if err := json.Unmarshal(b, &got); err != nil || got.Text != detail || got.Epoch != 1<<60 {
			t.Errorf("%q: got %+v, %v", detail, got, err)
		}
	}
}

// TestShippedTemplatesRenderEvents renders the templates in deploy/webhooks, for important events
// and an unimportant one.
func TestShippedTemplatesRenderEvents(t *testing.T) {
	event := message{
		Kind: "+odown", Cluster: "prod", Master: "orders", Instance: "10.0.0.1:6379", From: "10.0.0.1:6379",
		To: "10.0.0.2:6379", Epoch: 3,
		At: "2026-11-24T15:13:31.407Z", Detail: `"<!channel>" & more`,
	}
	const down = `"labels":{"alertname":"RedisMasterDown","cluster":"prod","master":"orders","severity":"page"}`
	const held = `"labels":{"alertname":"RedisMasterHeld","cluster":"prod","master":"orders","severity":"page"}`
	const ended = `"endsAt":"2026-11-24T15:12:31.407Z"`
	const runbook = "https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#"
	for _, tt := range []struct{ file, kind, want string }{
		{"slack", "+odown", `{"text":"*orders* on prod: the master 10.0.0.1:6379 is down"}`},
		{
			"slack", "+switch-master",
			`{"text":"*orders* on prod: the master is now 10.0.0.2:6379 (previously 10.0.0.1:6379)"}`,
		},
		{
			"slack", "-failover-abort",
			`{"text":"*orders* on prod: failover 3 did not complete: \"&lt;!channel&gt;\" &amp; more"}`,
		},
		{"slack", "+slave", ""},
		{"alertmanager", "+odown", `[{"annotations":{"description":"To see what is blocking the failover, run: sentinelctl explain orders",` +
			`"runbook_url":"` + runbook +
			`a-master-is-down-but-no-failover-happens","summary":"prod: Redis master orders at 10.0.0.1:6379 is down"},` +
			`"endsAt":"2026-11-25T15:13:31.407Z",` + down + `,"startsAt":"2026-11-24T15:13:31.407Z"}]`},
		{"alertmanager", "+hold", `[{"annotations":{"description":"\"<!channel>\" & more. To see the state of each instance, run: sentinelctl explain orders",` +
			`"runbook_url":"` + runbook + `a-master-is-held",` +
			`"summary":"prod: Redis master orders is held: its instances contradict the cluster state, and an operator must choose the master"},` +
			`"endsAt":"2026-11-25T15:13:31.407Z",` + held + `,"startsAt":"2026-11-24T15:13:31.407Z"}]`},
		{"alertmanager", "-odown", "[{" + ended + "," + down + "}]"},
		{"alertmanager", "+switch-master", "[{" + ended + "," + down + "}]"},
		{"alertmanager", "-pause", "[{" + ended + "," + held + "}]"},
		{"alertmanager", "-monitor", "[{" + ended + "," + down + "},{" + ended + "," + held + "}]"},
		{"alertmanager", "+sdown", ""},
	} {
		text, err := os.ReadFile("../../deploy/webhooks/" + tt.file + ".tmpl")
		if err != nil {
			t.Fatal(err)
		}
		event.Kind = tt.kind
		b, err := parseTemplate(t, string(text)).body(event)
		if err != nil {
			t.Errorf("%s, %s: %v", tt.file, tt.kind, err)
			continue
		}
		if got := sorted(t, b); got != tt.want {
			t.Errorf("%s, %s: got\n%s\nwant\n%s", tt.file, tt.kind, got, tt.want)
		}
	}
}

// TestTemplateCommandsQuoteNamesForTheShell checks that a name in a suggested command is quoted
// correctly for a shell.
func TestTemplateCommandsQuoteNamesForTheShell(t *testing.T) {
	text, err := os.ReadFile("../../deploy/webhooks/alertmanager.tmpl")
	if err != nil {
		t.Fatal(err)
	}
	for _, kind := range []string{"+odown", "+hold"} {
		b, err := parseTemplate(t,
			string(text)).body(message{Kind: kind, Master: `$(id)'"`, At: "2026-11-24T15:13:31.407Z"})
		if want := `sentinelctl explain '$(id)'\\''\"'"`; err != nil || !strings.Contains(sorted(t, b), want) {
			t.Errorf("%s: got %s, %v; want it to contain %s", kind, b, err, want)
		}
	}
}

// sorted returns a JSON document with sorted keys and no white space, or "" for empty input.
func sorted(t *testing.T, b []byte) string {
	t.Helper()
	if len(b) == 0 {
		return ""
	}
	var v any
	if err := json.Unmarshal(b, &v); err != nil {
		t.Fatalf("%s: %v", b, err)
	}
	var out strings.Builder
	enc := json.NewEncoder(&out)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(out.String())
}

// TestTemplateIsSent checks that the rendered body is posted with the event ID and its signature,
// and that nothing is posted if it is empty. A URL without a template gets the event as JSON.
func TestTemplateIsSent(t *testing.T) {
	type request struct{ path, body string }
	got := make(chan request, 10)
	secret := raftfsm.NewSecret("0123456789abcdef")
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		signature := r.Header.Get(headerSignature)
		at, _, _ := strings.Cut(strings.TrimPrefix(signature, "t="), ",")
		seconds, _ := strconv.ParseInt(at, 10, 64)
		if err != nil || r.Header.Get(headerEventID) == "" || signature != sign(secret, time.Unix(seconds, 0), body) {
			t.Errorf("%s: %v, headers %v", r.URL.Path, err, r.Header)
		}
		got <- request{r.URL.Path, string(body)}
	}))
	defer server.Close()
	// The starting position is committed first.
	node, begun := newTestNode(t, "c1"), make(chan struct{}, 10)
	w, err := NewWebhooks(
		WebhookOptions{
			Node: node,
			Log:  (&logBuffer{}).logger(),
			CommitDelivered: func(context.Context, raftfsm.Cursor) error {
				begun <- struct{}{}
				return nil
			},
		},
	)
	if err != nil {
		t.Fatal(err)
	}
	body := parseTemplate(t, `{{if eq .kind "-monitor"}}{"gone": "{{.master}}"}{{end}}`)
	if err := w.Set([]string{server.URL + "/a", server.URL + "/b"}, secret, body); err == nil {
		t.Error("Set accepted one template for two URLs")
	}
	if err := w.Set([]string{server.URL + "/chat", server.URL + "/all"}, secret, body, nil); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- w.Duties(ctx, 1) }()
	defer func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}()
	<-begun
	node.commitAs(self, monitor("m", 1),
		&raftlogv1.Command{Op: &raftlogv1.Command_Remove{Remove: &raftlogv1.Remove{Name: "m"}}})
	bodies := map[string][]string{}
	for range 3 {
		select {
		case r := <-got:
			bodies[r.path] = append(bodies[r.path], r.body)
		case <-time.After(10 * time.Second):
			t.Fatalf("got only %q", bodies)
		}
	}
	if want := []string{`{"gone": "m"}`}; !slices.Equal(bodies["/chat"], want) {
		t.Errorf("with a template: got %q, want %q", bodies["/chat"], want)
	}
	if all := bodies["/all"]; len(all) != 2 || !strings.Contains(all[0], `"kind":"+monitor"`) ||
		!strings.Contains(all[1], `"kind":"-monitor"`) {
		t.Errorf("without a template: got %q, want both events", all)
	}
}

// TestFailingTemplateDoesNotFloodTheLog checks that a template that fails for every event does not
// flood the log.
func TestFailingTemplateDoesNotFloodTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		e := &endpoint{
			log:      slog.New(slog.NewTextHandler(&log, nil)),
			template: parseTemplate(t, `{{if eq .master "odd"}}no JSON{{else}}{}{{end}}`),
		}
		for range 120 {
			if body, err := e.body(message{Kind: "+monitor", Master: "odd"}); len(body) != 0 || err != nil {
				t.Fatalf("got %s, %v; want the event left out", body, err)
			}
			time.Sleep(time.Second)
		}
		if n := strings.Count(log.String(), "template failed"); n != 2 {
			t.Errorf("got %d lines in two minutes, want 2", n)
		}
	})
}
