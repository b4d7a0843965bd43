package data

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/redislogin"
)

// checkBackup returns the error with which a backup from source to dir would fail to start. It changes nothing.
func checkBackup(ctx context.Context, dialer *redislogin.Dialer, source instance, dir string) error {
	if err := checkWritable(dir); err != nil {
		return exit.Failedf("cannot write to the backup directory %s: %w", dir, err)
	}
	conn, options, err := dialRaw(ctx, dialer, source)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if err := checkDownloadAllowed(newWire(conn), source, options); err != nil {
		return describeRequestError(source, err)
	}
	return nil
}

// checkWritable creates and removes a file in dir, or in its nearest ancestor that exists.
func checkWritable(dir string) error {
	if _, err := os.Lstat(dir); errors.Is(err, fs.ErrNotExist) && filepath.Dir(dir) != dir {
		return checkWritable(filepath.Dir(dir))
	}
	file, err := os.CreateTemp(dir, partialPrefix+"*"+partialSuffix)
	if err != nil {
		return err
	}
	return errors.Join(file.Close(), os.Remove(file.Name()))
}

// checkDownloadAllowed tries the commands of a download. The server does not fork, because after the ACL check
// it rejects a PSYNC that is pipelined behind another command.
func checkDownloadAllowed(w wire, source instance, o redis.Options) error {
	if err := authenticate(w, source, o); err != nil {
		return err
	}
	_, err := io.WriteString(w,
		encodeCommand(source.renamed("REPLCONF"), "capa", "eof")+encodeCommand(source.renamed("PSYNC"), "?", "-1"))
	if err != nil {
		return err
	}
	if _, err := w.readLine(); err != nil {
		return err
	}
	if _, err := w.readLine(); redis.HasErrorPrefix(err, "NOPERM") || redis.HasErrorPrefix(err, "unknown command") {
		return err
	}
	return nil
}
