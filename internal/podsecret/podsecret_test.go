package podsecret

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestPasswordsStayValidUntilRevoked(t *testing.T) {
	for key, user := range map[string]string{"password": "default", "password-app": "app", AdminKey: AdminUser} {
		s := State{Data: Data{key: "a", ClusterSecretKey: "no user"}}
		for _, step := range []struct{ name, primary, secondary, want string }{
			{"a rotation adds the new password", "a", "b", ">a >b"},
			{"a rotation swaps the passwords", "b", "a", ">b >a"},
			{"a rotation revokes the old password", "b", "", ">b"},
			{"an overwritten password stays valid", "c", "", ">c >b"},
			{"so does a second one", "d", "", ">d >b >c"},
			{"the Secret is restored", "b", "", ">b >c >d"},
			{"an overwritten password becomes secondary", "b", "c", ">b >c >d"},
			{"and is revoked", "b", "", ">b >d"},
		} {
			var err error
			s, err = s.Next(Data{key: step.primary, SecondaryPrefix + key: step.secondary, ClusterSecretKey: "x"})
			rules := s.ACLRules()
			if err != nil || len(rules) != 1 || strings.Join(rules[user], " ") != "resetpass "+step.want {
				t.Fatalf("%s: got %v, %v; want %s for %s", step.name, rules, err, step.want, user)
			}
		}
		if _, err := s.Next(Data{}); err == nil && key != AdminKey {
			t.Errorf("an empty %s was accepted", key)
		}
	}
}

func TestReadOfProjectedVolumeTrimsNewlinesAndSkipsEmptyValues(t *testing.T) {
	dir, version := t.TempDir(), t.TempDir()
	for key, value := range map[string]string{"password": " a b \r\n", "secondary-password": ""} {
		if err := os.WriteFile(filepath.Join(version, key), []byte(value), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(version, filepath.Join(dir, "..data")); err != nil {
		t.Fatal(err)
	}
	got, err := Read(dir)
	if want := (Data{"password": " a b "}); err != nil || !maps.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestAdministratorCanBeAddedAndRemoved(t *testing.T) {
	s := State{Data: Data{PasswordKey: "a"}}
	for _, admin := range []string{"x", ""} {
		var err error
		s, err = s.Next(normalize(map[string][]byte{PasswordKey: []byte("a"), AdminKey: []byte(admin)}))
		if _, defined := s.ACLRules()[AdminUser]; err != nil || defined != (admin != "") || len(s.Overwritten) > 0 {
			t.Errorf("with the password %q: got %+v, %v", admin, s, err)
		}
	}
}
