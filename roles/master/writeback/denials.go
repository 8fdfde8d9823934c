package writeback

import (
	"goosefs/metastore"
	"goosefs/ufs"
)

// followDenials takes from a file in the namespace the rights that a folder has withheld from it, as by a default access control list. That
// is a command of its own, once the put has ended: a mount may have to send its queue first.
func (t *try) followDenials(s store, k *task, stored ufs.Info) {
	denied := uint32(modeOf(k.Record)&^stored.Mode) & 0o077
	if _, folder := s.plain.(ufs.Chowner); !folder || denied == 0 || stored.Mode == 0 || k.Edit != metastore.NoEdit || !t.Store.TakesDenials() {
		return
	}
	l, m, file, put := t.Log, t.mount, k.File, t.pathOf(k.Record)
	l.running.Go(func() {
		if l.AwaitPath(l.ctx, m, put) != nil {
			return
		}
		n, at, err := l.Store.Get(file)
		if err != nil { // a later version has another id
			r, _ := l.Store.Resolve(put)
			if r.Inode == nil || r.Inode.Dir {
				return
			}
			n, at = *r.Inode, put
		}
		now, err := l.modeInStore(m, at)
		if deny := denied &^ now; err == nil && n.Mode&deny != 0 && n.ACL == nil { // a chmod may have followed
			_, _ = l.Leader.ProposeReserved(l.ctx, metastore.SetAttribute{Header: l.Leader.Header(), Path: at, IfID: n.ID, Deny: deny, FromSource: true}, at) // the file may be gone
		}
	})
}

func (l *Log) modeInStore(m metastore.Mount, path string) (mode uint32, err error) {
	if err := l.AwaitPath(l.ctx, m, path); err != nil {
		return 0, err
	}
	err = l.Leader.UseSource(m, func(u ufs.UFS) error {
		info, err := u.Stat(l.ctx, nameIn(m, path))
		mode = uint32(info.Mode.Perm())
		return err
	})
	return mode, err
}
