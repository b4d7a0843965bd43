package chart

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/acl"
	"github.com/raftsentinel/raftsentinel/internal/podsecret"
)

func TestEverySentinelctlCanAuthenticateAsTheAdministrator(t *testing.T) {
	const values = "backup.enabled=true,enforceMasterOptions=true,"
	for more, secret := range map[string]string{
		"": "r-sentineld", "existingSecret=own": "own", onSharedNodes: "all-sentineld",
	} {
		m := render(t, chartDir, values+more)
		pods := []string{
			redisPod,
			"CronJob/r-backup spec jobTemplate spec template spec ",
			optionsJob(t, m) + " spec template spec ",
		}
		if more != onSharedNodes {
			pods = append(pods, nodePod)
			m.want(t, fields{
				nodePod + "volumes secret projected sources 1 secret items 2 key": podsecret.AdminKey,
				nodePod + "volumes secret projected sources 1 secret optional":    "true",
			})
		}
		for _, pod := range pods {
			m.want(t, fields{
				pod + "volumes sentineld-admin secret": fmt.Sprintf(
					"{secretName: %s, optional: true, defaultMode: 0440, items: [{key: %s, path: %[2]s}, "+
						"{key: %s, path: %[3]s}]}",
					secret, podsecret.AdminKey, podsecret.ClusterSecretKey),
				pod + "containers 0 volumeMounts sentineld-admin mountPath": "/sentineld-admin",
				pod + "containers 0 env SENTINELD_POD_ADMIN_DIR value":      "/sentineld-admin",
			})
		}
	}
	render(t, chartDir, "existingSecret=own,auth.existingSecretClusterSecretKey=peers").want(t, fields{
		redisPod + "volumes sentineld-admin secret items 1": "{key: peers, path: cluster-secret}",
	})
	render(t, chartDir, values+"auth.enabled=false").wantNowhere(t, "sentineld-admin")
}

func TestOnlyANewInstallationGetsTheAdministratorsKey(t *testing.T) {
	// Without cluster access, Helm cannot tell an installation from an upgrade.
	render(t, chartDir, "").want(t, fields{"Secret/r-sentineld data " + podsecret.AdminKey: "null"})
	const old, separate = `"password": "YQ=="`, `"password": "YQ==", "sentineld-admin-password": "Yg=="`
	for name, c := range map[string]struct{ data, flag, want string }{
		"installation":                    {"", "--is-upgrade=false", podsecret.AdminKey + ": "},
		"installation with a kept Secret": {old, "--is-upgrade=false", ""},
		"installation without nodes":      {"", "--set=" + onSharedNodes, ""},
		"upgrade":                         {old, "--is-upgrade", ""},
		"upgrade without a Secret":        {"", "--is-upgrade", ""},
		"upgrade with an administrator":   {separate, "--is-upgrade", podsecret.AdminKey + ": Yg=="},
	} {
		t.Run(name, func(t *testing.T) {
			out := renderSecretInCluster(t, c.data, c.flag)
			if !strings.Contains(out, c.want) || strings.Contains(out, podsecret.AdminKey) != (c.want != "") {
				t.Errorf("want the administrator %q in:\n%s", c.want, out)
			}
		})
	}
}

// renderSecretInCluster renders the Secret against a mock API server. data has the JSON members of the existing
// Secret, or is empty if there is none.
func renderSecretInCluster(t *testing.T, data, flag string) string {
	t.Helper()
	responses := map[string]string{
		"/version": `{"major": "1", "minor": "33", "gitVersion": "v1.33.0"}`,
		"/api":     `{"kind": "APIVersions", "versions": ["v1"]}`,
		"/apis":    `{"kind": "APIGroupList", "apiVersion": "v1", "groups": []}`,
		"/api/v1": `{"kind": "APIResourceList", "groupVersion": "v1", "resources": [` +
			`{"name": "secrets", "kind": "Secret", "namespaced": true, "verbs": ["get", "list"]}]}`,
		"/api/v1/namespaces/ns/secrets": `{"kind": "SecretList", "apiVersion": "v1", "items": []}`,
	}
	if data != "" {
		responses["/api/v1/namespaces/ns/secrets/r-sentineld"] = `{"kind": "Secret", "apiVersion": "v1", "data": {` +
			data + `}}`
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if responses[r.URL.Path] == "" {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = fmt.Fprint(w, responses[r.URL.Path])
	}))
	defer server.Close()
	// The server knows only Secrets, so the chart must have no other objects.
	dir := t.TempDir()
	copyChart(t, chartDir, dir)
	templates, err := os.ReadDir(dir + "/templates")
	must(t, err)
	for _, f := range templates {
		if !strings.HasPrefix(f.Name(), "_") && f.Name() != "secret.yaml" {
			must(t, os.Remove(dir+"/templates/"+f.Name()))
		}
	}
	cmd := exec.CommandContext(t.Context(), *helm, "template", "r", dir, "--namespace", "ns", "--dry-run=server",
		"--disable-openapi-validation", "--take-ownership", "--kube-apiserver", server.URL, flag)
	cmd.Env = []string{"HOME=" + t.TempDir()} // Helm must not read the developer's kubeconfig.
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return string(out)
}

func TestComposeGivesApplicationsNoAdministratorAccess(t *testing.T) {
	for _, name := range []string{"compose.yaml", "beside-sentinels.yaml"} {
		text, err := os.ReadFile("../../deploy/compose/" + name)
		must(t, err)
		if want := " default on nopass " + acl.ApplicationRules + "\n"; !strings.Contains(string(text), want) {
			t.Errorf("%s does not have the line %q", name, want)
		}
		if found := regexp.MustCompile(`\$\{\w*(PASSWORD|SECRET):?-.*`).Find(text); found != nil {
			t.Errorf("%s has a public default credential: %s", name, found)
		}
	}
}
