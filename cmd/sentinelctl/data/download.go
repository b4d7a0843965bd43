package data

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/rdbfile"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/redislogin"
	"github.com/raftsentinel/raftsentinel/config/options"
)

// download writes an RDB file with the data of source to out, and verifies it. It returns the
// manifest without the fields that describe the cluster and the file's name.
func (b *Backup) download(ctx context.Context, source instance, out io.Writer) (Manifest, error) {
	before, err := source.info(ctx) // This prompts for the password if necessary.
	if err != nil {
		return Manifest{}, err
	}
	conn, options, err := dialRaw(ctx, b.Redis, source)
	if err != nil {
		return Manifest{}, err
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()

	w := newWire(conn)
	replID, offset, err := requestRDB(w, source, options, before)
	if err != nil {
		return Manifest{}, cmp.Or(ctx.Err(), describeRequestError(source, err))
	}
	// The server has just forked, so the file has about as many keys as it has now.
	m := Manifest{Time: time.Now().UTC().Truncate(time.Millisecond), ReplID: replID, Offset: offset}
	now, err := source.info(ctx)
	if err != nil {
		return Manifest{}, err
	}
	verifier := rdbfile.NewVerifier()
	if err := receiveRDB(w, io.MultiWriter(out, verifier), b.Console); err != nil {
		return Manifest{}, cmp.Or(ctx.Err(), exit.Failedf("the download from %s failed: %w", source, err))
	}
	summary, err := verifier.Finish()
	if err != nil {
		return Manifest{}, exit.Failedf("the download from %s cannot be used: %w", source, err)
	}
	if !summary.HasChecksum {
		b.Console.Noticef("warning: %s has rdbchecksum set to no, so the download has no checksum to verify", source)
	}
	m.Source, m.Server, m.Modules = source.String(), now.release().String(), now.modules
	m.Keys, m.Databases = now.keys, now.databases
	m.Format, m.Size, m.SHA256 = summary.Format, summary.Size, summary.SHA256
	return m, nil
}

// dialRaw opens a connection to an instance without sending anything. It also returns the options
// with the operator's credentials.
func dialRaw(ctx context.Context, dialer *redislogin.Dialer, in instance) (net.Conn, redis.Options, error) {
	o, err := dialer.Options(in.group, in.at)
	if err != nil {
		return nil, o, err
	}
	plain := &net.Dialer{Timeout: o.DialTimeout}
	dial := plain.DialContext
	if o.TLSConfig != nil {
		dial = (&tls.Dialer{NetDialer: plain, Config: o.TLSConfig}).DialContext
	}
	conn, err := dial(ctx, "tcp", o.Addr)
	if err != nil {
		return nil, o, exit.Failedf("%w", err)
	}
	return conn, o, nil
}

// renamed returns the name under which the instance accepts a command.
func (in instance) renamed(command string) string {
	return cmp.Or(in.group.GetOptions().GetRenameCommand()[strings.ToLower(command)], command)
}

// authenticate begins a download. It fails if the name of one of the download's commands is hidden.
func authenticate(w wire, in instance, o redis.Options) (err error) {
	for _, command := range []string{"AUTH", "REPLCONF", "PSYNC"} {
		if _, err := options.CommandName(in.group.GetOptions().GetRenameCommand(), command); err != nil {
			return err
		}
	}
	if o.Password != "" {
		_, err = w.call(in.renamed("AUTH"), cmp.Or(o.Username, "default"), o.Password)
	}
	return err
}

// requestRDB authenticates, asks for a full resync, and waits until the server begins it. It
// announces no listening port, so the cluster does not discover the connection as a replica.
func requestRDB(w wire, source instance, o redis.Options, server info) (replID string, offset int64, err error) {
	if err := authenticate(w, source, o); err != nil {
		return "", 0, err
	}
	// With eof, the server need not overwrite its own RDB file. With rdb-only, the connection does
	// not count as a replica. Valkey 9 needs a version that supports its newest format.
	settings := [][]string{{"capa", "eof"}, {"rdb-only", "1"}}
	if version := server.release().Valkey; version != "" {
		settings = append(settings, []string{"version", version})
	}
	for _, option := range settings {
		_, err := w.call(source.renamed("REPLCONF"), option[0], option[1])
		// An old server rejects the options that it does not know.
		if err != nil && !redis.HasErrorPrefix(err, "Unrecognized REPLCONF option") {
			return "", 0, err
		}
	}
	reply, err := w.call(source.renamed("PSYNC"), "?", "-1")
	if err != nil {
		return "", 0, err
	}
	if _, err := fmt.Sscanf(reply, "+FULLRESYNC %s %d", &replID, &offset); err != nil {
		return "", 0, errProtocol
	}
	return replID, offset, nil
}

// describeRequestError adds the likely fix to an error of [requestRDB].
func describeRequestError(source instance, err error) error {
	switch {
	case redis.HasErrorPrefix(err, "NOPERM"):
		return exit.With(exit.Forbidden, fmt.Errorf("%s refused the download: %w; "+
			"use --redis-user with a Redis user that has the ACL permissions +info +psync +replconf", source, err))
	case redis.HasErrorPrefix(err, "NOMASTERLINK"):
		return exit.With(exit.Refused, fmt.Errorf("%s is disconnected from its master and refuses the download; "+
			"choose another instance with --from HOST:PORT", source))
	}
	return exit.Failedf("%s did not start the download: %w", source, err)
}

// receiveRDB copies the RDB file that follows +FULLRESYNC to out.
func receiveRDB(w wire, out io.Writer, c *console.Console) error {
	header, err := w.readLine()
	if err != nil {
		return err
	}
	received := &progress{console: c, verb: "downloaded"}
	out = io.MultiWriter(out, received)
	if marker, diskless := strings.CutPrefix(header, "$EOF:"); diskless && len(marker) == rdbfile.MarkerSize {
		return copyUntilMarker(out, w, []byte(marker))
	}
	if received.total, err = strconv.ParseInt(strings.TrimPrefix(header, "$"), 10, 64); err != nil {
		return errProtocol
	}
	_, err = io.CopyBuffer(out, io.LimitReader(w, received.total), make([]byte, bufferSize))
	if err == nil && received.done < received.total {
		return errClosedEarly
	}
	return err
}

var errClosedEarly = errors.New("the server closed the connection before the end of the file; see its log")

// copyUntilMarker copies in to out until the input ends with marker, which is not copied. A server
// sends nothing after the marker unless the replica acknowledges the file.
func copyUntilMarker(out io.Writer, in io.Reader, marker []byte) error {
	buffer := make([]byte, len(marker)+bufferSize)
	for held := 0; ; {
		n, readErr := in.Read(buffer[held:])
		received := buffer[:held+n]
		// The last bytes are held back, because they may be the marker or its start.
		body := max(0, len(received)-len(marker))
		if _, err := out.Write(received[:body]); err != nil {
			return err
		}
		switch {
		case bytes.Equal(received[body:], marker):
			return nil
		case errors.Is(readErr, io.EOF):
			return errClosedEarly
		case readErr != nil:
			return readErr
		}
		held = copy(buffer, received[body:])
	}
}
