package daemon

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// Only the proxies that a node had at its upgrade are exempt, for as long as they stay defined.
func TestProxiesFromBeforeTheUpgradeStayExempt(t *testing.T) {
	simulate(t, func(t *testing.T, w *harness) {
		const first, second = "proxy m 6400", "proxy m 6401"
		check := func(step string, want []int, lines ...string) {
			t.Helper()
			r := w.run(w.config(1, 1, lines...))
			w.waitUntil("the port is open", func() bool {
				s := r.proxy.Status()
				return len(s) == len(lines) && s[0].ListenError == ""
			})
			time.Sleep(2 * portCheckInterval)
			var got []int
			for _, s := range r.proxy.Status() {
				if r.exemptProxies.Contains(s.Service) {
					got = append(got, s.Port)
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s: the exempt ports are %v; want %v", step, got, want)
			}
			r.stopAndCheck()
		}
		check("new node", nil, first)
		check("restart", nil, first)
		// v0.16.0 does not write this file.
		if err := os.Remove(filepath.Join(w.dir, "n1", "exempt-proxies")); err != nil {
			t.Fatal(err)
		}
		check("upgrade", []int{6400}, first)
		check("another proxy", []int{6400}, first, second)
		check("removed", nil, second)
		check("added again", nil, first, second)
	})
}
