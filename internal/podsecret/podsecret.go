// Package podsecret tracks which passwords a pod of the Helm chart accepts while the chart's
// Kubernetes Secret changes.
//
// Each key of the Secret can have a secondary key, whose value is accepted too. A running pod
// revokes a password only when the password leaves a secondary key. If the Secret is overwritten by
// accident, running applications therefore keep their access.
package podsecret

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/atomicfile"
)

const (
	// PasswordKey is the key of the default user's password.
	PasswordKey = "password"
	// UserKeyPrefix precedes the name of any other user, in the key of that user's password.
	UserKeyPrefix = "password-"
	// ClusterSecretKey is the key of the secret with which nodes authenticate each other.
	ClusterSecretKey = "cluster-secret"
	// AdminUser is the administrator of the nodes.
	AdminUser = "sentineld-admin"
	// AdminKey is the optional key of that user's password. The user also has a password that is derived from the
	// cluster secret.
	AdminKey = AdminUser + "-password"
	// SecondaryPrefix turns a key into its secondary key.
	SecondaryPrefix = "secondary-"
)

// Data holds the values of a Secret by key.
type Data map[string]string

// Read reads the Secret that is mounted at dir. It omits empty values and trailing line breaks.
func Read(dir string) (Data, error) {
	// The kubelet updates all keys at once by replacing this link. Resolving the link first keeps
	// the values of two versions from being mixed.
	if version, err := filepath.EvalSymlinks(filepath.Join(dir, "..data")); err == nil {
		dir = version
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("read the Secret: %w", err)
	}
	raw := map[string][]byte{}
	for _, e := range entries {
		if raw[e.Name()], err = os.ReadFile(filepath.Join(dir, e.Name())); err != nil {
			return nil, fmt.Errorf("read the Secret: %w", err)
		}
	}
	return normalize(raw), nil
}

// Decode reads a Secret in the format of "kubectl get secret -o json", like [Read], and also returns its name.
func Decode(r io.Reader) (name string, data Data, err error) {
	var secret struct {
		Metadata struct{ Name string }
		Data     map[string][]byte
	}
	err = json.NewDecoder(r).Decode(&secret)
	return secret.Metadata.Name, normalize(secret.Data), err
}

func normalize(raw map[string][]byte) Data {
	data := Data{}
	for key, content := range raw {
		if value := strings.TrimRight(string(content), "\r\n"); value != "" {
			data[key] = value
		}
	}
	return data
}

// State is the version of the Secret that a pod has applied.
type State struct {
	Data Data
	// Overwritten lists, by key, the passwords that were replaced without becoming the secondary
	// password. They stay valid until the pod restarts.
	Overwritten map[string][]string
}

// Next returns the state after the Secret has changed to data. It fails if a password has become
// empty, which would open the server to everyone or lock everyone out.
func (s State) Next(data Data) (State, error) {
	next := State{Data: data, Overwritten: map[string][]string{}}
	keys := s.passwordKeys()
	if s.Data[PasswordKey] != "" && s.Data[ClusterSecretKey] != "" {
		keys = append(keys, ClusterSecretKey) // A password of the administrator is derived from it.
	}
	for _, key := range keys {
		if data[key] == "" && key == AdminKey {
			continue // A rollback may remove this key.
		}
		if data[key] == "" {
			return s, fmt.Errorf("the Secret's %s is empty, so the previous passwords stay valid; restore the key", key)
		}
		for _, old := range append(slices.Clone(s.Overwritten[key]), s.Data[key]) {
			if old != data[key] && old != data[SecondaryPrefix+key] {
				next.Overwritten[key] = append(next.Overwritten[key], old)
			}
		}
	}
	return next, nil
}

// passwordKeys returns the keys of the primary passwords, in order.
func (s State) passwordKeys() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.Data)), func(key string) bool {
		return key != PasswordKey && key != AdminKey && !strings.HasPrefix(key, UserKeyPrefix)
	})
}

// Passwords returns the valid passwords of a key, starting with the primary one.
func (s State) Passwords(key string) []string {
	all := append([]string{s.Data[key], s.Data[SecondaryPrefix+key]}, s.Overwritten[key]...)
	return slices.DeleteFunc(all, func(password string) bool { return password == "" })
}

// ACLRules returns, by user name, the ACL rules that leave the user with exactly the valid
// passwords.
func (s State) ACLRules() map[string][]string {
	byUser := map[string][]string{}
	for _, key := range s.passwordKeys() {
		rules := []string{"resetpass"}
		for _, password := range s.Passwords(key) {
			rules = append(rules, ">"+password)
		}
		user, named := strings.CutPrefix(key, UserKeyPrefix)
		switch {
		case key == AdminKey:
			user = AdminUser
		case !named:
			user = "default"
		}
		byUser[user] = rules
	}
	return byUser
}

// stateFile is the name of the saved state. Its directory must be in memory and private to the pod.
const stateFile = "secret.json"

// Save records in dir that the pod has applied s.
func (s State) Save(dir string) error {
	path := filepath.Join(dir, stateFile)
	return atomicfile.Write(path, path+".tmp", func(w io.Writer) error { return json.NewEncoder(w).Encode(s) })
}

// Load returns the state that was last saved in dir.
func Load(dir string) (State, error) {
	var s State
	content, err := os.ReadFile(filepath.Join(dir, stateFile))
	if err == nil {
		err = json.Unmarshal(content, &s)
	}
	return s, err
}

// Dirs are the directories that the chart provides in every pod. They are empty elsewhere.
type Dirs struct {
	// Secret is the mount point of the Secret, and Run is a writable directory in memory.
	Secret, Run string
	// Admin is the mount point of [AdminKey] and [ClusterSecretKey] from the Secret of the nodes.
	Admin string
}

// DirsFromEnvironment returns the directories that the chart names in the pod's environment.
func DirsFromEnvironment() Dirs {
	return Dirs{
		Secret: os.Getenv("SENTINELD_POD_SECRET_DIR"), Run: os.Getenv("SENTINELD_POD_RUN_DIR"),
		Admin: os.Getenv("SENTINELD_POD_ADMIN_DIR"),
	}
}
