package resp

import (
	"context"
	"slices"
	"strconv"
	"strings"
)

// tracking holds the options of CLIENT TRACKING. There are no keys, so no invalidation is ever
// sent. The options are stored only for libraries that read them back.
type tracking struct {
	on, bcast, optIn, optOut, noLoop bool
	caching                          string // The flag that CLIENT CACHING set, or "".
	redirect                         int64
	prefixes                         []string
}

// maxPrefixes limits the prefixes that are stored for one connection.
const maxPrefixes = 16

// clientTracking handles CLIENT TRACKING. It validates and stores the options, but no invalidation
// is ever sent. If tracking is already on, new prefixes are added to the existing ones.
func (s *Server) clientTracking(_ context.Context, c *conn, args []string) reply {
	next, errReply := s.parseTrackingOptions(args[1:])
	if errReply != nil {
		return errReply
	}
	now := c.tracking
	switch {
	case strings.EqualFold(args[0], "off"):
		next = tracking{}
	case !strings.EqualFold(args[0], "on"):
		return errSyntax
	case !next.bcast && len(next.prefixes) > 0:
		return errorReply("ERR PREFIX option requires BCAST mode to be enabled")
	case now.on && now.bcast != next.bcast:
		return errorReply(
			"ERR You can't switch BCAST mode on/off before disabling tracking for this client, and then re-enabling it with a different mode.",
		)
	case next.bcast && (next.optIn || next.optOut):
		return errorReply("ERR OPTIN and OPTOUT are not compatible with BCAST")
	case next.optIn && next.optOut:
		return errorReply("ERR You can't specify both OPTIN mode and OPTOUT mode")
	case now.optIn && next.optOut, now.optOut && next.optIn:
		return errorReply(
			"ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then re-enabling it with a different mode.",
		)
	default:
		if errReply := checkPrefixOverlap(now.prefixes, next.prefixes); errReply != nil {
			return errReply
		}
		if len(now.prefixes)+len(next.prefixes) > maxPrefixes {
			return errorReply("ERR too many prefixes on one connection")
		}
		next.on = true
		next.prefixes = append(slices.Clip(now.prefixes), next.prefixes...)
		if next.bcast && len(next.prefixes) == 0 {
			next.prefixes = []string{""}
		}
	}
	c.tracking = next
	c.updateInfo(func(t *clientInfo) { t.tracking = next.on })
	return simple("OK")
}

// parseTrackingOptions parses the arguments that follow CLIENT TRACKING ON or OFF. It checks that a
// REDIRECT target exists, but not that the options are compatible.
func (s *Server) parseTrackingOptions(args []string) (t tracking, errReply reply) {
	for len(args) > 0 {
		used := 1
		switch word := strings.ToLower(args[0]); {
		case word == "redirect" && len(args) > 1:
			used = 2
			id, err := strconv.ParseInt(args[1], 10, 64)
			switch {
			case t.redirect != 0:
				return t, errorReply("ERR A client can only redirect to a single other client")
			case err != nil:
				return t, errNotInteger
			case !slices.ContainsFunc(s.clients(), func(c *conn) bool { return c.id == id }):
				return t, errorReply("ERR The client ID you want redirect to does not exist")
			}
			t.redirect = id
		case word == "prefix" && len(args) > 1:
			used = 2
			if len(args[1]) > maxClientTextLen {
				return t, errorReply("ERR the prefix is too long")
			}
			t.prefixes = append(t.prefixes, args[1])
		case word == "bcast":
			t.bcast = true
		case word == "optin":
			t.optIn = true
		case word == "optout":
			t.optOut = true
		case word == "noloop":
			t.noLoop = true
		default:
			return t, errSyntax
		}
		args = args[used:]
	}
	return t, nil
}

// checkPrefixOverlap returns an error reply if an added prefix starts with another added or old
// prefix, or the reverse.
func checkPrefixOverlap(old, added []string) reply {
	for i, p := range added {
		for j, other := range slices.Concat(added[i+1:], old) {
			if !strings.HasPrefix(p, other) && !strings.HasPrefix(other, p) {
				continue
			}
			kind := choose(j < len(added[i+1:]), "another provided", "an existing")
			return errorReply("ERR Prefix '" + p + "' overlaps with " + kind + " prefix '" + other +
				"'. Prefixes for a single client must not overlap.")
		}
	}
	return nil
}

// clientCaching handles CLIENT CACHING. It only sets a flag that CLIENT TRACKINGINFO shows.
func (s *Server) clientCaching(_ context.Context, c *conn, args []string) reply {
	switch word := strings.ToLower(args[0]); {
	case !c.tracking.on:
		return errorReply(
			"ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled",
		)
	case word == "yes" && !c.tracking.optIn:
		return errorReply("ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.")
	case word == "no" && !c.tracking.optOut:
		return errorReply("ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.")
	case word != "yes" && word != "no":
		return errSyntax
	default:
		c.tracking.caching = "caching-" + word
	}
	return simple("OK")
}

func (s *Server) clientGetRedir(_ context.Context, c *conn, _ []string) reply {
	return c.tracking.redirectID()
}

// redirectID returns the ID of the client that invalidations would go to. It is -1 if tracking is
// off, and 0 without REDIRECT.
func (t tracking) redirectID() integer {
	if !t.on {
		return -1
	}
	return integer(t.redirect)
}

// clientTrackingInfo handles CLIENT TRACKINGINFO. It returns the connection's stored tracking
// options, although no invalidation is ever sent.
func (s *Server) clientTrackingInfo(_ context.Context, c *conn, _ []string) reply {
	t := c.tracking
	flags := set{bulk(choose(t.on, "on", "off"))}
	for _, f := range []struct {
		on   bool
		name string
	}{
		{t.bcast, "bcast"},
		{t.optIn, "optin"},
		{t.optOut, "optout"},
		{t.caching != "", t.caching},
		{t.noLoop, "noloop"},
	} {
		if f.on {
			flags = append(flags, bulk(f.name))
		}
	}
	prefixes := array{}
	for _, p := range t.prefixes {
		prefixes = append(prefixes, bulk(p))
	}
	return mapping{bulk("flags"), flags, bulk("redirect"), t.redirectID(), bulk("prefixes"), prefixes}
}
