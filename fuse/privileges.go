package fuse

import (
	"syscall"

	"goosefs/internal/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// A file loses its set-id bits by chown, and when an unprivileged program changes its bytes. The kernel leaves that to the mount, and marks
// the requests.

func withoutPrivileges(mode uint32) uint32 {
	if mode&syscall.S_IXGRP != 0 {
		mode &^= syscall.S_ISGID
	}
	return mode &^ syscall.S_ISUID
}

// dropsPrivileges reports whether a change of attributes clears the bits. Before fallocate and copy_file_range the kernel sends one that is empty.
func dropsPrivileges(in *gofuse.SetAttrIn) bool {
	return in.Valid&gofuse.FATTR_KILL_SUIDGID != 0 || in.Valid&^(gofuse.FATTR_FH|gofuse.FATTR_CTIME) == 0
}

// dropPrivileges clears the setuid and setgid bits of a file before an unprivileged write.
func (n node) dropPrivileges(header *gofuse.InHeader) error {
	last := n.last()
	if last == nil {
		return nil
	}
	mode := withoutPrivileges(last.Info.Mode)
	if mode == last.Info.Mode || n.path() == "" {
		return nil
	}
	ctx, stop := n.m.change(nil, header)
	defer stop()
	if _, err := n.setAttributes(ctx, client.Attributes{Mode: &mode}); err != nil {
		return err
	}
	now := last.Info
	now.Mode = mode
	n.learn(now, last.Asked, last.Learned)
	n.m.invalidator.forget([]string{n.path()}, nil, false)
	return nil
}
