package writeback

import (
	"cmp"
	"context"
	"crypto/rand"
	"strings"
	"syscall"

	"goosefs/metastore"
	"goosefs/ufs"
)

// A file that is written through has its upload from the start, and a worker fills it while the client writes. CompleteFile is then
// held by a put that has nothing left to do but to complete the upload.

// BeginUpload begins the upload of an incomplete file, and returns its name in the store and its handle.
func (l *Log) BeginUpload(ctx context.Context, r metastore.Resolution) (name, upload string, err error) {
	draft := &metastore.Record{Name: nameIn(r.Mount, r.Path), Token: l.Cluster + "-" + rand.Text(), Length: -1, Mode: r.Inode.UFSMode()}
	if err := l.AwaitName(ctx, r.Mount, r.Path); err != nil {
		return "", "", err
	}
	l.awaitRemovals(ctx, r.Mount, draft.Name)
	// The log has the token first: by that the upload is canceled if the store's answer never arrives.
	begin := metastore.BeginUpload{Header: l.Leader.Header(), File: r.Inode.ID, Name: draft.Name, Token: draft.Token}
	if _, err := l.Leader.ProposeReserved(ctx, begin); err != nil {
		return "", "", err
	}
	err = l.use(r.Mount, func(s store) (err error) {
		d := draftOf(draft)
		if s.keeper() != nil {
			d.Attributes = &ufs.Attributes{Mode: r.Inode.StoredMode(), HasMode: true}
		}
		upload, err = s.Begin(ctx, d)
		return err
	})
	if err != nil {
		return "", "", errorf(r.Path, ufs.Errno(forCallers(draft, r.Path, err)), "cannot write %s to the under file system: %v", r.Path, err)
	}
	begin.Header, begin.Upload = l.Leader.Header(), upload
	if _, err := l.Leader.ProposeReserved(l.ctx, begin); err != nil {
		_ = l.cancelUpload(r.Mount, draft, upload) // it has no byte
		return "", "", err
	}
	return draft.Name, upload, nil
}

// CheckVacant returns EEXIST if the store has something at the path of an incomplete file, once the pending removals of that name are done.
func (l *Log) CheckVacant(ctx context.Context, r metastore.Resolution) error {
	name := nameIn(r.Mount, r.Path)
	l.awaitRemovals(ctx, r.Mount, name)
	return l.Leader.UseSource(r.Mount, func(u ufs.UFS) error {
		switch _, err := u.Stat(ctx, name); {
		case err == nil:
			return errorf(r.Path, syscall.EEXIST, "%s already exists in the under file system", r.Path)
		case ufs.Errno(err) != syscall.ENOENT:
			return err
		}
		return nil
	})
}

// AwaitName returns when the directory of a path has its name in a store that keeps unfinished files beside their targets.
func (l *Log) AwaitName(ctx context.Context, m metastore.Mount, path string) error {
	if l.Abilities(m)&metastore.CopiesToMove != 0 {
		return nil
	}
	return l.AwaitPath(ctx, m, path)
}

// awaitRemovals waits for the pending removals and moves of a name, because Amazon completes no upload whose key was removed after it
// began. It gives up when one fails: the completion waits for that, too, and reports it.
func (l *Log) awaitRemovals(ctx context.Context, m metastore.Mount, name string) {
	for seq := l.Store.LastTouching(m.ID, name); seq != 0; seq = l.Store.LastTouchingBefore(m.ID, name, seq) {
		r, _ := l.Store.Record(seq)
		if r != nil && r.Destructive() && strings.HasPrefix(name+"/", cmp.Or(r.From, r.Name)+"/") && l.await(ctx, seq) != nil {
			return
		}
	}
}

// CheckUpload is nil unless the store has another length of an incomplete file.
func (l *Log) CheckUpload(r metastore.Resolution, length int64) error {
	u := l.Store.RecordOf(r.Inode.ID, metastore.Upload)
	switch {
	case u == nil || u.Length == length && u.Name == nameIn(r.Mount, r.Path):
		return nil
	case u.Length == length:
		return errorf(r.Path, syscall.ESTALE, "%s was renamed while it was written to the under file system: write it again", r.Path)
	}
	return errShort(r.Path, u.Length, length)
}

// Abandon waits until the store has dropped the upload of an incomplete file that has been removed.
func (l *Log) Abandon(ctx context.Context, file int64) {
	if r := l.Store.RecordOf(file, metastore.Upload); r != nil {
		_ = l.await(ctx, r.Seq) // the log goes on with it
	}
}
