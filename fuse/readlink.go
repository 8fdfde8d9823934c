package fuse

import (
	"syscall"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// Readlink gives what a link leads to. The kernel follows it: an absolute target is a path of this host, not of the cluster.
func (s *fileSystem) Readlink(cancel <-chan struct{}, header *gofuse.InHeader) ([]byte, gofuse.Status) {
	n := node{s.m, header.NodeId}
	ctx, stop := s.m.request(cancel, header)
	defer stop()
	info, _, err := n.current(ctx)
	if last := n.last(); errnoOf(err) == syscall.ESTALE && last != nil && n.retried(header.Pid) {
		info, err = last.Info, nil
	}
	if err != nil {
		return nil, status(n.refuse("readlink", header.Pid, err))
	}
	return []byte(info.Symlink), gofuse.OK
}
