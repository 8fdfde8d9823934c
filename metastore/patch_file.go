package metastore

import (
	"cmp"
	"math"
	"slices"
	"syscall"

	"goosefs/internal/extent"
	"goosefs/metastore/metapb"
)

// PatchFile changes a part of a file, whichever version it has by now, under all its names. The file is cut, made long enough, written
// and appended to, in this order. Its Result has the Inode and the Path of one name.
//
// ENOENT says that there is no such file, EIDRM that it has lost its last name. After ENODATA the writer first puts the file's bytes into
// the cache, by a patch that is Same.
type PatchFile struct {
	Header
	Number int64
	// ID, one of [ReserveIDs], has the Size new bytes: those of Writes in their order, and then those that are appended.
	ID, Size  int64
	BlockSize int64  // 0: the store's
	Content   []byte // the new bytes, up to [MaxContent], if no worker has them

	Base     int64  // the revision that the writer knew
	Cut      *int64 // nil: the file loses nothing
	WasEmpty bool   // at Base
	Least    int64  // the file gets zeros up to this length
	Writes   extent.Spans

	// Rewrite says that its writer has emptied the file, and has written it from its start without a gap since. A rewrite that ends
	// inside of a longer one gets ESTALE, unless its writer has seen that one at Base, or Replaces says to remove it.
	Rewrite, Replaces bool

	Exact bool // ESTALE unless the file is at Base
	Same  bool // Writes has the bytes that were there at Base, so only their source changes; ESTALE if they may have changed

	ModTime, ModNanos int64 // 0: the time of the command
	StatusTime        int64 // as in [PublishFile]
	Persist           bool  // the UFS is to get it

	Withholding Withholding // is ignored if the file keeps bytes that are not withheld
	Early       EarlyParts
}

const (
	// OwnBytes is the length up to which a changed file takes no bytes from its UFS. So it is whole even if another program replaces the
	// object there.
	OwnBytes = 1 << 20
	// mostExtents is far above what writers leave that follow [extent.List.Crowded].
	mostExtents = 1 << 16
)

// Encode is the command as the log holds it.
func (c PatchFile) Encode() []byte { return encode(c) }

func (c PatchFile) name() string { return "patch" }

// patched is what a patch makes of one name.
type patched struct {
	found
	list    list
	length  int64
	history History
}

func (c PatchFile) apply(t *tree) (*Result, error) {
	c.BlockSize = cmp.Or(c.BlockSize, t.s.options.BlockSize)
	versions, err := c.decide(t)
	if err != nil {
		return nil, err
	}
	if c.Early.Receipt != "" { // it could not be held
		return nil, errorf(c.name(), versions[0].path, syscall.ENOSPC, "%s is larger than the cache, and has lost its upload", versions[0].path)
	}
	if c.ID != 0 {
		t.reserved().use(c.ID)
	}
	result := &Result{}
	for i, v := range versions {
		n := c.publish(t, v, len(versions) == 1)
		if t.reaped = append(t.reaped, v.inode.ID); i == 0 {
			result.Inode, result.Path = *n, v.path
		}
		if n.Linked {
			t.otherNames = append(t.otherNames, v.path)
		}
	}
	t.attachEarly(c, result.Inode.ID)
	return result, nil
}

// decide changes nothing.
func (c PatchFile) decide(t *tree) (versions []patched, err error) {
	names := t.namesOf(c.Number)
	switch {
	case c.ID != 0 && !t.reserved().has(c.ID): // first: a writer that repeats its patch learns so that it was applied
		return nil, errNotReserved(c.name(), "a file", c.ID)
	case len(names) == 0 && t.retained(c.Number) != nil:
		return nil, errorf(c.name(), "", syscall.EIDRM, "File %d has been removed", c.Number)
	case len(names) == 0:
		return nil, errNoInode(c.name(), c.Number)
	}
	for _, f := range names {
		if err := c.allowed(t, f); err != nil {
			return nil, err
		}
		v := c.over(t, f)
		if len(v.list.extents) > mostExtents {
			return nil, errorf(c.name(), f.path, syscall.EFBIG, "%s consists of more than %d pieces", f.path, mostExtents)
		}
		if !c.Same && t.lists().takesStored(v) && (!c.Persist || c.kept(f.inode) <= OwnBytes || f.inode.Xattr[ArchivedXattr] != nil) {
			return nil, errorf(c.name(), f.path, syscall.ENODATA, "The unchanged bytes of %s are only in the under file system", f.path)
		}
		versions = append(versions, v)
	}
	return versions, nil
}

