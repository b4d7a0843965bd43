package chart

import (
	"fmt"
	"path"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/podsecret"
	"github.com/raftsentinel/raftsentinel/test/leaks"
	"github.com/raftsentinel/raftsentinel/test/programs"
)

// TestNodeRevealsNoSecret runs the first node of a new installation as a local process. Its Secret has no key for the
// administrator, like the Secret that `helm template` generates.
func TestNodeRevealsNoSecret(t *testing.T) {
	m := render(t, chartDir, "existingSecret=own,users.app=+@all")
	secret := map[string]string{
		"password": "mark-chart-password", "password-app": "mark-chart-user",
		"cluster-secret": "mark-chart-cluster-secret-of-32-bytes",
	}
	const pod = "StatefulSet/r-nodes spec template spec "
	container := m.get(pod + "containers sentineld")
	s := leaks.Setup{
		Files: map[string]string{}, Env: environmentOf(container, secret), RedisPassword: secret["password"],
		Admin: leaks.Login{
			User: "sentineld-admin", Password: podsecret.State{Data: secret}.DerivedAdminPasswords()[0],
		},
		Application: leaks.Login{Password: secret["password"]},
		Secrets: map[string]string{
			"the cluster secret": secret["cluster-secret"], "the password of a user": secret["password-app"],
		},
	}
	for _, arg := range items(child(container, "args")) {
		s.Args = append(s.Args, fmt.Sprint(arg))
	}
	for _, mount := range items(child(container, "volumeMounts")) {
		volume := m.get(fmt.Sprint(pod, "volumes ", child(mount, "name")))
		for name, content := range m.filesOf(volume, secret) {
			s.Files[path.Join(fmt.Sprint(child(mount, "mountPath")), name)] = content
		}
	}
	node, err := programs.Sentineld()
	must(t, err)
	ctl, err := programs.Sentinelctl()
	must(t, err)
	leaks.Check(t, leaks.Programs{Node: node, Ctl: ctl}, s)
}

// items returns the items of a YAML list, or nil for any other value.
func items(list any) []any {
	all, _ := list.([]any)
	return all
}

// environmentOf returns the variables of a container in the pod r-nodes-0, expanded as the kubelet does.
func environmentOf(container any, secret map[string]string) (env []string) {
	var references []string
	for _, variable := range items(child(container, "env")) {
		value, _ := child(variable, "value").(string)
		value = strings.NewReplacer(references...).Replace(value)
		from := child(variable, "valueFrom")
		if key, ok := child(child(from, "secretKeyRef"), "key").(string); ok {
			value = secret[key]
		} else if child(child(from, "fieldRef"), "fieldPath") == "metadata.name" {
			value = "r-nodes-0"
		}
		name := fmt.Sprint(child(variable, "name"))
		env, references = append(env, name+"="+value), append(references, "$("+name+")", value)
	}
	return env
}

// filesOf returns the files that a volume gets from a ConfigMap or from the Secret, by name.
func (m manifests) filesOf(volume any, secret map[string]string) map[string]string {
	files := map[string]string{}
	data, _ := m.get(fmt.Sprint("ConfigMap/", child(child(volume, "configMap"), "name"), " data")).(map[string]any)
	for name, content := range data {
		files[fmt.Sprint(name)] = fmt.Sprint(content)
	}
	for _, source := range append([]any{volume}, items(child(child(volume, "projected"), "sources"))...) {
		for _, item := range items(child(child(source, "secret"), "items")) {
			if content, ok := secret[fmt.Sprint(child(item, "key"))]; ok {
				files[fmt.Sprint(child(item, "path"))] = content
			}
		}
	}
	return files
}
