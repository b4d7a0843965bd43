package redisconn

import (
	"regexp"
	"strings"
)

// quotedCommand matches the places at which Redis repeats the name of a command in an error reply.
// The second group is the name.
var quotedCommand = regexp.MustCompile("(['`]|Try )([^\\s'`|]+)")

// standardName returns the standard name of a command that the instance knows under name.
func standardName(rename map[string]string, name string) string {
	for command, renamed := range rename {
		if strings.EqualFold(renamed, name) {
			return strings.ToUpper(command)
		}
	}
	return name
}

// newReplyError returns the error for a reply, with the standard names of the renamed commands. The
// new names are secret, and the text ends up in findings, events and logs.
func newReplyError(rename map[string]string, text string) ReplyError {
	if len(rename) == 0 {
		return ReplyError{Text: text}
	}
	// An unknown command is repeated with its arguments, which may be a password or other names.
	text, _, _ = strings.Cut(text, ", with args")
	return ReplyError{Text: quotedCommand.ReplaceAllStringFunc(text, func(match string) string {
		parts := quotedCommand.FindStringSubmatch(match)
		return parts[1] + standardName(rename, parts[2])
	})}
}
