package notify

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"text/template"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/text"
)

// Template renders the request body for a receiver that needs a format other than the event's JSON.
type Template struct {
	text string
	t    *template.Template
}

// eventKindPattern matches the event kinds that a template mentions as string literals.
var eventKindPattern = regexp.MustCompile("[\"`]([+-][a-z-]+)[\"`]")

// ParseTemplate parses a template, and tests it with a sample event of each kind that it mentions
// and of one other kind. Each test must produce valid JSON or nothing. A syntax or execution error
// includes the line number.
func ParseTemplate(name, text string) (*Template, error) {
	t, err := template.New(name).Option("missingkey=error").
		Funcs(template.FuncMap{"add": addTime, "shell": shellWord}).Parse(text)
	if err != nil {
		return nil, err
	}
	out := &Template{text, t}
	for _, found := range append(eventKindPattern.FindAllStringSubmatch(text, -1), []string{"", "+another"}) {
		if _, err := out.body(message{
			ID: "0-1-0", Cluster: "sentineld", Kind: found[1], At: "2026-11-24T15:13:31.407Z", Master: "mymaster",
			Instance: "10.0.0.2:6379",
			Role:     "master", From: "10.0.0.1:6379", To: "10.0.0.2:6379", Epoch: 1, Cause: "timeout", Node: "n1",
			Actor: "n1", Detail: `a "detail"`,
		}); err != nil {
			return nil, fmt.Errorf("test with event %s failed: %w", found[1], err)
		}
	}
	return out, nil
}

// addTime adds a duration, such as 24h or -1m, to the time of an event.
func addTime(at, span string) (string, error) {
	t, err := time.Parse(time.RFC3339, at)
	if err != nil {
		return "", err
	}
	d, err := text.ParseDuration(span)
	return t.Add(d).Format(timeFormat), err
}

// shellWord quotes a value for a shell, and puts "--" before a value that starts with "-". Both its
// argument and its result are escaped for a JSON string.
func shellWord(escaped string) (string, error) {
	var word string
	err := json.Unmarshal([]byte(`"`+escaped+`"`), &word)
	return escapeJSONString(text.Args(word)), err
}

var errInvalidJSON = errors.New("the template does not produce valid JSON; put values in quotes")

// body renders an event. It returns an error unless the output is empty or valid JSON.
func (t *Template) body(m message) ([]byte, error) {
	values, err := templateValues(m)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	if err := t.t.Execute(&out, values); err != nil {
		return nil, err
	}
	body := bytes.TrimSpace(out.Bytes())
	if len(body) > 0 && !json.Valid(body) {
		return nil, errInvalidJSON
	}
	return body, nil
}

// templateValues returns the fields of a message by their JSON keys. Strings are escaped, so that a
// value cannot end the JSON string that contains it or add a line break.
func templateValues(m message) (map[string]any, error) {
	b, err := json.Marshal(m)
	if err != nil {
		return nil, err
	}
	var values map[string]any
	if err := json.Unmarshal(b, &values); err != nil {
		return nil, err
	}
	for key, v := range values {
		if text, is := v.(string); is {
			values[key] = escapeJSONString(text)
		}
	}
	values["epoch"] = m.Epoch // Unmarshal made it a float.
	return values, nil
}

// escapeJSONString escapes control characters, quotes and backslashes as \uXXXX. The template
// function html leaves that form unchanged.
func escapeJSONString(text string) string {
	var b strings.Builder
	for _, r := range text {
		if r < ' ' || r == '"' || r == '\'' || r == '\\' {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}
