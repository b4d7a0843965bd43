package doctor

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// passwordRule returns the rule that ACL LIST shows for a password: "#" and its SHA-256 hash, or
// "nopass" if the password is empty.
func passwordRule(pass raftfsm.Secret) string {
	if pass.IsZero() {
		return "nopass"
	}
	return redisacl.HashRule(pass.Reveal())
}

// describePasswords returns the texts for the actual and the expected value of a password that
// differs. has and wants are true if the respective password is set.
func describePasswords(has, wants bool) (string, string) {
	word := map[bool]string{true: "a password", false: "no password"}
	if has && wants {
		return "a different password", "the expected password"
	}
	return word[has], word[wants]
}

// copyPassword adds a step that copies a password between instances without showing it. The step
// reads the setting source on the instance from, and writes the setting name on the instance to.
func (c *comparer) copyPassword(from Instance, source string, to Instance, name, risk string) {
	config := c.commandName("CONFIG")
	c.addPipedStep(c.cliCommand(from, "--csv", config, "GET", source), to, risk, `"`+source+`",`,
		config+" SET "+name+" ")
}

// masterMayAccept reports whether the master might accept a replica's masteruser and masterauth. If
// the master's ACL users are known, it is the same as masterAccepts. Otherwise it is false only if
// masterauth is unset, or if there is no masteruser and masterauth differs from a known
// requirepass.
func (c *comparer) masterMayAccept(in Instance) bool {
	if c.master.Setup.Users != nil {
		return c.masterAccepts(in.Masteruser, in.Masterauth)
	}
	required := c.master.Requirepass
	return !in.Masterauth.IsZero() && (in.Masteruser != "" || required.IsZero() || in.Masterauth == required)
}

// masterAccepts reports whether the master is known to accept credentials for replication. It is
// always false for an empty password. A link that is up proves nothing, because it may be older
// than a password change. Neither does requirepass alone, because ACL SETUSER does not update it.
func (c *comparer) masterAccepts(user string, pass raftfsm.Secret) bool {
	user = cmp.Or(user, "default")
	if pass.IsZero() {
		return false
	}
	if c.master.Setup.Users == nil { // only the credentials that the node has just used are proven
		o := c.group.Master.Options
		return user == "default" && cmp.Or(o.AuthUser, "default") == user &&
			pass == o.AuthPass && pass == c.master.Requirepass
	}
	rules := c.master.Setup.Users.Rules(user)
	return !rules.IsOpen() && rules.AllowsReplication(redisacl.NewLogin(user, pass.Reveal()))
}

// compareReplicationCredentials compares masterauth and masteruser of every instance with the
// credentials of a connected replica, or with the master's requirepass if there is no such replica.
// It suggests commands only if the master is known to accept those credentials. The master's own
// masterauth is not used as the reference, because it is unused and often missing.
func (c *comparer) compareReplicationCredentials(all []Instance) {
	from, source, user, pass := c.master, "requirepass", "", c.master.Requirepass
	if i := slices.IndexFunc(all, func(in Instance) bool {
		return in.Role == raftfsm.RoleReplica && !in.LinkDown && c.masterMayAccept(in)
	}); i >= 0 {
		from, source, user, pass = all[i], "masterauth", all[i].Masteruser, all[i].Masterauth
	}
	if _, known := from.Settings[source]; !known {
		return
	}
	for _, in := range all {
		if _, known := in.Settings["masterauth"]; !known || in.Masterauth == pass && in.Masteruser == user {
			continue
		}
		has, wants := describePasswords(!in.Masterauth.IsZero(), !pass.IsZero())
		if in.Masterauth != pass {
			c.addDifference(in, "masterauth", has, wants)
		}
		if in.Masteruser != user {
			c.addDifference(in, "masteruser", in.Masteruser, user)
		}
		if !c.masterAccepts(user, pass) {
			why := "no replica has credentials that the master is known to accept"
			if c.master.Setup.Users == nil {
				why = "sentineld's user needs +acl|list to check which credentials the master accepts"
			}
			c.addNote("no command is suggested for masterauth of %s, because %s. "+
				"The password that diff expects may be outdated: test it with AUTH on the master before you copy it",
				in.Addr, why)
			continue
		}
		if in.Masterauth != pass {
			c.copyPassword(from, source, in, "masterauth", "")
		}
		if in.Masteruser != user {
			c.addStep(in, "", "CONFIG", "SET", "masteruser", user)
		}
	}
}

