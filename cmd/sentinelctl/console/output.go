package console

import (
	"bytes"
	"encoding/json"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/internal/private"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Field is an additional top-level field of a JSON document.
type Field struct {
	Name  string
	Value any
}

// Print writes to stdout either m as JSON with the additional fields, or the table that t returns.
// t is not called for JSON output, and may then be nil.
func (c *Console) Print(m proto.Message, t func() *render.Table, more ...Field) error {
	if !c.JSON {
		return t().Write(c.Out)
	}
	b := bytes.TrimSuffix(sentinelv1.JSON(m), []byte("}"))
	for _, k := range more {
		v, err := json.Marshal(k.Value)
		if err != nil {
			return fmt.Errorf("encode %s: %w", k.Name, err)
		}
		if len(b) > 1 {
			b = append(b, ',')
		}
		b = append(append(sentinelv1.AppendJSONString(b, k.Name), ':'), v...)
	}
	return c.WriteJSON(append(b, '}'))
}

// Change is a response that reports whether the request changed anything.
type Change interface {
	proto.Message
	GetChanged() bool
}

// PrintChange writes the warnings of a response to stderr, and then its outcome to stdout. The
// outcome is the message done if the request changed something, and the message same otherwise.
// With JSON output, it is m itself.
func (c *Console) PrintChange(m Change, done, same string) error {
	if w, ok := m.(interface{ GetWarnings() []string }); ok {
		for _, text := range w.GetWarnings() {
			c.Noticef("warning: %s", render.Printable(text))
		}
	}
	line := done
	if !m.GetChanged() {
		line = same
	}
	return c.Print(m, func() *render.Table {
		t := render.NewTable()
		t.Add(line)
		return t
	})
}

// PrintLines writes document as JSON, or the lines as text.
func (c *Console) PrintLines(document any, lines ...string) error {
	t := render.NewTable()
	for _, line := range lines {
		t.Add(line)
	}
	return c.PrintTable(document, t)
}

// PrintTable writes document as JSON, or the table as text.
func (c *Console) PrintTable(document any, t *render.Table) error {
	if !c.JSON {
		return t.Write(c.Out)
	}
	b, err := json.Marshal(document)
	if err != nil {
		return err
	}
	return c.WriteJSON(b)
}

// WriteValue encodes v and writes it to stdout as indented JSON.
func (c *Console) WriteValue(v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("encode the response: %w", err)
	}
	return c.WriteJSON(b)
}

// WriteJSON indents an encoded JSON document and writes it to stdout.
func (c *Console) WriteJSON(b []byte) error {
	var out bytes.Buffer
	if err := json.Indent(&out, b, "", "  "); err != nil {
		return fmt.Errorf("encode the response: %w", err)
	}
	out.WriteByte('\n')
	_, err := c.Out.Write(out.Bytes())
	return err
}

// YesNo formats a boolean for a table.
func YesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// RestrictOutput makes the file to which stdout is redirected private, because the shell creates it with the umask.
// It warns if that fails.
func (c *Console) RestrictOutput() {
	out := c.Out
	if c.unwrappedOut != nil {
		out = c.unwrappedOut
	}
	if err := private.Output(out); err != nil {
		c.Noticef("warning: other users may be able to read the output: %v", err)
	}
}
