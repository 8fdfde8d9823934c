package core

import (
	"cmp"
	"context"
	"fmt"
	"path"

	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/metasync"
	"goosefs/roles/master/writeback"
)

func (co *Core) CreateFile(ctx context.Context, create metastore.CreateFile, o *pb.CreateFilePOptions) (*pb.FileInfo, error) {
	max := metasync.CachedOnly
	if !co.Applied(create.OpID) {
		// A file that is only in the under file system so far is in the way as well. One that will be written there must
		// not replace it, so then what is known is not enough.
		max = co.MaxAgeFor(create.Path, o.GetCommonOptions())
		if create.Persisted {
			max = 0
		}
	}
	r, err := co.StatNew(ctx, create.Path, max, o.GetWriteType())
	if err != nil {
		return nil, err
	}
	kind := o.GetWriteType()
	if kind == pb.WritePType_UNSPECIFIED_WRITE_TYPE && !co.ReadOnly(r.Mount) {
		kind = co.unchosenType(r.Path)
		create.Withheld = Persists(kind)
	}
	persists := Persists(kind)
	if persists {
		if err := cmp.Or(co.CheckHasSource("create", r.Path, kind), co.CheckName("create", r.Path, false)); err != nil {
			return nil, err
		}
	}
	if create.Persisted {
		if err := co.makeParents(ctx, r, create); err != nil {
			return nil, err
		}
	}
	result, err := co.Change(ctx, writeback.Change{
		Path: create.Path, Header: create.Header, CacheOnly: !persists, Touched: r.Missing(),
		Adds:    o.GetWriteType() == pb.WritePType_ASYNC_THROUGH || create.Withheld,
		Command: func(h metastore.Header) writeback.Command { create.Header = h; return create },
	})
	if err != nil {
		return nil, err
	}
	if IsWriteThrough(r) && r.Inode.ID != result.Inode.ID {
		co.abandon(ctx, r.Inode.ID) // the unfinished copy that it replaces
	}
	if t := co.CurrentTerm(); t != nil && o.GetWriteType() == pb.WritePType_ASYNC_THROUGH {
		t.async.add(result.Inode.ID)
	}
	r, err = co.Store.Resolve(result.Path)
	if err != nil {
		return nil, err
	}
	return co.FileInfo(&result.Inode, result.Path, r.Mount, r.UFSPath), nil
}

// makeParents makes the directories above r in the under file system that it has not got, for from now on they are called persisted.
func (co *Core) makeParents(ctx context.Context, r metastore.Resolution, c metastore.CreateFile) error {
	missing := len(r.Missing()) - 1
	switch {
	case r.Inode != nil || r.Mount.ID == 0 || r.Mount.ReadOnly || !r.Deepest.Dir:
		return nil // the command says why not
	case missing > 0 && !c.Recursive, missing == 0 && (r.Deepest.Persistence != metastore.NotPersisted || r.Deepest.MountID != 0):
		return nil
	}
	dir := metastore.CreateDirectory{Header: c.Header, Path: path.Dir(r.Path), Recursive: true, AllowExists: true, Persisted: true}
	dir.OpID, r.Path = metastore.OpID{}, dir.Path
	if err := co.mkdir(ctx, dir, r, true); err != nil {
		return fmt.Errorf("cannot make the folder of %s in the under file system: %w", c.Path, err)
	}
	return nil
}

// blockUnit is what workers keep and check as one: a file's blocks are whole ones.
const blockUnit = 64 << 10

// RoundBlockSize is the block size of a new file for which a client wants one: a little more, if that is not whole units. Clients go by what
// they are answered. 0 is the default.
func RoundBlockSize(wanted, otherwise int64) int64 {
	wanted = cmp.Or(wanted, otherwise)
	if wanted <= 0 || wanted > MaxBlock {
		return wanted // the command refuses what is negative
	}
	return (wanted + blockUnit - 1) / blockUnit * blockUnit
}

// MaxBlock keeps arithmetic on blocks from overflowing.
const MaxBlock = 1 << 50

// WritesThrough says whether a write type puts the file into the under file system before it is complete.
func WritesThrough(t pb.WritePType) bool {
	return t == pb.WritePType_CACHE_THROUGH || t == pb.WritePType_THROUGH
}
