package metastore

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"slices"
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
	case c.ID != 0 && !t.reserved().has(c.ID):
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
	t.reserved().use(c.ID)
	return c.ID
}

func (c PublishFile) setContent(t *tree, n *Inode) {
	n.Completed, n.Length = true, c.Length
	n.BlockSize = cmp.Or(c.BlockSize, t.s.options.BlockSize)
	n.ModTime, n.ModNanos = cmp.Or(c.ModTime, t.header.Time), c.ModNanos
	if len(c.Content) > 0 {
		t.contents().store(n.ID, c.Content, true)
	}
	n.Persistence = NotPersisted
	if c.Persist {
		n.Persistence = ToBePersisted
	}
}

// ReserveIDs reserves ids for files that are to be published ([PublishFile]): their
// blocks are written before the namespace knows them. The Result has the first of
// [ReservedIDs] ids; each next one is one container further. It removes, as if they were files, those that were reserved long ago and
// never used.
type ReserveIDs struct{ Header }

const (
	// ReservedIDs is how many ids one command reserves: a group.
	ReservedIDs = 1 << groupShift
	groupShift  = 10

	// reservedFor is for how long, in ms of command time. Whoever needs one later
	// has to write his blocks again.
	reservedFor = 24 * 60 * 60 * 1000

	forgetGroups = 2 // that one command forgets: it makes room for more than it takes
)

// Encode is the command as the log holds it.
func (c ReserveIDs) Encode() []byte { return encode(c) }

func (c ReserveIDs) name() string { return "reserve" }

func (c ReserveIDs) apply(t *tree) (*Result, error) {
	result := &Result{Changed: t.forgetReserved()}
	next := &t.s.state.nextContainer
	group := (*next + ReservedIDs - 1) >> groupShift
	*next = (group + 1) << groupShift
	t.reserved().setGroup(group, &metapb.ReservedRecord{Time: t.header.Time, Used: make([]byte, ReservedIDs/8)})
	result.Reserved = idOf(group << groupShift)
	return result, nil
}

// RetireID ends the reservation of an id whose bytes are not to be published. So a worker that is away drops them when it returns. It does
// nothing to any other id.
type RetireID struct {
	Header
	ID int64
}

// Encode is the command as the log holds it.
func (c RetireID) Encode() []byte { return encode(c) }

func (c RetireID) name() string { return "retire" }

func (c RetireID) apply(t *tree) (*Result, error) {
	if t.reserved().has(c.ID) {
		t.reserved().use(c.ID)
		t.reaped = append(t.reaped, c.ID)
	}
	return &Result{}, nil
}

// NextReserved is the id that comes after a reserved one.
func NextReserved(id int64) int64 { return id + 1<<containerShift }

// Reserved says whether a file with the id can still be published.
func (s *Store) Reserved(id int64) (reserved bool) {
	s.peek(func(t *tree) {
		reserved = t.reserved().has(id)
	})
	return reserved
}

// reservationTable holds the groups of reserved ids, and which of their ids are used.
type reservationTable struct{ *records }

func (t *records) reserved() reservationTable { return reservationTable{t} }

// addGroups reserves the groups from first to before end, of which no id is in use.
func (t reservationTable) addGroups(first, end, now int64) {
	for group := first; group < end; group++ {
		t.setGroup(group, &metapb.ReservedRecord{Time: now, Used: make([]byte, ReservedIDs/8)})
	}
}

func (t reservationTable) group(group int64) *metapb.ReservedRecord {
	raw := t.get(reservedKey(group))
	if raw == nil {
		return nil
	}
	var r metapb.ReservedRecord
	unmarshal(raw, &r)
	return &r
}

func (t reservationTable) setGroup(group int64, r *metapb.ReservedRecord) {
	t.put(reservedKey(group), marshal(r))
}

func (t reservationTable) has(id int64) bool {
	container := containerOf(id)
	r := t.group(container >> groupShift)
	bit := container % ReservedIDs
	return id == idOf(container) && r != nil && r.Used[bit/8]&(1<<(bit%8)) == 0
}

