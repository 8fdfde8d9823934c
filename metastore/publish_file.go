package metastore

import (
	"cmp"
	"syscall"

	"goosefs/metastore/metapb"
)

// PublishFile makes a new file, or replaces the content of one, in one step: whoever
// looks sees the old one or the new one, whole. Its blocks were written before,
// under an id that was reserved. What the file is besides its content stays: mode,
// owner, attributes. Its Result has the Inode, and the id of the version before.
type PublishFile struct {
	Header
	Path     string
	ID       int64 // one of [ReserveIDs]; 0: any, for an empty file
	Replaces int64 // ESTALE unless Path has this id; 0: EEXIST if there is anything
	Length   int64
	// BlockSize is 0 for the store's.
	BlockSize  int64
	Mode       uint32 // of a new file; 0: 0644
	ModTime    int64  // 0: the time of the command
	ModNanos   int64  // beyond ModTime
	StatusTime int64  // that a mount has shown; 0: the time of the command
	Persist    bool   // the UFS is to get it
	Content    []byte // all bytes of the file, up to [MaxContent], if no worker has them

	Withholding Withholding // of a new file, or of a listed change
}

// Encode is the command as the log holds it.
func (c PublishFile) Encode() []byte { return encode(c) }

func (c PublishFile) name() string { return "publish" }

func (c PublishFile) fill(m *metapb.Command) {
	m.Body = &metapb.Command_PublishFile{PublishFile: &metapb.PublishFile{
		Path: c.Path, Id: c.ID, Replaces: c.Replaces, Length: c.Length, BlockSize: c.BlockSize,
		Mode: c.Mode, ModTime: c.ModTime, Persist: c.Persist, Content: c.Content, ModNanos: c.ModNanos, Withholding: uint32(c.Withholding),
		StatusTime: c.StatusTime,
	}}
}

func publishFileOf(h Header, m *metapb.PublishFile) PublishFile {
	return PublishFile{Header: h, Path: m.Path, StatusTime: m.StatusTime, ID: m.Id, Replaces: m.Replaces, Length: m.Length,
		BlockSize: m.BlockSize, Mode: m.Mode, ModTime: m.ModTime, Persist: m.Persist, Content: m.Content, ModNanos: m.ModNanos, Withholding: Withholding(m.Withholding)}
}

func (c PublishFile) apply(t *tree) (*Result, error) {
	clean, err := CleanPath(c.name(), c.Path)
	if err != nil {
		return nil, err
	}
	if err := c.possible(t, clean); err != nil {
		return nil, err
	}
	var n Inode
	if c.Replaces == 0 {
		v, err := t.vacancyAt(c.name(), clean, false)
		if err != nil {
			return nil, err
		}
		n = *t.newInodeOf(c.takeID(t), v.dir.ID, v.name())
		n.Mode = modeOr(c.Mode, defaultFileMode)
		n.inherit(v.dir)
		t.inheritGroup(&n, v.dir)
		n.StatusTime = cmp.Or(c.StatusTime, n.StatusTime)
		c.setContent(t, &n)
		n.Withheld = c.Persist && c.Withholding != NotWithheld && t.logging()
		t.insert(&n)
		t.touchDir(n.ParentID, 1)
		if c.Withholding != WithheldOpen {
			t.logPut(clean, &n, Stored{})
		}
		return &Result{Inode: n, Path: clean}, nil
	}
	old, err := c.replaced(t, clean)
	if err != nil {
		return nil, err
	}
	if old.Linked {
		return c.asPatch(old).apply(t)
	}
	withholding := NotWithheld
	if t.listed != nil && c.Persist {
		withholding = c.Withholding
	}
	now := t.replaceVersion(old, c.takeID(t), withholding, func(n *Inode) {
		t.stampBytes(n, c.StatusTime)
		if c.setContent(t, n); t.numbering() {
			n.History = old.History.rewritten()
		}
	})
	if old.Length > 0 || len(c.Content) == 0 { // workers need not hear of a small new file at all
		t.reaped = append(t.reaped, old.ID)
	}
	return &Result{Inode: *now, Path: clean}, nil
}

