package podsecret

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// derivedPasswords returns the derived password of each cluster secret.
func derivedPasswords(secrets ...string) (passwords []string) {
	for _, secret := range secrets {
		passwords = append(passwords, deriveAdminPassword(secret))
	}
	return passwords
}

// Pods and nodes of different releases must derive the same password.
func TestDerivedPasswordIsStable(t *testing.T) {
	// printf sentineld-admin-password | openssl dgst -sha256 -hmac secret
	const want = "8b18ccaa8d734e8635fe68185ec72655b02ab0df9257d7369d7c3a8d09cbd967"
	if got := deriveAdminPassword("secret"); got != want {
		t.Errorf("got %s; want %s", got, want)
	}
}

func TestDerivedPasswordsFollowTheClusterSecret(t *testing.T) {
	s := State{Data: Data{PasswordKey: "p", ClusterSecretKey: "a"}}
	for _, step := range []struct {
		primary, secondary string
		want               []string
	}{
		{"a", "b", []string{"a", "b"}},
		{"b", "a", []string{"b", "a"}},
		{"b", "", []string{"b"}},
		{"c", "", []string{"c", "b"}}, // overwritten without a rotation
	} {
		var err error
		s, err = s.Next(
			Data{PasswordKey: "p", ClusterSecretKey: step.primary, SecondaryPrefix + ClusterSecretKey: step.secondary})
		if got := s.DerivedAdminPasswords(); err != nil || !slices.Equal(got, derivedPasswords(step.want...)) {
			t.Errorf("%+v: got %v, %v", step, got, err)
		}
	}
}

func TestPodKeepsThePreviousDerivedPassword(t *testing.T) {
	d := Dirs{Admin: t.TempDir(), Run: t.TempDir()}
	for _, want := range [][]string{{"a"}, {"b", "a"}, {"b", "a"}, {"c", "b"}} {
		if err := os.WriteFile(filepath.Join(d.Admin, ClusterSecretKey), []byte(want[0]), 0o600); err != nil {
			t.Fatal(err)
		}
		got := d.AdminPasswords()
		if err := d.SaveAdminPassword(); err != nil || !slices.Equal(got, derivedPasswords(want...)) {
			t.Errorf("got %v, %v; want the passwords of %v", got, err, want)
		}
	}
}
