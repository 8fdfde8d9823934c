package master

import (
	"context"
	"syscall"

	"goosefs/metastore"
	"goosefs/roles/master/internal/sessions"
	"goosefs/wire"
)

// sessionLeader is all that the sessions of mounts get of the master.
type sessionLeader struct{ m *Master }

func (l sessionLeader) Confirm(ctx context.Context) error { return l.m.linearize(ctx) }

// Record does not raise the format: a mount that only reads keeps no master from going back to its earlier version.
func (l sessionLeader) Record(ctx context.Context, ids []uint64) bool {
	if l.m.store.Format() < metastore.FilesFormat {
		return false
	}
	_, err := l.m.proposeDone(ctx, metastore.SetSessions{Header: l.m.head(nil), IDs: ids})
	return err == nil
}

func (l sessionLeader) Retains() bool { return l.m.knowFiles() }

func (l sessionLeader) Retain(p metastore.Part) { l.m.registry.Retain(p, l.m.options.StripeSize) }

func (l sessionLeader) Retained(p metastore.Part) (bool, string) { return l.m.registry.Retained(p) }

func (l sessionLeader) Unretain(file int64) {
	l.m.registry.Unretain(file)
	if _, _, err := l.m.store.Get(file); err == nil { // its removal was refused, and a user may have pinned it
		l.m.settings.pinAll()
	}
}

// newKeeper makes the sessions of a leadership, and what keeps their open files.
func (m *Master) newKeeper() *sessions.Keeper {
	leader := sessionLeader{m}
	return &sessions.Keeper{
		Table: sessions.New(leader, m.store.Sessions(), m.log), Store: m.store, Cache: leader, Log: m.log,
		Release: func(ctx context.Context, numbers []int64) error {
			_, err := m.proposeDone(ctx, metastore.Release{Header: m.head(nil), Files: numbers})
			return err
		},
	}
}

// knowFiles reports whether all masters and workers know [metastore.FilesFormat].
func (m *Master) knowFiles() bool {
	return (m.store.Format() >= metastore.FilesFormat || m.knowFormat(metastore.FilesFormat)) && m.registry.Assemble()
}

// protect is called before a command that takes a name away, and done after it. It decides whether the file has to be retained.
func (m *Master) protect(ctx context.Context, p string, tree bool) (r metastore.Retention, done func()) {
	t, done := m.currentTerm(), func() {}
	if t == nil || t.keeper.Table.Len() == 0 || !m.knowFiles() {
		return r, done
	}
	r.Retain = m.store.Format() >= metastore.FilesFormat // also if another file has the name by then
	at, err := m.store.Resolve(p)
	if err != nil || at.Inode == nil || at.Inode.Dir && !tree {
		return r, t.keeper.Wake
	}
	number := at.Inode.FileNumber()
	except := ""
	if wire.HasDoomed(ctx, number) {
		except = wire.ClientOf(ctx)
	}
	end := t.keeper.Table.BeginDelete(ctx, except, metastore.File{Inode: *at.Inode, Path: at.Path})
	if t.keeper.Table.UseOf(number) == sessions.Unused {
		r.Unused = number
		return r, end
	}
	return metastore.Retention{Retain: true}, func() {
		end()
		t.keeper.Wake()
	}
}

// storeBeforeReplacing has the store take a pending file under its present name, if it is to replace an open file and the cache is too small for
// both. Otherwise each would wait for the other: the open file for room in the cache, and the pending one for its name in the store.
func (m *Master) storeBeforeReplacing(ctx context.Context, next *metastore.Inode, replaced metastore.Resolution) {
	t, old := m.currentTerm(), replaced.Inode
	if t == nil || next == nil || old == nil || next.Persistence != metastore.ToBePersisted || next.Length <= metastore.MaxContent {
		return
	}
	if _, capacity := m.registry.Loaders(); next.Length+old.Length <= capacity-capacity/3 {
		return
	}
	t.keeper.Table.Poll(ctx, "", metastore.File{Inode: *old, Path: replaced.Path})
	if t.keeper.Table.UseOf(old.FileNumber()) != sessions.Unused {
		_ = t.writeback.AwaitFile(ctx, next.ID) // or it stays pending until the open file is closed
	}
}

// deleteOpenFiles removes, one by one, the open files below a directory that a command is about to remove.
func (m *Master) deleteOpenFiles(ctx context.Context, c metastore.Delete, wait bool) error {
	t := m.currentTerm()
	if t == nil || !m.knowFiles() {
		return nil
	}
	if _, err := m.store.Plan(c); err != nil {
		return nil // the command has the same error
	}
	for _, number := range t.keeper.Table.OpenFiles() {
		for {
			f, err := m.store.File(number)
			if err != nil || f.Gone || !within(f.Path, clean(c.Path)) {
				break
			}
			one := metastore.Delete{Header: m.head(nil), Path: f.Path, GoosefsOnly: c.GoosefsOnly}
			if err := m.delete(ctx, one, wait); errnoOf(err) == syscall.ENOENT {
				break
			} else if err != nil {
				return err
			}
		}
	}
	return nil
}
