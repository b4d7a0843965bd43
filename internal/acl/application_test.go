package acl

import (
	"os"
	"slices"
	"strings"
	"testing"
)

func TestApplicationRulesAllowOnlyLookupsAndSubscriptions(t *testing.T) {
	u, err := Open().With(strings.Fields(ApplicationRules)...)
	if err != nil {
		t.Fatal(err)
	}
	want := strings.Fields(`acl|whoami auth hello info ping quit reset role
		client|caching client|getname client|getredir client|help client|id client|info client|reply client|setinfo
		client|setname client|tracking client|trackinginfo
		command command|count command|docs command|getkeys command|getkeysandflags command|help command|info
		command|list psubscribe punsubscribe subscribe unsubscribe
		sentinel|ckquorum sentinel|get-master-addr-by-name sentinel|get-primary-addr-by-name sentinel|master
		sentinel|masters sentinel|myid sentinel|primaries sentinel|primary sentinel|replicas sentinel|sentinels
		sentinel|slaves`)
	for _, c := range commands {
		if got := u.May(c.name); got != slices.Contains(want, c.name) {
			t.Errorf("May(%q) = %v", c.name, got)
		}
	}
}

func TestGuidesShowApplicationRules(t *testing.T) {
	for _, guide := range []string{"security.md", "install.md"} {
		page, err := os.ReadFile("../../docs/guides/" + guide)
		if err != nil || !strings.Contains(string(page), " "+ApplicationRules+"\n") {
			t.Errorf("%s does not have the rules (error %v): %s", guide, err, ApplicationRules)
		}
	}
}
