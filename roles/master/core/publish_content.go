package core

import (
	"slices"
	"syscall"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
)

// CheckContent is why the log does not take bytes for the file at a path.
func (co *Core) CheckContent(p string, content []byte, persist bool) error {
	var why string
	switch {
	case len(content) == 0:
		return nil
	case len(content) > metastore.MaxContent:
		why = "it is too long"
	case !persist:
		why = "no under file system will take it over"
	case co.Store.ContentBytes()+int64(len(content)) > co.Options.ContentBytes:
		why = "too many files wait to be persisted"
	case !co.Workers.AnyLive():
		why = "there is no worker"
	default:
		return nil
	}
	return &metastore.Error{Text: "The masters do not keep the bytes of " + p + ": " + why, Err: metastore.PathError("publish", p, syscall.ENOTSUP)}
}

// FirstLostBlock finds the first block of a file of which nothing is left anywhere.
func (co *Core) FirstLostBlock(n *metastore.Inode, now time.Time) (index int64, found bool) {
	if n.Patched {
		return 0, co.lostPart(n.ID, now)
	}
	index, found = co.Workers.FirstLostBlock(n, now)
	if !found || co.Store.Content(n.ID) != nil {
		return 0, false
	}
	latest, _, err := co.Store.Get(n.ID) // the content goes when the file is persisted
	return index, err == nil && latest.Persistence != metastore.Persisted
}

// lostPart says whether a patched version has bytes of which nothing is left anywhere.
func (co *Core) lostPart(version int64, now time.Time) bool {
	return slices.ContainsFunc(co.Store.Parts(version), func(p metastore.Part) bool {
		_, lost := co.Workers.FirstLostBlock(InodeOfPart(p), now)
		return lost
	})
}

func InodeOfPart(p metastore.Part) *metastore.Inode {
	n := &metastore.Inode{ID: p.ID, Length: p.Length, BlockSize: p.BlockSize, Completed: true, Persistence: metastore.ToBePersisted}
	if p.Stored {
		n.Persistence = metastore.Persisted
	}
	return n
}

// CheckBytes is why new bytes for a path are refused. E2BIG says to write them to workers.
func (co *Core) CheckBytes(p string, b *clusterpb.NewBytes, persist bool) error {
	if err := co.CheckContent(p, b.GetContent(), persist); err != nil {
		return &metastore.Error{Text: err.Error(), Err: metastore.PathError("write", p, syscall.E2BIG)}
	}
	return co.Workers.CheckLength(p, b.GetId(), RoundBlockSize(0, co.Options.BlockSize), b.GetSize())
}
