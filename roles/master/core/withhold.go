package core

import (
	"context"
	"path"
	"slices"
	"syscall"

	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/sessions"
)

// Withholding returns the state that a mount asks for, as far as the write type allows it. A close that has to wait for the
// under file system cannot wait for the next one.
func Withholding(asked uint32, kind pb.WritePType) metastore.Withholding {
	w := metastore.Withholding(asked)
	wanted := w == metastore.WithheldOpen && Persists(kind) || w == metastore.WithheldClosing && kind == pb.WritePType_ASYNC_THROUGH
	if !wanted {
		return metastore.NotWithheld
	}
	return w
}

// checkNoneWithheld refuses to forget a tree in which a file waits for its close, as the command does for a pending one.
func (co *Core) checkNoneWithheld(ctx context.Context, p string) error {
	files, err := co.Store.Withheld(ctx)
	if slices.ContainsFunc(files, func(f metastore.File) bool { return metastore.PathWithin(f.Path, p) }) {
		return metastore.NewError("delete", p, syscall.EBUSY, "Cannot remove %s from GooseFS only: a file is being written there, which the under file system has not got yet", p)
	}
	return err
}

// unchosenType is the write type of a file whose writer has sent none. That writer sends the bytes only to the cache.
func (co *Core) unchosenType(file string) pb.WritePType {
	return co.WriteTypeIn(path.Dir(file), pb.WritePType_ASYNC_THROUGH)
}

// WithoutWritten returns the names that are gone from a directory of a source, except those at or below which a file is open for writing.
// Its writer stores it again.
func (co *Core) WithoutWritten(ctx context.Context, dir string, gone []metastore.Gone) []metastore.Gone {
	t := co.CurrentTerm()
	if t == nil || len(gone) == 0 {
		return gone
	}
	table := t.Keeper.Table
	written := table.WrittenFiles(ctx)
	brief, cancel := context.WithTimeout(ctx, pollWait)
	defer cancel()
	for _, number := range written {
		f, err := co.Store.File(number)
		if err != nil || f.Gone || !Persisted(f.Inode) || !metastore.PathBelow(f.Path, dir) {
			continue
		}
		above := func(g metastore.Gone) bool { return metastore.PathWithin(f.Path, metastore.ChildPath(dir, g.Name)) }
		if !slices.ContainsFunc(gone, above) {
			continue
		}
		if table.Poll(brief, "", f); table.UseOf(number) != sessions.Unused {
			gone = slices.DeleteFunc(gone, above)
		}
	}
	return gone
}
