package config

import (
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// TestManualCoversEveryDirective checks that the manual documents every supported directive and per-master
// option exactly once, and nothing else.
func TestManualCoversEveryDirective(t *testing.T) {
	var want []string
	for _, d := range directiveTable {
		if d.ignoreReason == "" && !d.flagOnly && d.name != "state-key-file" && d.name != "tls-expected-peer-name" {
			want = append(want, d.name)
		}
	}
	want = append(want, "sentinel monitor")
	for _, o := range raftfsm.OptionTable() {
		if o.Name != "quorum" && !o.Internal { // These options have no directive of their own.
			want = append(want, "sentinel "+o.Name)
		}
	}
	var got []string
	for _, c := range Manual() {
		for _, e := range c.Entries {
			got = append(got, e.Name)
			if !strings.HasSuffix(e.Text, ".") {
				t.Errorf("the description of %s is %q; want the suffix %q", e.Name, e.Text, ".")
			}
		}
	}
	slices.Sort(want)
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("the manual documents\n%q; want\n%q", got, want)
	}
}

// TestManualStatesTheRealDefaults checks that each documented default applies if the line is omitted.
func TestManualStatesTheRealDefaults(t *testing.T) {
	const monitor = "sentinel monitor mymaster 10.0.0.11 6379 1\n"
	for _, c := range Manual() {
		for _, e := range c.Entries {
			if !e.Default {
				continue
			}
			without, _ := mustParse(t, input(monitor))
			with, _ := mustParse(t, input(monitor+e.Name+" "+e.Value))
			if value, cluster := with.Settings[e.Name]; cluster {
				if def, _ := new(raftfsm.State).Setting(e.Name); value != def {
					t.Errorf("%s: the manual gives the default %s, but the default is %s; want %s",
						e.Name, value, def, def)
				}
				with.Settings = nil
			}
			with.locations, without.locations = nil, nil
			for i := range with.Seeds {
				with.Seeds[i].ExplicitOptions, without.Seeds[i].ExplicitOptions = nil, nil
			}
			if !reflect.DeepEqual(with, without) {
				t.Errorf("%s %s is not the default: got %+v with it, and %+v without it",
					e.Name, e.Value, with, without)
			}
		}
	}
}

// TestSampleConfigurationIsValid checks that the sample is a valid configuration for a single node, and for a cluster
// member if every directive is enabled.
func TestSampleConfigurationIsValid(t *testing.T) {
	sample := Sample()
	for line := range strings.Lines(sample) {
		if len(line) > sampleWidth+1 {
			t.Errorf("a line of %d bytes: %s; want at most %v", len(line)-1, line, sampleWidth+1)
		}
	}
	untouched, warnings := mustParse(t, input(sample))
	alone, _ := mustParse(t, input("dir /var/lib/sentineld"))
	untouched.locations, alone.locations = nil, nil
	if !reflect.DeepEqual(untouched, alone) || len(warnings) > 0 {
		t.Errorf("unmodified sample: %+v, %v; want %+v, as with only dir, and no warning", untouched, warnings, alone)
	}
	on := regexp.MustCompile(`(?m)^#([a-z])`).ReplaceAllString(sample, "$1")
	// By default the node serves only loopback, but the sample's peers are on other machines.
	on = strings.Replace(on, "\nbind 127.0.0.1 -::1\n", "\nbind * -::*\n", 1)
	on = strings.Replace(on, "\nprotected-mode yes\n", "\nprotected-mode no\n", 1)
	// aclfile cannot be combined with user lines.
	on = regexp.MustCompile(`(?m)^aclfile .*\n`).ReplaceAllString(on, "")
	c, warnings := mustParse(t, input(on))
	if len(warnings) > 0 || len(c.Peers) != 3 || c.BootstrapExpect != 3 || len(c.Seeds) != 1 || len(c.Webhooks) != 1 {
		t.Errorf("all lines enabled: %+v, %v; want three peers, one master, one webhook and no warning", c, warnings)
	}
}