var plainName = regexp.MustCompile(`^[\w.:@-]+$`)

const riskLockout = "clients of this user then need the same password, and get the same ACL permissions, as on the master"

// compareUsers compares the requirepass and the ACL users of a replica with the master's, and adds
// the steps that fix the differences.
func (c *comparer) compareUsers(in Instance) {
	own, masters := in.Setup.Users, c.master.Setup.Users
	same, both := in.release().Series() == c.master.release().Series(), own != nil && masters != nil
	passwords := func(user redisacl.Rules) string { p, _ := user.Normalize(false); return p }
	_, known := in.Settings["requirepass"]
	_, knownToo := c.master.Settings["requirepass"]
	// If the ACL users are known, a different requirepass matters only if the master's requirepass
	// is the sole password of the default user on the master, but not on this instance.
	pass := c.master.Requirepass
	requirepassDiffers := known && knownToo && in.Requirepass != pass
	required := requirepassDiffers &&
		(!both || passwords(masters.Rules(redisacl.DefaultUser)) == passwordRule(pass) &&
			passwords(own.Rules(redisacl.DefaultUser)) != passwordRule(pass))
	if required {
		has, wants := describePasswords(!in.Requirepass.IsZero(), !pass.IsZero())
		c.addDifference(in, "requirepass", has, wants)
		risk := map[bool]string{
			true:  "anyone can then connect without a password",
			false: "clients, and the remaining commands, then need the master's password",
		}[pass.IsZero()]
		c.changedUsersOn = append(c.changedUsersOn, in.Addr)
		c.copyPassword(c.master, "requirepass", in, "requirepass", risk)
	}
	if !both {
		return
	}
	if !same {
		c.addNote(
			"only the passwords and key patterns of the ACL users of %s are compared, because its version formats channel and command rules differently",
			in.Addr,
		)
	}
	for user := range redisacl.Pairs(own, masters) {
		name, shown := user.Name, raftfsm.QuoteUserName(user.Name)
		hasPass, has := user.Old.Normalize(same)
		wantsPass, wants := user.New.Normalize(same)
		risk := riskLockout
		switch {
		case has == "" || wants == "":
			c.addDifference(in, "user "+name, map[bool]string{true: "present"}[has != ""],
				map[bool]string{true: "present"}[wants != ""])
		case has != wants:
			c.addDifference(in, "user "+name, has, wants)
		case hasPass != wantsPass && (name != "default" || !required):
			has, wants := describePasswords(hasPass != "nopass", wantsPass != "nopass")
			c.addDifference(in, "user "+name, has, wants)
		default:
			continue
		}
		switch {
		case wantsPass == "nopass":
			risk = "anyone can then connect as " + shown + " without a password, as on the master"
		case !same:
			risk = riskLockout + "; this Redis version may reject the rules or interpret them differently"
		case has == "":
			risk = ""
		}
		c.changedUsersOn = append(c.changedUsersOn, in.Addr)
		switch {
		case wants == "":
			c.addStep(in, "this deletes user "+shown+" and its password, and disconnects its clients", "ACL",
				"DELUSER", name)
		case !plainName.MatchString(name) || strings.ContainsAny(string(user.New), `"'`):
			c.addNote("no command is suggested for user %s of %s, because redis-cli would misread its name or rules",
				shown, in.Addr)
		default:
			c.addPipedStep(c.cliCommand(c.master, "--raw", c.commandName("ACL"), "LIST"), in, risk, "user "+name+" ",
				c.commandName("ACL")+" SETUSER "+name+" reset ")
		}
	}
}
