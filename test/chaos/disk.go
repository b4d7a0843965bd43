package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
)

// disk is the mount point of a small tmpfs.
type disk string

func newDisk(ctx context.Context, dir string) (disk, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	return disk(dir), mount(ctx, "-t", "tmpfs", "-o", "size=256m,mode=700", "disk", dir)
}

// fill shrinks the disk to its current usage. It returns an error unless a write then fails with
// ENOSPC.
func (d disk) fill(ctx context.Context) error {
	err := until(ctx, "the disk shrinks", func() error {
		var s syscall.Statfs_t
		if err := syscall.Statfs(string(d), &s); err != nil {
			return err
		}
		return mount(ctx, "-o", fmt.Sprint("remount,nr_blocks=", s.Blocks-s.Bfree+16), string(d))
	})
	if err != nil {
		return err
	}
	if err := os.WriteFile(d.filler(), make([]byte, 16<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		return errors.Join(fmt.Errorf("%w: %s is not full", errNoEffect, d), err)
	}
	return nil
}

// free undoes fill.
func (d disk) free(ctx context.Context) error {
	if os.Remove(d.filler()) != nil {
		return nil // The disk was not filled.
	}
	return mount(ctx, "-o", "remount,size=256m", string(d))
}

// wipe deletes everything on the disk.
func (d disk) wipe() error {
	entries, err := os.ReadDir(string(d))
	for _, e := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(string(d), e.Name())))
	}
	return err
}

func (d disk) filler() string { return filepath.Join(string(d), "filler") }

func mount(ctx context.Context, args ...string) error {
	if out, err := exec.CommandContext(ctx, "mount", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("mount %v: %w: %s", args, err, out)
	}
	return nil
}
