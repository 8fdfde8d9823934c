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

func timeOf(ms int64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms)
}

func object(name string, s metastore.Stored) ufs.Object {
	return ufs.Object{Name: name, Version: ufs.Version(s.Version)}
}

func (t *try) mkdir(s store, k *task) error {
	if err := t.confirm(k); err != nil {
		return err
	}
	if k.Over.Version != "" { // an operator has decided against the file that had the name
		if err := s.RemoveFiles(t.ctx, []ufs.Object{object(k.Name, k.Over)})[0]; err != nil && !k.repeated {
			return err
		}
	}
	return s.PutDir(t.ctx, k.Name, modeOf(k.Record))
}

// setAttributes gives up where the store refuses, as a folder does for files of other owners. The namespace keeps the attributes.
func (t *try) setAttributes(s store, k *task) error {
	attributer, able := s.plain.(ufs.Attributer)
	if !able || !k.Dir && k.Over.Version == "" {
		return nil
	}
	if err := t.confirm(k); err != nil {
		return err
	}
	var mode *fs.FileMode
	if k.HasMode {
		mode = new(modeOf(k.Record))
	}
	info, err := attributer.SetAttributes(t.ctx, object(k.Name, k.Over), mode, timeOf(k.ModTime))
	if err == nil {
		k.settled.Version = string(info.Version)
		return nil
	}
	if judge(k.Record, err) == passing && ufs.Errno(err) != syscall.ENOENT {
		return err
	}
	t.Logger.Warn("an under file system keeps its own mode and time of a file", "path", t.pathOf(k.Record), "reason", err)
	return nil
}

// refusalsToLeave is how often a store has to refuse to cancel an upload before that is left there: for about a quarter of an hour.
const refusalsToLeave = 20

// tidy cancels the upload of a record that changes nothing. A Look ends when the store answers again.
func (t *try) tidy(s store, k *task) error {
	if k.Kind == metastore.Upload {
		switch err := s.Cancel(t.ctx, draftOf(k.Record), k.upload); {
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