// use notes that the id is taken. It must be reserved.
func (t reservationTable) use(id int64) {
	container := containerOf(id)
	r := t.group(container >> groupShift)
	bit := container % ReservedIDs
	r.Used[bit/8] |= 1 << (bit % 8)
	t.setGroup(container>>groupShift, r)
}

// forgetReserved forgets the oldest groups that have expired, and says how many.
func (t *tree) forgetReserved() (forgotten int64) {
	for key, raw := range t.scan(string(rune(reserved)), string(rune(reserved))) {
		var r metapb.ReservedRecord
		unmarshal(raw, &r)
		if forgotten == forgetGroups || t.header.Time-r.Time <= reservedFor {
			break
		}
		t.put(key, nil)
		forgotten++
		group, _ := splitNumber(key)
		for i := range int64(ReservedIDs) {
			if r.Used[i/8]&(1<<(i%8)) == 0 {
				t.reaped = append(t.reaped, idOf(int64(group)<<groupShift+i)) // whoever wrote under it is gone
			}
		}
	}
	return forgotten
}

func errNotReserved(op, path string, id int64) *Error {
	return errorf(op, path, syscall.EAGAIN, "File id %d is not reserved for a new version of %s: write it again", id, path)
}

// A small file may come with its bytes ([PublishFile]). The store keeps them until the file is persisted, or is gone and no
// record of the write-back log and no list of extents needs them.
//
// The database has no checksums, so from format 17 on such content has its CRC-32C under the next key. Damage is local to one member, so
// a command takes the same branches whatever it finds. Only readers are refused the bytes.

// MaxContent is the length of the longest such file.
const MaxContent = 64 << 10

// Content returns the bytes that the store has of a file; nil if it has none, or if they are damaged.
func (s *Store) Content(id int64) (content []byte) {
	s.peek(func(t *tree) {
		if !t.contents().damaged(id) {
			content = bytes.Clone(t.get(contentKey(id)))
		}
	})
	return content
}

// ContentDamaged reports whether some bytes that the store has of a version, plain or patched, differ from their checksum.
func (s *Store) ContentDamaged(id int64) (damaged bool) {
	s.peek(func(t *tree) {
		sources := []int64{id}
		if number, _ := t.patchedOf(id); number != 0 {
			sources = decodeList(t.get(listKey(number, id))).extents.Sources()
		}
		damaged = slices.ContainsFunc(sources, t.contents().damaged)
	})
	return damaged
}

func checksum(p []byte) uint32 { return crc32.Checksum(p, crc32.MakeTable(crc32.Castagnoli)) }

// contentTable holds the bytes of small files and their checksums, by id.
type contentTable struct{ *records }

func (t *records) contents() contentTable { return contentTable{t} }

// damaged reports whether content differs from its checksum, if it has one.
func (t contentTable) damaged(id int64) bool {
	sum := t.get(contentSumKey(id))
	return sum != nil && (len(sum) != crc32.Size || binary.BigEndian.Uint32(sum) != checksum(t.get(contentKey(id))))
}

// store stores the bytes of a new version or source. If they were made of damaged ones, they get a checksum that fails.
func (t contentTable) store(id int64, content []byte, intact bool) {
	t.add(contentKey(id), content)
	if t.db.state.format < contentSumFormat {
		return
	}
	sum := checksum(content)
	if !intact {
		sum = ^sum
	}
	t.add(contentSumKey(id), binary.BigEndian.AppendUint32(nil, sum))
}

func (t contentTable) remove(id int64) {
	t.put(contentKey(id), nil)
	if t.get(contentSumKey(id)) != nil {
		t.put(contentSumKey(id), nil)
	}
}

// ContentBytes is the length of all small files that wait to be persisted, which is at least that of their content here. It is
// complete once [Store.Unfinished] has returned.
func (s *Store) ContentBytes() int64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return max(s.unfinished.smallBytes, s.log.smallBytes) + s.state.patchBytes
}

func (n *Inode) mayHaveContent() bool {
	return n.Persistence != Persisted && 0 < n.Length && n.Length <= MaxContent
}

func (t *editor) dropContent(n *Inode) {
	if n.mayHaveContent() && t.log().putOf(n.ID) == nil && t.get(contentKey(n.ID)) != nil && t.lists().source(n.ID) == nil {
		t.contents().remove(n.ID)
	}
}
