package chart

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

var helm = flag.String("helm", "", "path of the helm binary")

const (
	chartDir = "../../deploy/chart"
	// allObjects are the values of the released chart that enable optional objects and fields.
	allObjects = "monitoring.enabled=true,monitoring.rules=true,networkPolicy.enabled=true," +
		"tlsSecret=tls,users.app=+@all"
	withExporter = "metrics.enabled=true,metrics.serviceMonitor.enabled=true"
)

// manifests maps "KIND/NAME" to a parsed object.
type manifests map[string]any

// fields maps a path (see [manifests.get]) to the expected value in YAML. An absent field is "null".
type fields map[string]string

// template renders the release "r" in the namespace "ns". values has the syntax of --set.
func template(t *testing.T, chart, values string) ([]byte, error) {
	t.Helper()
	if *helm == "" {
		t.Skip("needs Helm: run make test-chart")
	}
	var stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), *helm, "template", "r", chart, "--namespace", "ns", "--set", values)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("helm template --set %q: %w: %s", values, err, &stderr)
	}
	return out, nil
}

// render parses the output of [template]. It rejects duplicate objects and duplicate YAML keys,
// both of which Helm accepts silently.
func render(t *testing.T, chart, values string) manifests {
	t.Helper()
	out, err := template(t, chart, values)
	must(t, err)
	decoder := yaml.NewDecoder(bytes.NewReader(out))
	m := manifests{}
	for {
		var object any
		err := decoder.Decode(&object)
		if errors.Is(err, io.EOF) {
			return m
		}
		must(t, err)
		id := fmt.Sprintf("%v/%v", child(object, "kind"), child(child(object, "metadata"), "name"))
		if m[id] != nil {
			t.Fatalf("%s is rendered twice", id)
		}
		m[id] = object
	}
}

func wantRejected(t *testing.T, chart, values, message string) {
	t.Helper()
	if _, err := template(t, chart, values); err == nil || !strings.Contains(err.Error(), message) {
		t.Errorf("%s: got %v, want an error with %q", values, err, message)
	}
}

// get returns the value at a path such as "Service/r-master spec ports 0", or nil.
func (m manifests) get(path string) any {
	steps := strings.Fields(path)
	value := m[steps[0]]
	for _, step := range steps[1:] {
		value = child(value, step)
	}
	return value
}

// child returns a map entry by key, or a list item by index or name.
func child(parent any, key string) any {
	switch parent := parent.(type) {
	case map[string]any:
		return parent[key]
	case []any:
		for i, item := range parent {
			if strconv.Itoa(i) == key || child(item, "name") == key {
				return item
			}
		}
	}
	return nil
}

func (m manifests) want(t *testing.T, expected fields) {
	t.Helper()
	for path, text := range expected {
		var want any
		must(t, yaml.Unmarshal([]byte(text), &want))
		wantEqual(t, path, m.get(path), want)
	}
}

func (m manifests) wantLine(t *testing.T, path, line string) {
	t.Helper()
	if text := fmt.Sprintf("\n%v\n", m.get(path)); !strings.Contains(text, "\n"+line+"\n") {
		t.Errorf("%s does not have the line %q:%s", path, line, text)
	}
}

// wantNowhere checks that no object contains any of the strings.
func (m manifests) wantNowhere(t *testing.T, unwanted ...string) {
	t.Helper()
	for id, object := range m {
		for _, text := range unwanted {
			if strings.Contains(fmt.Sprint(object), text) {
				t.Errorf("%s contains %q", id, text)
			}
		}
	}
}

func wantEqual(t *testing.T, name string, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s:\n got %#v\nwant %#v", name, got, want)
	}
}

// copyChart copies a chart to a new directory, and resolves the symbolic links of older charts.
func copyChart(t *testing.T, from, to string) {
	t.Helper()
	must(t, os.MkdirAll(to, 0o700))
	must(t, exec.CommandContext(t.Context(), "cp", "-RL", from+"/.", to).Run())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
