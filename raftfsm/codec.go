package raftfsm

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// ErrTooNew means that an entry or a snapshot has a feature level that this build does not support.
// The node must stop, because skipping the entry would make its state diverge.
var ErrTooNew = errors.New("written at a newer feature level")

// Encode returns the log entry for a command. It rejects a command that [Decode] would reject.
func Encode(c *raftlogv1.Command) ([]byte, error) {
	if err := checkSupported(c); err != nil {
		return nil, err
	}
	data, err := proto.MarshalOptions{Deterministic: true}.Marshal(c)
	if err != nil {
		return nil, fmt.Errorf("encode command: %w", err)
	}
	return data, nil
}

// Decode parses a log entry. It returns [ErrTooNew] if this build cannot apply the command. After
// any error the node must stop, because skipping an entry would make its state diverge.
func Decode(data []byte) (*raftlogv1.Command, error) {
	c := &raftlogv1.Command{}
	if err := proto.Unmarshal(data, c); err != nil {
		return nil, fmt.Errorf("entry of %d bytes is not a command: %w", len(data), err)
	}
	if err := checkSupported(c); err != nil {
		return nil, err
	}
	return c, nil
}

// checkSupported returns an error if the command has no header, or if this build cannot apply it.
func checkSupported(c *raftlogv1.Command) error {
	switch {
	case c.GetHeader() == nil:
		return errors.New("command without a header")
	case c.GetHeader().GetLevel() > Level:
		return fmt.Errorf("%w: level %d, but this build only supports level %d: upgrade this node", ErrTooNew,
			c.GetHeader().GetLevel(), Level)
	case c.GetSetFeatureLevel().GetLevel() > Level:
		return fmt.Errorf(
			"%w: it raises the feature level to %d, but this build only supports level %d: upgrade this node",
			ErrTooNew,
			c.GetSetFeatureLevel().GetLevel(),
			Level,
		)
	case c.GetOp() == nil:
		return fmt.Errorf("%w: its command is unknown to this build (level %d): upgrade this node", ErrTooNew, Level)
	}
	return nil
}
