package doctor

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestCatalogueRespectsConfigRewrite(t *testing.T) {
	rep := &reporter{report: &report{}, master: &raftfsm.Master{Options: raftfsm.Options{ConfigRewrite: false}}}
	for code := range Catalogue {
		if f := fmt.Sprint(rep.addVerbatim(at("r1"), code, "")); strings.Contains(f, "REWRITE") {
			t.Errorf("%s asks for CONFIG REWRITE: %s", code, f)
		}
	}
}

func TestCompareRespectsConfigRewrite(t *testing.T) {
	g := identicalGroup()
	g.Master.Options.ConfigRewrite = false
	g.Instances[0].Setup.Settings["timeout"], g.Instances[1].Setup.Settings["timeout"] = "0", "60"
	c := Compare(g, "redis-cli")
	if len(c.Steps) != 1 || !strings.Contains(fmt.Sprint(c.Notes), "config-rewrite is no") {
		t.Errorf("got %v and %q, want only CONFIG SET and a note", c.Steps, c.Notes)
	}
}
