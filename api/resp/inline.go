package resp

import "github.com/raftsentinel/raftsentinel/internal/redisargs"

// errQuotes is Redis's error for an inline command whose quotes do not match.
const errQuotes = protocolError("unbalanced quotes in request")

// splitInline splits an inline command into its arguments. Its only error is errQuotes.
func splitInline(line string) ([]string, error) {
	args, err := redisargs.SplitInline(line)
	if err != nil {
		return nil, errQuotes
	}
	return args, nil
}
