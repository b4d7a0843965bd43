package chart

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// sampleValues are valid for some options, and invalid for others.
var sampleValues = []string{
	"", "0", "1", "99", "100", "999", "1000", "2147483648", "-1", "5s", "yes", "OFF", "strict", "manual", "lb:6400",
	"lb:0", "lb:65535", "lb:65536", "CONFIG other", "-zone",
}

// The chart has its own copy of the rules. One rendering checks all valid values of an option, but each invalid value
// needs its own, so the test takes one of those for each distinct set of valid values.
func TestChartAcceptsTheSameOptionsAsTheNodes(t *testing.T) {
	checked := map[string]bool{}
	valid := map[string][]string{}
	for _, o := range raftfsm.OptionTable() {
		if o.Internal || o.Name == raftfsm.ReplicateUsersOption {
			continue
		}
		var invalid []string
		for _, value := range sampleValues {
			if _, err := raftfsm.DefaultOptions().Set(o.Name, value); err == nil {
				valid[o.Name] = append(valid[o.Name], value)
			} else {
				invalid = append(invalid, value)
			}
		}
		if kind := fmt.Sprint(invalid); checked[kind] {
			invalid = invalid[:min(1, len(invalid))]
		} else {
			checked[kind] = true
		}
		for _, value := range invalid {
			wantRejected(t, chartDir, "masterOptions."+o.Name+"="+value, "masterOptions."+o.Name)
		}
	}
	for i := range sampleValues {
		var values []string
		for name, all := range valid {
			values = append(values, "masterOptions."+name+"="+all[i%len(all)])
		}
		conf := fmt.Sprint(render(t, chartDir, strings.Join(values, ",")).get(nodeConf))
		_, _, err := config.ParseDesiredState(config.Input{
			Args: []string{"sentineld.conf"},
			Read: func(string) (string, error) {
				return conf, nil
			},
		})
		if err != nil {
			t.Errorf("the nodes reject the configuration for %q: %v", values, err)
		}
	}
	for _, value := range []string{`auth-pass="abc`, `auth-pass='abc`, `rename-command=CONFIG "other`} {
		wantRejected(t, chartDir, "masterOptions."+value, "unbalanced quotes")
	}
	render(t, chartDir, `masterOptions.auth-pass="a 'b",masterOptions.rename-command=CONFIG ""`)
	wantRejected(t, chartDir, "masterOptions.down-after-millis=3000", "is not an option")
	wantRejected(t, chartDir, onSharedNodes+"masterOptions.down-after-millis=3000", "is not an option")
}

func TestCopyOfTheChartRendersTheCurrentAlertRules(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "chart")
	must(t, exec.CommandContext(t.Context(), "cp", "-r", chartDir, dir).Run())
	if render(t, dir, allObjects).get("PrometheusRule/r-sentineld spec groups 0 rules 0") == nil {
		t.Error("the copy has rendered no alert rules")
	}
	original, err := os.ReadFile("../../deploy/prometheus/sentineld.rules.yml")
	must(t, err)
	copied, err := os.ReadFile(filepath.Join(dir, "rules.yml"))
	must(t, err)
	if string(copied) != string(original) {
		t.Error("the chart has outdated rules; run: cp deploy/prometheus/sentineld.rules.yml deploy/chart/rules.yml")
	}
}