// asPatch is the same change for all names of a file.
func (c PublishFile) asPatch(old *Inode) PatchFile {
	return PatchFile{
		Header: c.Header, Number: old.Number, ID: c.ID, Size: c.Length, BlockSize: c.BlockSize, Content: c.Content, Base: old.Revision,
		Cut: new(int64(0)), ModTime: c.ModTime, ModNanos: c.ModNanos, StatusTime: c.StatusTime, Persist: c.Persist,
	}
}

// replaceVersion gives the file under one name another version, whose content set describes, and has the UFS follow.
func (t *tree) replaceVersion(old *Inode, id int64, w Withholding, set func(*Inode)) *Inode {
	old = t.withdrawPut(old)
	n, over := *old, t.stored(old)
	if t.numbering() {
		n.Number = old.FileNumber()
	}
	n.ID, n.Outdated, n.Edit = id, t.outdated(over), t.editOf(old)
	n.Version, n.Weak, n.SyncTime, n.CopyOf, n.Patched = "", false, 0, 0, false
	n.Withheld, n.FollowedLink = w != NotWithheld, ""
	if t.logging() {
		Entry{}.markArchived(&n)
	}
	set(&n)
	t.update(&n)
	if p, _ := t.pathOf(&n); w != WithheldOpen {
		t.logPut(p, &n, over)
	}
	t.changedFile(&n)
	return &n
}

// possible is what the command says by itself.
func (c PublishFile) possible(t *tree, clean string) error {
	switch {
	case c.Length < 0 || c.BlockSize < 0:
		return errorf(c.name(), clean, syscall.EINVAL, "Invalid file length %d in blocks of %d", c.Length, c.BlockSize)
	case len(c.Content) > 0 && (int64(len(c.Content)) != c.Length || c.Length > MaxContent):
		return errorf(c.name(), clean, syscall.EINVAL, "%s has %d bytes, and %d came along", clean, c.Length, len(c.Content))
	case c.ID == 0 && c.Length > 0:
		return errorf(c.name(), clean, syscall.EINVAL, "%s has %d bytes and no id that they were written under", clean, c.Length)
	case c.ID != 0 && !t.isReserved(c.ID):
		return errNotReserved(c.name(), clean, c.ID)
	}
	return nil
}

// replaced is the version that the new one takes the place of.
func (c PublishFile) replaced(t *tree, clean string) (*Inode, error) {
	f, err := t.existing(c.name(), clean)
	if err != nil {
		return nil, err
	}
	switch n := f.inode; {
	case n.Dir:
		return nil, errIsDir(c.name(), clean)
	case n.ID != c.Replaces:
		return nil, errStale(c.name(), clean, n.ID, c.Replaces)
	case n.Symlink != "" || !n.Completed:
		return nil, errorf(c.name(), clean, syscall.EBUSY, "The content of %s cannot be replaced: it is a link, or is being written", clean)
	}
	return f.inode, t.writable(c.name(), clean)
}

func (c PublishFile) takeID(t *tree) int64 {
	if c.ID == 0 {
		return t.newID()
	}
	t.useReserved(c.ID)
	return c.ID
}

func (c PublishFile) setContent(t *tree, n *Inode) {
	n.Completed, n.Length = true, c.Length
	n.BlockSize = cmp.Or(c.BlockSize, t.s.options.BlockSize)
	n.ModTime, n.ModNanos = cmp.Or(c.ModTime, t.header.Time), c.ModNanos
	if len(c.Content) > 0 {
		t.addContent(n.ID, c.Content, true)
	}
	n.Persistence = NotPersisted
	if c.Persist {
		n.Persistence = ToBePersisted
	}
}