func (c PatchFile) allowed(t *tree, f found) error {
	switch n := f.inode; {
	case !c.valid(n.Length):
		return errorf(c.name(), f.path, syscall.EINVAL, "Invalid patch of %d bytes for %s", c.Size, f.path)
	case n.Dir:
		return errIsDir(c.name(), f.path)
	case n.Symlink != "" || !n.Completed:
		return errorf(c.name(), f.path, syscall.EBUSY, "%s cannot be changed: it is a link, or is being written", f.path)
	case c.Persist && !t.logging():
		return errorf(c.name(), f.path, syscall.ENOTSUP, "%s cannot be changed in part before the write-back log is open", f.path)
	case n.Revision != c.Base && (c.Exact || c.MeetsRewrite(n) && len(c.Writes) > 0 && !c.Empties(n)), c.Same && (n.Edited > c.Base || c.Writes.End() > n.Length):
		return errorf(c.name(), f.path, syscall.ESTALE, "%s has been changed since revision %d", f.path, c.Base)
	}
	return t.writable(c.name(), f.path)
}

// valid is what the command says by itself, and of a file with a length.
func (c PatchFile) valid(length int64) bool {
	const most = math.MaxInt64 / 4 // so that no sum overflows
	written := c.Writes.Bytes()
	return c.Writes.Valid() && max(length, c.Least, c.Writes.End(), c.Size) <= most && written <= c.Size && c.BlockSize > 0 && c.Least >= 0 &&
		(c.Cut == nil || *c.Cut >= 0) && (c.ID != 0 || c.Size == 0) &&
		(len(c.Content) == 0 || int64(len(c.Content)) == c.Size && c.Size <= MaxContent) &&
		(!c.Same || written == c.Size && c.Cut == nil && c.Least == 0 && !c.Rewrite)
}

// MeetsRewrite says whether the patch begins or ends a rewrite of a file that has nothing but other rewrites.
func (c PatchFile) MeetsRewrite(n *Inode) bool {
	return c.Rewrite && n.OnlyRewrites() && (len(c.Writes) == 0 || c.Writes[0].From == 0)
}

// Empties says whether the patch takes all bytes from a file.
func (c PatchFile) Empties(n *Inode) bool {
	return c.Cut != nil && *c.Cut == 0 && n.cuts(c.Base, c.WasEmpty) || c.MeetsRewrite(n) && (c.Replaces || c.Writes.End() >= n.Length)
}

// kept is how many bytes from its start on a file keeps when it is cut.
func (c PatchFile) kept(n *Inode) int64 {
	switch {
	case c.Empties(n):
		return 0
	case c.Cut == nil || *c.Cut == 0:
		return n.Length
	}
	return min(n.Length, *c.Cut)
}

// over lays the patch over the version under one name.
func (c PatchFile) over(t *tree, f found) patched {
	n, kept := f.inode, c.kept(f.inode)
	var mine extent.List
	at := int64(0)
	for _, w := range c.Writes {
		mine = append(mine, extent.Extent{Offset: w.From, Length: w.To - w.From, Source: c.ID, At: at})
		at += w.To - w.From
	}
	v := patched{found: f, length: max(kept, c.Least, c.Writes.End()), history: n.History}
	if at < c.Size {
		mine = append(mine, extent.Extent{Offset: v.length, Length: c.Size - at, Source: c.ID, At: at})
		v.length += c.Size - at
	}
	v.list = t.lists().of(n)
	if len(c.Content) == 0 {
		v.list.parts = append(v.list.parts, c.ID)
	}
	v.list = v.list.of(v.list.extents.Within(0, kept).With(mine))
	if !c.Same {
		v.history = n.History.after(n.Length, kept, mine)
	}
	if c.Rewrite && (kept == 0 || n.OnlyRewrites() || c.Writes.Fill(kept)) {
		v.history.Rewritten = v.history.Revision
	}
	return v
}

