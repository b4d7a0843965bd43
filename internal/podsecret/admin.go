package podsecret

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/atomicfile"
)

// adminFile has the last derived passwords that a pod has had, one per line, starting with the newest.
const adminFile = "admin-passwords"

// deriveAdminPassword returns the password of [AdminUser] that follows from a cluster secret. Every
// Secret of the nodes has a cluster secret, and applications do not get it.
func deriveAdminPassword(clusterSecret string) string {
	mac := hmac.New(sha256.New, []byte(clusterSecret))
	mac.Write([]byte(AdminKey))
	return hex.EncodeToString(mac.Sum(nil))
}

// DerivedAdminPasswords returns a password of [AdminUser] for each valid cluster secret. A node
// accepts them in addition to the passwords of [AdminKey].
func (s State) DerivedAdminPasswords() (passwords []string) {
	for _, secret := range s.Passwords(ClusterSecretKey) {
		passwords = append(passwords, deriveAdminPassword(secret))
	}
	return passwords
}

// ReadAdmin returns the keys of the nodes' Secret that are mounted for [AdminUser]. Both keys are
// optional, and outside a pod of the chart there are none.
func (d Dirs) ReadAdmin() Data {
	if d.Admin == "" {
		return nil
	}
	data, _ := Read(d.Admin) // Without these keys, the pod authenticates as the default user.
	return data
}

// AdminPasswords returns the passwords that the nodes may accept for [AdminUser], starting with the
// most likely one.
func (d Dirs) AdminPasswords() []string {
	data := d.ReadAdmin()
	if data[AdminKey] == "" {
		return d.derivedAdminPasswords(data)
	}
	return append([]string{data[AdminKey]}, d.derivedAdminPasswords(data)...)
}

// derivedAdminPasswords returns the derived password of data, and then the previous one. The nodes
// may receive an overwritten Secret later than this pod.
func (d Dirs) derivedAdminPasswords(data Data) []string {
	passwords := State{Data: data}.DerivedAdminPasswords()
	passwords = slices.Compact(append(passwords, d.savedAdminPasswords()...))
	return passwords[:min(2, len(passwords))]
}

// savedAdminPasswords returns the passwords that [Dirs.SaveAdminPassword] has recorded, if any.
func (d Dirs) savedAdminPasswords() []string {
	if d.Run == "" {
		return nil
	}
	content, _ := os.ReadFile(filepath.Join(d.Run, adminFile))
	return strings.Fields(string(content))
}

// SaveAdminPassword records the derived password, so that [Dirs.AdminPasswords] still returns it
// after the next change of the cluster secret.
func (d Dirs) SaveAdminPassword() error {
	passwords := d.derivedAdminPasswords(d.ReadAdmin())
	if d.Run == "" || slices.Equal(passwords, d.savedAdminPasswords()) {
		return nil
	}
	path := filepath.Join(d.Run, adminFile)
	return atomicfile.Write(path, path+".tmp", func(w io.Writer) error {
		_, err := io.WriteString(w, strings.Join(passwords, "\n"))
		return err
	})
}
