package fuse

import (
	"math/bits"
	"syscall"
	"time"

	"goosefs/internal/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

const (
	rootIno = 1
	// Programs size their buffers by st_blksize, and fill them after each seek. An empty file is about to be written.
	preferredIO   = 1 << 20
	preferredRead = 128 << 10
	modeBits      = 0o7777
)

// inoOf is the inode number of a file or directory: its number. Numbers that mean something else to the kernel or to
// go-fuse (0, the root's, all ones), which the masters do not give to files, are moved out of the way.
func inoOf(info client.Info) uint64 {
	ino := uint64(info.FileNumber())
	if ino <= rootIno || ino == ^uint64(0) {
		return 1<<62 | ino&0xff
	}
	return ino
}

// typeOf is the kind of inode, in the bits of a mode.
func typeOf(info client.Info) uint32 {
	switch {
	case info.Dir:
		return syscall.S_IFDIR
	case info.Symlink != "":
		if s, ok := specialOf(info.Symlink); ok {
			return s.kind
		}
		return syscall.S_IFLNK
	}
	return syscall.S_IFREG
}

// fillAttr puts what is known of a node into the kernel's words.
func (n node) fillAttr(info client.Info, out *gofuse.Attr) {
	out.Ino = n.ino()
	out.Mode = typeOf(info) | n.m.modeOf(info)&modeBits&^n.m.opts.Umask
	if info.Symlink != "" {
		if s, ok := specialOf(info.Symlink); ok {
			out.Rdev, info.Length = s.device, 0
		} else {
			out.Mode = syscall.S_IFLNK | 0o777 // as everywhere: nobody looks at it
		}
	}
	out.Nlink = uint32(max(1, info.Links)) // of a directory, 2 would say that it has no directories in it, and 1 says nothing
	if !info.Dir {
		out.Size = uint64(max(info.Length, 0))
	}
	out.Blocks = (out.Size + 511) / 512
	if out.Blksize = blksize(info.BlockSize); out.Size > 0 {
		out.Blksize = min(out.Blksize, preferredRead)
	}
	out.Uid, out.Gid = n.m.owners.ids(info.Owner, info.Group)
	out.Mode, out.Gid = n.m.writers.show(out.Mode, out.Gid)
	modified := orEpoch(info.Modified)
	accessed := info.Accessed
	if accessed.IsZero() {
		accessed = modified
	}
	changed := orEpoch(info.StatusTime())
	out.SetTimes(&accessed, &modified, &changed)
}

// blksize is 1 MiB, or less if blocks are smaller; a power of two, as the kernel keeps only its logarithm.
func blksize(block int64) uint32 {
	if block <= 0 || block >= preferredIO {
		return preferredIO
	}
	return uint32(max(1<<(bits.Len64(uint64(block))-1), 4096))
}

// orEpoch avoids that an unknown time shows as the year 1.
func orEpoch(t time.Time) time.Time {
	if t.IsZero() {
		return time.Unix(0, 0)
	}
	return t
}
