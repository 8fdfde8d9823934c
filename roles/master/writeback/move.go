package writeback

import (
	"context"
	"path"
	"syscall"

	"goosefs/metastore"
	"goosefs/ufs"
)

func (t *try) move(s store, k *task) error {
	if err := t.checkLinks(s, k); err != nil {
		return err
	}
	if k.Dir {
		if err := t.recheckKnown(s, k); err != nil {
			return err
		}
	}
	switch {
	case k.Copied:
		kept, err := s.RemoveMoved(t.ctx, k.From, k.Name, t.progress(k))
		k.settled.Stale = kept > 0 // others have put them there
		return err
	case k.Dir:
		return t.moveDir(s, k)
	case k.Source.Version == "": // the put before it was dropped
		k.settled.Kind = metastore.Drop
		return nil
	}
	if err := t.confirm(k); err != nil {
		return err
	}
	info, err := s.MoveFile(t.ctx, object(k.From, k.Source), object(k.Name, k.Over))
	k.settled.Version, k.settled.Copied = string(info.Version), s.Copies()
	if s.keeper() != nil {
		k.noteDescribed(info)
	}
	return err
}

func (t *try) moveDir(s store, k *task) error {
	if k.Restored {
		if err := t.verify(s, k); err != nil {
			return err
		}
	}
	if s.Copies() && k.first && !k.Unchecked { // later, what is there may be this move's own work
		if err := wantEmpty(t.ctx, s.plain, k.Name); err != nil {
			return err
		}
	}
	if err := t.confirm(k); err != nil {
		return err
	}
	k.settled.Copied = s.Copies()
	err := s.MoveDir(t.ctx, k.From, k.Name, t.progress(k))
	if ufs.Errno(err) == syscall.ENOENT && !ufs.Retryable(err) && s.Copies() && t.madeForKeys(k) { // none of them has arrived under the old name
		k.settled.Stale = true // or another program has removed them
		return s.PutDir(t.ctx, k.Name, modeOf(k.Record))
	}
	return err
}

// wantEmpty is EEXIST if the store has anything in a directory.
func wantEmpty(ctx context.Context, u ufs.UFS, dir string) error {
	for info, err := range u.List(ctx, dir) {
		if err == nil {
			var gone bool
			if gone, err = goneAlready(ctx, u, dir, info); gone {
				continue
			}
		}
		switch ufs.Errno(err) {
		case 0, syscall.ENOTDIR:
			return syscall.EEXIST
		case syscall.ENOENT:
			return nil
		}
		return err
	}
	return nil
}

// goneAlready reports whether an entry of a directory is listed only because the store lists late.
func goneAlready(ctx context.Context, u ufs.UFS, dir string, info ufs.Info) (bool, error) {
	late, able := u.(ufs.LateLister)
	if !able || !late.ListsLate() || info.Omitted != nil {
		return false, nil
	}
	there, err := late.Exists(ctx, path.Join(dir, info.Name), info.Dir)
	return !there && err == nil, err
}

// verify is nil if a directory that a backup of an older format was about to move has nothing but the versions that the backup knows.
// Such a move has always gone on after a restore.
func (t *try) verify(s store, k *task) error {
	changed := judged{errorf(k.From, syscall.ESTALE, "it comes from a backup, and the under file system has changed since"), unverified}
	var files int64
	for info, err := range below(t.ctx, s.plain, k.From) {
		if err != nil {
			return err
		}
		if info.Dir {
			continue
		}
		_, version, err := t.Store.StoredBelow(k.File, info.Name)
		if err != nil {
			return err
		}
		if files++; ufs.Version(version) != info.Version || info.Omitted != nil {
			return changed
		}
	}
	if files == 0 {
		return changed
	}
	return nil
}
