package detector

import (
	"strconv"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Profile is one reading of the settings and the load that determine how well an instance can serve
// clients as a master. It is read before a planned change of master, and by a full health check. A
// number that could not be read is 0.
type Profile struct {
	// At is when the reading finished. If it failed, Err is the reason and no other field is set.
	At  time.Time
	Err string
	// RunID identifies the process that was read.
	RunID string

	// UsedMemory is the part of the memory use that counts toward MaxMemory.
	MaxMemory, UsedMemory int64
	EvictionPolicy        string
	Clients, MaxClients   int64
	// OnlineReplicas counts the replicas that receive the instance's replication stream.
	OnlineReplicas int
	// MinReplicas is min-replicas-to-write, or 0 if min-replicas-max-lag disables that setting.
	MinReplicas int
	// Databases is the number of configured databases. LastDatabase is the highest one with keys.
	Databases, LastDatabase int
	// SaveStopsWrites is set if the last RDB save failed and the instance, as a master, rejects writes
	// for that reason. AOFStopsWrites is the same for the last write to the AOF.
	SaveStopsWrites, AOFStopsWrites bool
	Modules                         []string
	// Password is requirepass. PasswordKnown is false if CONFIG GET is denied.
	Password      raftfsm.Secret
	PasswordKnown bool
	// Users is nil if ACL LIST is denied.
	Users redisacl.Users
}

// ProfileSections are the sections of INFO that [ParseProfile] needs.
var ProfileSections = []string{"server", "memory", "clients", "persistence", "replication", "keyspace", "modules"}

// ProfileSettings are the settings that [ParseProfile] needs from CONFIG GET.
var ProfileSettings = []string{
	"maxclients", "min-replicas-to-write", "min-replicas-max-lag", "databases", "save", "stop-writes-on-bgsave-error",
	"requirepass",
}

// ParseProfile builds a profile from an INFO text, the replies to CONFIG GET, and the ACL users.
// The last two are nil if the command is denied. It does not set At and Modules.
func ParseProfile(info string, settings map[string]string, users redisacl.Users) *Profile {
	p, fields := &Profile{Users: users}, map[string]string{}
	for name, value := range InfoFields(info) {
		fields[name] = value
		if n, err := strconv.Atoi(strings.TrimPrefix(name, "db")); err == nil {
			p.LastDatabase = max(p.LastDatabase, n)
		}
		if strings.HasPrefix(name, "slave") && strings.Contains(value, ",state=online") {
			p.OnlineReplicas++
		}
	}
	number := func(value string) int64 { return parseNumber([]byte(value), 0) }
	p.RunID = printableValue([]byte(fields["run_id"]))
	p.MaxMemory, p.EvictionPolicy = number(fields["maxmemory"]), printableValue([]byte(fields["maxmemory_policy"]))
	p.UsedMemory = number(fields["used_memory"]) - number(fields["mem_not_counted_for_evict"])
	p.Clients = number(fields["connected_clients"])
	p.MaxClients = max(number(fields["maxclients"]), number(settings["maxclients"])) // Redis 6.0 has no such field.
	p.Databases = int(number(settings["databases"]))
	if settings["min-replicas-max-lag"] != "0" {
		p.MinReplicas = int(number(settings["min-replicas-to-write"]))
	}
	// Without CONFIG GET, assume Redis's defaults, with which a failed save stops writes.
	save, saveKnown := settings["save"]
	p.SaveStopsWrites = fields["rdb_last_bgsave_status"] == "err" && (save != "" || !saveKnown) &&
		settings["stop-writes-on-bgsave-error"] != "no"
	p.AOFStopsWrites = fields["aof_enabled"] == "1" && fields["aof_last_write_status"] == "err"
	password, known := settings["requirepass"]
	p.Password, p.PasswordKnown = raftfsm.NewSecret(password), known
	return p
}
