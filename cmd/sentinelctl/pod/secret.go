package pod

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/poll"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/session"
	"github.com/raftsentinel/raftsentinel/internal/podsecret"
)

// saveInitialSecret records the passwords with which Redis starts. Kubernetes inserts them into
// $REDIS_CONF from variables, which may be newer than the mounted Secret. The startup probe adds
// any secondary passwords.
func (h *Hooks) saveInitialSecret() error {
	initial := podsecret.State{Data: podsecret.Data{}}
	if h.Dirs.Secret != "" {
		mounted, err := podsecret.Read(h.Dirs.Secret)
		if err != nil {
			return err
		}
		for key := range mounted {
			if user, named := strings.CutPrefix(key, podsecret.UserKeyPrefix); named {
				initial.Data[key] = os.Getenv("PASSWORD_" + user)
			} else if key == podsecret.PasswordKey {
				initial.Data[key] = os.Getenv("PASSWORD")
			}
		}
	}
	return initial.Save(h.Dirs.Run)
}

// Sync is the readiness probe of the pod at addr. It applies any change of the Secret or the certificate
// to Redis, and succeeds if Redis has the Secret's passwords and responds. On shared nodes, it also records the
// volume's position, keeps the group registered, and fails if the pod was left out of a new registration.
func (h *Hooks) Sync(ctx context.Context, addr string) error {
	self, err := session.ParseAddress(addr)
	if err != nil {
		return err
	}
	h.saveServiceAddress(ctx)
	own, err := h.dialUpToDateRedis(ctx, addr)
	if err != nil {
		return err
	}
	defer func() { _ = own.Close() }()
	h.tryRecordPosition(ctx, addr)
	m := h.tryKeepRegistered(ctx, self)
	h.tryAnnouncePassword(ctx)
	if err := own.Ping(ctx).Err(); !isReply(err) || redis.IsAuthError(err) {
		return err
	}
	return h.checkNotLeftOut(ctx, m, self, own)
}

// applySecret gives Redis the passwords of the Secret, if they have changed. Open connections stay
// authenticated.
func (h *Hooks) applySecret(ctx context.Context, own *redis.Client) error {
	if h.Dirs.Secret == "" {
		return nil
	}
	_ = h.Dirs.SaveAdminPassword() // It is only a fallback, so a failure must not make the pod unready.
	applied, err := podsecret.Load(h.Dirs.Run)
	if err != nil {
		return err
	}
	data, err := podsecret.Read(h.Dirs.Secret)
	if err != nil || maps.Equal(data, applied.Data) {
		return err
	}
	next, err := applied.Next(data)
	if err != nil {
		return err
	}
	// Redis 6 and 7.0 refuse a transaction at maxmemory, so each command is safe on its own.
	_, err = own.Pipelined(ctx, func(pipe redis.Pipeliner) error {
		for user, rules := range next.ACLRules() {
			pipe.ACLSetUser(ctx, user, rules...)
		}
		valid := next.Passwords(podsecret.PasswordKey)
		if len(valid) > 0 {
			pipe.ConfigSet(ctx, "masterauth", valid[0])
		}
		if len(valid) == 1 { // Setting requirepass revokes all other passwords.
			pipe.ConfigSet(ctx, "requirepass", valid[0])
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("the Secret has changed, but CONFIG SET or ACL SETUSER failed: %w", err)
	}
	return next.Save(h.Dirs.Run)
}

// WaitForSecret waits until the pod has applied the Secret that is on standard input. It works in
// the pods of both Redis and the nodes. A group on shared nodes also accepts the Secret of those nodes.
func (h *Hooks) WaitForSecret(ctx context.Context) error {
	name, want, err := podsecret.Decode(h.Console.In)
	if err != nil || len(want) == 0 {
		return exit.Usagef("standard input is not a Secret; pipe kubectl get secret NAME -o json into kubectl exec -i")
	}
	if h.Group.File == "" {
		if err := h.waitForNodesPassword(ctx, want, ""); err != nil {
			return err
		}
	} else {
		f, err := h.Group.read()
		if err != nil {
			return err
		}
		if name != "" && name == f.NodesSecret.Name {
			// The group may use the same Secret for Redis.
			if err := h.waitForNodesPassword(ctx, want, f.NodesSecret.Key); err != nil || name != f.Secret {
				return err
			}
		}
	}
	// The chart lists the keys that it mounts. An existing Secret may use other names than the files.
	var mounted []struct{ Key, Path string }
	if err := json.Unmarshal([]byte(os.Getenv("SENTINELD_POD_SECRET_KEYS")), &mounted); err != nil {
		return exit.Usagef("this is not a pod of the Helm chart, version 0.14 or later")
	}
	return poll.Until(ctx, func() error {
		applied, err := podsecret.Load(h.Dirs.Run)
		if err != nil {
			return err
		}
		for _, item := range mounted {
			for _, prefix := range []string{"", podsecret.SecondaryPrefix} {
				if key := prefix + item.Key; applied.Data[prefix+item.Path] != want[key] {
					return poll.NotYet("this pod has not applied the Secret's %s; check the pod's events and log", key)
				}
			}
		}
		// The next step of a rotation may revoke the password that shared nodes still use.
		if err := h.announcePassword(ctx); err != nil {
			return poll.NotYet("the nodes have not received this group's password: %s", exit.Message(err))
		}
		return nil
	})
}

// waitForNodesPassword waits until the pod has the credentials in secret, which is the Secret of the nodes. These are
// the administrator's and, unless key is empty, the password with that key.
func (h *Hooks) waitForNodesPassword(ctx context.Context, secret podsecret.Data, key string) error {
	return poll.Until(ctx, func() (err error) {
		var password string
		if key != "" {
			if password, err = h.Console.ReadValue("@" + h.PasswordFile); err != nil {
				return err
			}
		}
		if password != secret[key] || h.Dirs.Admin != "" && !isAdminUpToDate(h.Dirs.ReadAdmin(), secret) {
			return poll.NotYet("this pod has not received the password of the nodes; check the pod's events")
		}
		return nil
	})
}

// isAdminUpToDate reports whether the mounted keys of the administrator have their values in secret. The cluster secret
// may have any key name there.
func isAdminUpToDate(mounted, secret podsecret.Data) bool {
	clusterSecret := mounted[podsecret.ClusterSecretKey]
	isPrimary := clusterSecret == ""
	for key, value := range secret {
		isPrimary = isPrimary || value == clusterSecret && !strings.HasPrefix(key, podsecret.SecondaryPrefix)
	}
	return isPrimary && mounted[podsecret.AdminKey] == secret[podsecret.AdminKey]
}

// AppliedPasswords returns the passwords that the pod's Redis accepts, or nil if they are unknown.
func (h *Hooks) AppliedPasswords() []string {
	applied, _ := podsecret.Load(h.Dirs.Run)
	return applied.Passwords(podsecret.PasswordKey)
}

// CheckPassword fails if an environment variable differs from the Secret's password. It is the
// liveness probe of a sidecar that reads its password only when it starts.
func (h *Hooks) CheckPassword(variable string) error {
	data, err := podsecret.Read(h.Dirs.Secret)
	if err == nil && data[podsecret.PasswordKey] != os.Getenv(variable) {
		return exit.Checkf("the password has changed; this container must restart to read it")
	}
	return err
}
