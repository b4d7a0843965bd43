package resp

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/raftsentinel/raftsentinel/config/options"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Local holds the settings that SENTINEL CONFIG SET changes only on this node, until it restarts.
type Local interface {
	// Announce returns the configured address. An empty ip or a port of 0 means that the node
	// determines the value automatically.
	Announce() (ip string, port int)
	// SetAnnounce changes the address of the Sentinel port that this node announces to clients and
	// nodes. A nil argument keeps the current value.
	SetAnnounce(ctx context.Context, ip *string, port *int) error
	// LogLevel returns the log level by its Redis name.
	LogLevel() string
	SetLogLevel(level string) error
}

// The parameters of SENTINEL CONFIG.
const (
	paramResolve       = "resolve-hostnames"
	paramAnnounceNames = "announce-hostnames"
	paramAnnounceIP    = "announce-ip"
	paramAnnouncePort  = "announce-port"
	paramUser          = "sentinel-user"
	paramPass          = "sentinel-pass"
	paramLogLevel      = "loglevel"
	// Redis Sentinel does not have the following parameters.
	paramBrake      = "failover-brake"
	paramRemoveDead = "remove-dead-nodes-after"
)

// parameters lists the parameters in Redis Sentinel's order. Those that only sentineld has are
// returned only if they are requested by their exact name.
var parameters = []string{
	paramResolve, paramAnnounceNames, paramAnnounceIP, paramAnnouncePort, paramUser, paramPass, paramLogLevel,
	paramBrake, paramRemoveDead,
}

// clusterParameters lists the parameters that apply to the whole cluster.
var clusterParameters = []string{paramResolve, paramAnnounceNames, paramBrake, paramRemoveDead}

// config handles SENTINEL CONFIG GET and SET.
func (s *Server) config(ctx context.Context, _ *conn, args []string) reply {
	switch verb := strings.ToLower(args[0]); {
	case verb == "get":
		return s.configGet(ctx, args[1:])
	case verb == "set" && len(args) > 2:
		return s.configSet(ctx, args[1:])
	}
	return errorReply(
		"ERR Only SENTINEL CONFIG GET <param> [<param> <param> ...] / SET <param> <value> [<param> <value> ...] are supported.",
	)
}

