package writeback

import (
	"io/fs"
	"os"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/ufs"
)

// perform makes the requests for claimed tasks, which are of one lane, and leaves in each what came of it.
func (t *try) perform(s store, tasks []*task) {
	t.noteStore(t.mount.ID, s)
	k := tasks[0]
	if k.Doubted {
		k.err = t.findOut(s, k)
		return
	}
	switch k.Kind {
	case metastore.Remove:
		t.remove(s, tasks)
	case metastore.Put:
		k.err = t.put(s, k)
	case metastore.Mkdir:
		k.err = t.mkdir(s, k)
	case metastore.Move:
		k.err = t.move(s, k)
	case metastore.RemoveTree:
		k.err = t.removeTree(s, k)
	case metastore.Attributes:
		k.err = t.setAttributes(s, k)
	case metastore.Upload, metastore.Look:
		k.err = t.tidy(s, k)
	}
}

// modeOf is the mode that a store gets. A process that is not root must keep the rights that its later work needs.
func modeOf(r *metastore.Record) fs.FileMode {
	mode := fs.FileMode(r.Mode).Perm()
	switch {
	case os.Geteuid() == 0:
		return mode
	case r.Dir:
		return mode | 0o700
	}
	return mode | 0o400
}

func ownerOf(r *metastore.Record) ufs.Owner { return ufs.Owner{User: r.Owner, Group: r.Group} }

func timeOf(ms int64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms)
}

func object(name string, s metastore.Stored) ufs.Object {
	return ufs.Object{Name: name, Version: ufs.Version(s.Version)}
}

// usualDirMode is what a directory gets whose store tells no mode.
const usualDirMode = 0o755

func (t *try) mkdir(s store, k *task) error {
	if err := t.confirm(k); err != nil {
		return err
	}
	if k.Over.Version != "" { // an operator has decided against the file that had the name
		if err := s.RemoveFiles(t.ctx, []ufs.Object{object(k.Name, k.Over)})[0]; err != nil && !k.repeated {
			return err
		}
	}
	if t.implied(s, k) {
		return nil
	}
	if c := s.chowner(); c != nil {
		return c.PutDirFor(t.ctx, k.Name, modeOf(k.Record), ownerOf(k.Record))
	}
	a := t.attributes(s, k)
	if a == nil {
		return s.PutDir(t.ctx, k.Name, modeOf(k.Record))
	}
	info, err := s.keeper().PutDirWith(t.ctx, k.Name, *a)
	k.noteDescribed(info)
	if info.Described.IsZero() && (a.Mode != usualDirMode || len(a.Xattr) > 0) { // the store has dropped them
		k.settled.Described = metastore.NamespaceOnly
	}
	return err
}

// refusalsToLeave is how often a store has to refuse to cancel an upload before that is left there: for about a quarter of an hour.
const refusalsToLeave = 20

// tidy cancels the upload of a record that changes nothing. A Look ends when the store answers again.
func (t *try) tidy(s store, k *task) error {
	if k.Kind == metastore.Upload {
		switch err := t.abort(s, k); {
		case err == nil:
		case judge(k.Record, err) == passing || k.failures < refusalsToLeave:
			return err
		default:
			t.Logger.Warn("cannot cancel an upload; its parts stay in the under file system", "mount", t.mount.Path, "name", k.Name, "err", err)
		}
	}
	if k.Kind == metastore.Look {
		if _, err := s.plain.Stat(t.ctx, k.Name); err != nil && ufs.Errno(err) != syscall.ENOENT && judge(k.Record, err) == passing {
			return err
		}
	}
	k.settled.Stale = k.Kind == metastore.Look || k.Receipt != "" // a completion that failed may have happened
	return nil
}

// progress is the Step of work on a directory: it goes on only while this master leads.
func (t *try) progress(k *task) ufs.Step {
	return func(done int) error {
		t.mu.Lock()
		if e := t.mu.entries[k.Seq]; e != nil {
			e.done = done
		}
		t.mu.Unlock()
		return t.confirm(k)
	}
}