// after is the history once a file of a length has been cut to kept bytes, and has got new ones.
func (h History) after(length, kept int64, written extent.List) History {
	h.Revision++
	if kept < length || len(written) > 0 && written[0].Offset < kept {
		h.Edited = h.Revision
	}
	if kept == 0 && length > 0 {
		h.Emptied = h.Revision
	}
	return h
}

// publish puts a version in the place of the one before. It is plain if it can be.
func (c PatchFile) publish(t *tree, v patched, alone bool) *Inode {
	old, id := v.inode, c.ID
	whole := alone && v.length == c.Size && len(v.list.extents) == 1 && v.list.extents[0] == extent.Extent{Length: c.Size, Source: c.ID}
	if !whole {
		id = t.newID()
	}
	small := len(v.list.parts) == 0 && v.length <= MaxContent && c.Persist
	switch {
	case v.length == 0, whole && len(c.Content) == 0:
	case whole:
		t.contents().store(id, c.Content, true)
	case small:
		all, intact := c.flatten(t, v)
		t.contents().store(id, all, intact)
	default:
		c.addSources(t, v)
		t.lists().set(patchedVersion{old.FileNumber(), id}, v.list)
	}
	return t.replaceVersion(old, id, c.withholding(t, old), func(n *Inode) {
		n.Length, n.BlockSize, n.History = v.length, c.BlockSize, v.history
		n.Patched, n.Persistence = v.length > 0 && !whole && !small, NotPersisted
		if !c.Same {
			n.ModTime, n.ModNanos = cmp.Or(c.ModTime, t.header.Time), c.ModNanos
			t.stampBytes(n, c.StatusTime)
		}
		if c.Persist {
			n.Persistence = ToBePersisted
		}
	})
}

// flatten gives all bytes of a version whose sources are all here, and reports whether those are intact.
func (c PatchFile) flatten(t *tree, v patched) (all []byte, intact bool) {
	all = make([]byte, v.length)
	for _, e := range v.list.extents {
		from := c.Content
		if e.Source != c.ID {
			from = t.get(contentKey(e.Source))
		}
		copy(all[e.Offset:e.End()], from[e.At:])
	}
	return all, !slices.ContainsFunc(v.list.extents.Sources(), t.contents().damaged)
}

// addSources has the patch, and the version before if that is plain, kept for a list.
func (c PatchFile) addSources(t *tree, v patched) {
	old := v.inode
	if c.Size > 0 && t.lists().source(c.ID) == nil {
		if len(c.Content) > 0 {
			t.contents().store(c.ID, c.Content, true)
		}
		t.lists().setSource(c.ID, &metapb.SourceRecord{Number: old.FileNumber(), Length: c.Size, BlockSize: c.BlockSize, Inline: len(c.Content) > 0})
	}
	if !old.Patched && v.list.uses(old.ID) && t.lists().source(old.ID) == nil {
		t.lists().setSource(old.ID, &metapb.SourceRecord{
			Number: old.FileNumber(), Length: old.Length, BlockSize: old.BlockSize,
			Stored: old.Persistence == Persisted, Inline: t.get(contentKey(old.ID)) != nil,
		})
	}
}

// History counts the changes of a file's bytes, and says which of them last did what other writers must know of.
type History struct {
	Revision  int64 // 0 for a file that is as it was made or found
	Edited    int64 // changed or removed bytes that were there
	Emptied   int64 // made the file empty first
	Rewritten int64 // left only bytes of rewrites, see [PatchFile.Rewrite]
}

// rewritten is the history after all of the file was replaced.
func (h History) rewritten() History {
	next := h.Revision + 1
	return History{next, next, next, next}
}

// OnlyRewrites says whether all bytes of the file are of rewrites. If not, it has work that a rewrite must not remove.
func (h History) OnlyRewrites() bool { return h.Rewritten == h.Revision }

// cuts says whether a writer that has emptied the file at revision base, in its own view, still does so when its change arrives. It does
// not if the file has been empty since, so that all of it is other writers' new work.
func (h History) cuts(base int64, wasEmpty bool) bool {
	return h.Revision == base || !wasEmpty && h.Emptied <= base
}