// configGet returns the parameters that match any of the patterns, with the values known to this
// node. Each appears once, in the order of the patterns. Parameters that only sentineld has match
// only their exact name.
func (s *Server) configGet(ctx context.Context, patterns []string) reply {
	var names []string
	for _, pattern := range patterns {
		for _, name := range parameters {
			pattern := strings.ToLower(pattern)
			listed := raftfsm.Glob(pattern, name) && (name != paramBrake && name != paramRemoveDead || pattern == name)
			if listed && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	var settings map[string]string
	if slices.ContainsFunc(names, func(name string) bool { return slices.Contains(clusterParameters, name) }) {
		ctx, cancel := s.withChangeTimeout(ctx)
		defer cancel()
		resp, err := s.admin.GetSettings(ctx,
			&sentinelv1.GetSettingsRequest{Consistency: sentinelv1.Consistency_CONSISTENCY_LOCAL})
		if err != nil {
			return apiErrorReply(err)
		}
		settings = options.SettingValues(resp.GetSettings())
	}
	ip, announced := s.o.Local.Announce()
	var out fields
	for _, name := range names {
		switch name {
		case paramResolve, paramAnnounceNames, paramBrake, paramRemoveDead:
			out.add(name, settings[name])
		case paramAnnounceIP:
			out.add(name, ip)
		case paramAnnouncePort:
			out.addInt(name, int64(announced))
		case paramLogLevel:
			out.add(name, s.o.Local.LogLevel())
		default: // Nodes do not use a user name and password with each other.
			out.add(name, "")
		}
	}
	return out
}

// configSet validates all parameters before it changes any. It changes the cluster-wide parameters
// first, because that step fails without a majority. If a later step fails, the earlier changes
// stay, and the error reply lists them.
func (s *Server) configSet(ctx context.Context, args []string) reply {
	if errReply := rejectControlChars("CONFIG SET", 3, args); errReply != nil {
		return errReply
	}
	values, errReply := parseParameters(args)
	if errReply != nil {
		return errReply
	}
	ctx, cancel := s.withChangeTimeout(ctx)
	defer cancel()
	var done []string
	for _, step := range []struct {
		names []string
		do    func(context.Context, map[string]string) error
	}{
		{slices.Clone(clusterParameters), s.setSettings},
		{[]string{paramAnnounceIP, paramAnnouncePort}, s.setAnnounce},
		{[]string{paramLogLevel}, func(_ context.Context, v map[string]string) error {
			return s.o.Local.SetLogLevel(v[paramLogLevel])
		}},
	} {
		due := slices.DeleteFunc(step.names, func(name string) bool { _, set := values[name]; return !set })
		if len(due) == 0 {
			continue
		}
		if err := step.do(ctx, values); err != nil {
			return withAppliedParameters(apiErrorReply(err), done)
		}
		done = append(done, due...)
	}
	return simple("OK")
}

// withAppliedParameters extends an error reply with the parameters that were set before the error.
func withAppliedParameters(r reply, done []string) reply {
	if f, failed := r.(errorReply); failed && len(done) > 0 {
		return f + errorReply("; "+strings.Join(done, " and ")+" had already been set")
	}
	return r
}

func (s *Server) setSettings(ctx context.Context, values map[string]string) error {
	_, err := s.admin.UpdateSettings(ctx, &sentinelv1.UpdateSettingsRequest{Settings: options.Settings(values)})
	return err
}

// setAnnounce applies announce-ip and announce-port. If one is missing from values, it keeps its
// current value.
func (s *Server) setAnnounce(ctx context.Context, values map[string]string) error {
	var ip *string
	var announced *int
	if v, set := values[paramAnnounceIP]; set {
		ip = &v
	}
	if v, set := values[paramAnnouncePort]; set {
		n, _ := strconv.Atoi(v) // parseParameter has validated v.
		announced = &n
	}
	return s.o.Local.SetAnnounce(ctx, ip, announced)
}

// parseParameters parses name and value pairs. It checks in Redis's order that each name is known,
// is not repeated, has a value, and that the value is valid.
func parseParameters(args []string) (map[string]string, reply) {
	values := map[string]string{}
	for ; len(args) > 0; args = args[2:] {
		name := strings.ToLower(args[0])
		_, twice := values[name]
		switch {
		case !slices.Contains(parameters, name):
			return nil,
				errorReply(fmt.Sprintf("ERR Invalid argument '%s' to SENTINEL CONFIG SET", truncateArg(args[0])))
		case twice:
			return nil, errorReply(fmt.Sprintf("ERR Duplicate argument '%s' to SENTINEL CONFIG SET", args[0]))
		case len(args) == 1:
			return nil, errorReply(fmt.Sprintf("ERR Missing argument '%s' value", args[0]))
		}
		value, errReply := parseParameter(name, args[0], args[1])
		if errReply != nil {
			return nil, errReply
		}
		values[name] = value
	}
	return values, nil
}

// logLevels lists the valid values of loglevel.
var logLevels = []string{"debug", "verbose", "notice", "warning", "nothing"}

// parseParameter validates a value and returns its normal form, or an error reply. sentinel-user
// and sentinel-pass accept only the empty string. name must be in lower case, and asked is the name
// as the client spelled it.
func parseParameter(name, asked, value string) (string, reply) {
	good := false
	switch name {
	case paramResolve, paramAnnounceNames, paramBrake, paramRemoveDead:
		var normal string
		if normal, good = raftfsm.SettingValue(name, value); good {
			value = normal
		}
	case paramAnnouncePort:
		n, err := strconv.ParseInt(value, 10, 64)
		good = err == nil && n >= 0 && n <= 65535
	case paramAnnounceIP: // An empty value selects the automatically detected address.
		_, err := raftfsm.NewAddr(value, 1)
		good = value == "" || err == nil && raftfsm.CheckHost(value) == nil
	case paramLogLevel:
		value = strings.ToLower(value)
		good = slices.Contains(logLevels, value)
	case paramUser, paramPass:
		if value != "" {
			return "", errorReply("ERR " + name +
				" does not apply to sentineld: nodes authenticate each other with cluster-secret-file")
		}
		good = true
	}
	if !good {
		return "",
			errorReply(fmt.Sprintf("ERR Invalid value '%s' to SENTINEL CONFIG SET '%s'", truncateArg(value), asked))
	}
	return value, nil
}
