package master

import (
	"context"
	"path"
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
		Table: sessions.New(leader, m.store.Sessions()), Store: m.store, Cache: leader, Log: m.log,
		Release: func(ctx context.Context, numbers []int64) error {
			_, err := m.proposeDone(ctx, metastore.Release{Header: m.head(nil), Files: numbers})
			return err
		},
	}
}

// knowFiles says whether all masters and workers know [metastore.FilesFormat].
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
	knows := ""
	if wire.HasDoomed(ctx, number) {
		knows = wire.ClientOf(ctx)
	}
	lift := t.keeper.Table.Doom(ctx, knows, number)
	if t.keeper.Table.UseOf(number) == sessions.Unused {
		r.Unused = number
		return r, lift
	}
	return metastore.Retention{Retain: true}, func() {
		lift()
		t.keeper.Wake()
	}
}

// storeBeforeReplacing has the store take a pending file under its present name, if it is to replace an open file and the cache is too small for
// both. Otherwise each would wait for the other: the open file for room in the cache, and the pending one for its name in the store.
func (m *Master) storeBeforeReplacing(ctx context.Context, next, old *metastore.Inode) {
	t := m.currentTerm()
	if t == nil || next == nil || old == nil || next.Persistence != metastore.ToBePersisted || next.Length <= metastore.MaxContent {
		return
	}
	if _, capacity := m.registry.Loaders(); next.Length+old.Length <= capacity-capacity/3 {
		return
	}
	if t.keeper.Table.Poll(ctx); t.keeper.Table.UseOf(old.FileNumber()) != sessions.Unused {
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

// tell tells all mounts that paths, the listings that they are in, and files are not what they were. knows is a client that needs no
// telling; empty is none.
func (m *Master) tell(t *term, knows string, paths []string, files []int64) {
	var pushed []string
	for _, p := range paths {
		pushed = append(pushed, p, path.Dir(p))
	}
	m.invalidations.publishExcept(knows, pushed)
	if t != nil && len(pushed)+len(files) > 0 {
		t.keeper.Table.Push(knows, pushed, files)
	}
}

// push tells all mounts of paths as they are given.
func (m *Master) push(paths []string) {
	m.invalidations.publish(paths)
	if t := m.currentTerm(); t != nil {
		t.keeper.Table.Push("", paths, nil)
	}
}

// awaitMounts returns when the mounts of other clients than the caller have forgotten what they were told to.
func (t *term) awaitMounts(ctx context.Context) {
	if t != nil {
		t.keeper.Table.Await(ctx, wire.ClientOf(ctx))
	}
}
