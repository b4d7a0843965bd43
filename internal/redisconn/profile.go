package redisconn

import (
	"context"
	"strings"

	"github.com/raftsentinel/raftsentinel/detector"
)

// Profile reads the instance's profile. It needs only INFO: if CONFIG GET or ACL LIST is denied, or
// is not requested, the profile has no values from that command.
func (c *Conn) Profile(ctx context.Context, withSettings, withUsers bool) (*detector.Profile, error) {
	var commands [][]string
	for _, section := range detector.ProfileSections {
		commands = append(commands, []string{"INFO", section})
	}
	if withUsers {
		commands = append(commands, []string{"ACL", "LIST"})
	}
	replies, err := c.exchange(ctx, maxLargeReply, commands...)
	if err != nil {
		return nil, err
	}
	var info strings.Builder
	for _, reply := range replies[:len(detector.ProfileSections)] {
		section, ok := reply.(string)
		if !ok {
			return nil, c.unexpectedReply("info", reply)
		}
		info.WriteString(section + "\r\n")
	}
	var users []string
	lines, _ := replies[len(replies)-1].([]any)
	for _, line := range lines {
		user, _ := line.(string)
		users = append(users, user)
	}
	var settings map[string]string
	if withSettings {
		if settings, _, err = c.configGet(ctx, detector.ProfileSettings...); err != nil {
			return nil, err
		}
	}
	p := detector.ParseProfile(info.String(), settings, users)
	p.Modules = moduleNames(info.String())
	return p, nil
}
