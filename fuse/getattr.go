package fuse

import (
	"time"

	"goosefs/client"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// GetAttr answers stat. An open file shows the attributes of its version, whatever its name means by now and without
// asking anyone: reads at its end need them, also while no master answers.
func (s *fileSystem) GetAttr(cancel <-chan struct{}, in *gofuse.GetAttrIn, out *gofuse.AttrOut) gofuse.Status {
	n := node{s.m, in.NodeId}
	last, left := n.cached()
	var info client.Info
	if last != nil {
		info = last.info
	}
	if left <= 0 {
		open, err := in.Flags()&gofuse.FUSE_GETATTR_FH != 0 || n.isOpen(), error(nil)
		if last == nil || !open {
			info, left, err = n.current(request(cancel, &in.InHeader))
		}
		if f := n.draft(); err != nil && f != nil {
			info, err = f.Info(), nil // it has no name any more
		}
		if err != nil && open { // by an earlier process of the mount
			if version, ok := n.version(); ok {
				info, err = version, nil
			}
		}
		if err != nil {
			return status(s.m.failed("stat", n.path(), err))
		}
		if open {
			left = max(left, min(unconfirmed, s.m.opts.AttrTimeout))
		}
	}
	if s.m.opts.Writable {
		s.m.writers.refresh(s.m.opts.WriterGroups)
	}
	n.fillAttr(info, &out.Attr)
	if n.id != rootIno && n.m.nodes.parent(n.id) == 0 {
		out.Attr.Nlink = 0
	}
	out.SetTimeout(max(left, time.Duration(0)))
	return gofuse.OK
}

// isOpen says whether somebody has the file open, as far as it can be known.
func (n node) isOpen() bool { return n.m.inodes.find(n.id) != nil || n.m.unopened.holds(n.id) }
