package metastore

import (
	"cmp"
	"path"
	"slices"

	"goosefs/metastore/metapb"

	"go.etcd.io/bbolt"
)

// RecordKind says what a [Record] asks of a UFS.
type RecordKind uint8

// The kinds. They are stored: do not reorder.
const (
	Put        RecordKind = iota + 1 // write File to Name; then remove From, if there is one; but see [CopyStored]
	Mkdir                            // make the directory Name
	Move                             // rename From to Name
	Remove                           // remove a file or an empty directory
	RemoveTree                       // remove what the deleted directory File has, and the directories that are empty then
	Attributes                       // set the mode, the time or the owner
	Upload                           // none yet: File is being written through. The upload is canceled if that never ends
	Look                             // none: a backup had a held change, which may have happened. The names are read again
)

// Park says why a record does not go on.
type Park uint8

// The reasons. They are stored: do not reorder.
const (
	NotParked  Park = iota
	Conflict        // somebody else has changed the name in the UFS
	Refused         // by the UFS
	Restored        // it comes from a backup, and would remove something
	BytesLost       // no worker has the file any more
	Unreplaced      // it is a removal, and a file before it will never arrive
)

// String is the reason as users see it.
func (p Park) String() string {
	return [...]string{"", "conflict", "refused", "restored", "lost", "unreplaced"}[p]
}

// Stored is what a UFS has under a name, at one point of the log. While earlier records are about File, the version is not final:
// each of them sets it when it is over. So a record that may run has the version, or none if the name is free.
type Stored struct {
	File    int64
	Version string
}

// Exists says whether there is, or will be, anything.
func (s Stored) Exists() bool { return s != Stored{} }

// Record is one change that a UFS has yet to follow. Names are paths within the mount, as they are at this point of the log.
type Record struct {
	Seq   uint64 // rises, from 1
	Mount int64
	Kind  RecordKind

	Name   string
	Over   Stored // what may be replaced, changed or removed at Name
	From   string
	Source Stored // what is at From
	File   int64  // the inode
	Dir    bool

	Length, BlockSize int64
	Mode              uint32
	HasMode           bool
	Edit              Edit   // of Over, by a put
	Owner, Group      string // of a new file or directory, or what a chown has changed; "": none
	AfterRemoval      bool   // the put stands for the removal of Over too, so its file has nothing to do with that
	ModTime           int64  // 0: none
	Link              string // the target, if File is a symbolic link
	Patched           int64  // the number of the file, if this version is a list of extents
	Multipart         int64  // the upload of which File is a part, or which this put completes; see [BeginPart]
	Early             int64  // the number of the file, if this is an early upload; see [EarlyParts]
	KeepsName         bool   // likewise
	// Binding is that of an early upload. Its From is the highest directory above Name that has been moved or removed.
	Binding Binding

	Client string
	Time   int64  // of the oldest change that is merged in it
	First  uint64 // the number of that change, if a merge has moved it back; see [Record.Since]

	Copies  bool // the directory is moved object by object
	Copied  bool // all of it is at Name: what is left is to remove the old objects
	Renamed bool // the put stands for a rename too
	// Unchecked is that of a [Delete]. Of a move it says that an operator has allowed it to take along, or to join, what others wrote.
	Unchecked bool

	// Older says that it was made of state of format 7. Newest is that of an [Intent], and Placed the version of what a master had
	// staged for a put.
	Older  bool
	Newest int64
	Placed string

	Token           string // not empty: it is claimed, so the UFS may have some or all of it
	Tried           bool   // it has been claimed
	Upload, Receipt string // of a put

	Held string // the encoded command that is applied when the UFS has followed, see [Header.Wait]
	OpID OpID   // of that
	// HeldSum is the checksum of the content in that command; 0 if it has none.
	HeldSum uint32
	// Conditional says that the UFS decides the condition of a held command: it must have exactly Over.
	Conditional bool
	// Doubted says that the request of a held record has failed, and may have had its effect. It is not repeated: the leader finds out
	// what has happened, and settles or drops it. Until then its names stay closed.
	Doubted bool

	Park     Park
	Reason   string
	Restored bool // it was in a backup

	written int64 // of a removal: when its oldest file was written. It is a hint that is not stored, see [overtaking]
}

// Claimed says whether the UFS may have been asked, and the outcome is not in the log.
func (r *Record) Claimed() bool { return r.Token != "" }

// Since is the number that the oldest change in the record has had. Whoever waits for the changes up to a number compares with this.
func (r *Record) Since() uint64 { return cmp.Or(r.First, r.Seq) }

// Destructive says whether the record takes a name away in the UFS.
func (r *Record) Destructive() bool {
	return r.Kind == Move || r.Kind == Remove || r.Kind == RemoveTree
}

// IsChange says whether anything would be lost with the record.
func (r *Record) IsChange() bool { return r.Kind != Upload && r.Kind != Look && !r.Doubted }

// Names are the names by which the record is ordered. An upload has none: nothing of it is visible.
func (r *Record) Names() []string {
	if r.Kind == Upload {
		return nil
	}
	return r.places()
}

// places are the one or two names that the record is about.
func (r *Record) places() []string {
	if r.From != "" {
		return []string{r.Name, r.From}
	}
	return []string{r.Name}
}

// Bytes is how much the record has to send. The parts of an upload do not count.
func (r *Record) Bytes() int64 {
	if r.Kind != Put || r.Link != "" || r.Multipart != 0 || r.IsCopy() {
		return 0
	}
	return r.Length
}

// parentName is the directory of a name; "" is the mount's root.
func parentName(name string) string {
	if dir := path.Dir(name); dir != "." {
		return dir
	}
	return ""
}

func encodeRecord(r *Record) []byte {
	m := &metapb.LogRecord{
		Mount: r.Mount, Kind: uint32(r.Kind), Name: r.Name, OverFile: r.Over.File, OverVersion: r.Over.Version,
		From: r.From, SourceFile: r.Source.File, SourceVersion: r.Source.Version, File: r.File, Dir: r.Dir,
		Length: r.Length, BlockSize: r.BlockSize, Mode: r.Mode, HasMode: r.HasMode, ModTime: r.ModTime, Link: r.Link,
		Client: r.Client, Time: r.Time, Copies: r.Copies, Copied: r.Copied, Unchecked: r.Unchecked,
		Older: r.Older, Newest: r.Newest, Placed: r.Placed, Token: r.Token, Tried: r.Tried, Upload: r.Upload, Receipt: r.Receipt,
		Held: []byte(r.Held), Park: uint32(r.Park), Reason: r.Reason, Restored: r.Restored, Renamed: r.Renamed, Doubted: r.Doubted,
		Patched: r.Patched, Multipart: r.Multipart, Early: r.Early, KeepsName: r.KeepsName, Binding: uint32(r.Binding),
		First: r.First, Conditional: r.Conditional, HeldSum: r.HeldSum, Edit: uint32(r.Edit), Owner: r.Owner, Group: r.Group, AfterRemoval: r.AfterRemoval,
	}
	if r.OpID != (OpID{}) {
		m.OpId = r.OpID[:]
	}
	return marshal(m)
}

func decodeRecord(seq uint64, raw []byte) *Record {
	var m metapb.LogRecord
	unmarshal(raw, &m)
	r := &Record{
		Seq: seq, Mount: m.Mount, Kind: RecordKind(m.Kind), Name: m.Name, Over: Stored{m.OverFile, m.OverVersion},
		From: m.From, Source: Stored{m.SourceFile, m.SourceVersion}, File: m.File, Dir: m.Dir,
		Length: m.Length, BlockSize: m.BlockSize, Mode: m.Mode, HasMode: m.HasMode, ModTime: m.ModTime, Link: m.Link,
		Client: m.Client, Time: m.Time, Copies: m.Copies, Copied: m.Copied, Unchecked: m.Unchecked,
		Older: m.Older, Newest: m.Newest, Placed: m.Placed, Token: m.Token, Tried: m.Tried, Upload: m.Upload, Receipt: m.Receipt,
		Held: string(m.Held), Park: Park(m.Park), Reason: m.Reason, Restored: m.Restored, Renamed: m.Renamed, Doubted: m.Doubted,
		Patched: m.Patched, Multipart: m.Multipart, Early: m.Early, KeepsName: m.KeepsName, Binding: Binding(m.Binding),
		First: m.First, Conditional: m.Conditional, HeldSum: m.HeldSum, Edit: Edit(m.Edit), Owner: m.Owner, Group: m.Group, AfterRemoval: m.AfterRemoval,
	}
	copy(r.OpID[:], m.OpId)
	return r
}

// seqs are numbers of records in rising order. They mostly come at the end and go at the beginning, and neither moves the others.
type seqs []uint64

func (s seqs) with(seq uint64) seqs {
	if i, found := slices.BinarySearch(s, seq); !found {
		return slices.Insert(s, i, seq)
	}
	return s
}

func (s seqs) without(seq uint64) seqs {
	i, found := slices.BinarySearch(s, seq)
	switch {
	case !found:
		return s
	case i < len(s)/2:
		copy(s[1:], s[:i])
		return s[1:]
	}
	return slices.Delete(s, i, i+1)
}

// before are those below a number.
func (s seqs) before(seq uint64) seqs {
	i, _ := slices.BinarySearch(s, seq)
	return s[:i]
}

// after are those above a number.
func (s seqs) after(seq uint64) seqs { return s[len(s.before(seq+1)):] }

// last is 0 if there is none.
func (s seqs) last() uint64 {
	if len(s) == 0 {
		return 0
	}
	return s[len(s)-1]
}

// edit adds a number to the set under a key, or takes it out.
func edit[K comparable](sets map[K]seqs, key K, seq uint64, add bool) {
	if add {
		sets[key] = sets[key].with(seq)
	} else if rest := sets[key].without(seq); len(rest) > 0 {
		sets[key] = rest
	} else {
		delete(sets, key)
	}
}

// logIndex is the write-back log in memory. It follows from the records alone, but for hints. core.mu guards it. A record is never changed: a new
// one takes its place.
type logIndex struct {
	records    map[uint64]*Record
	mounts     map[int64]*mountLog // that have records
	byFile     map[int64]seqs      // that have the id in File, Over, Source or Multipart
	held       seqs
	following  seqs  // early uploads that follow their files, and that no patch has taken
	smallBytes int64 // of the puts that may have content
	none       mountLog
}

// mountLog is the part of one mount.
type mountLog struct {
	records   map[uint64]*Record // of all mounts
	all       seqs
	at        map[string]seqs // by their names
	below     map[string]seqs // by each directory above their names, but for the root
	ranked    map[rankKey]seqs
	parked    map[Park]int        // counts records by their reason
	lastWrite map[clientDir]int64 // a hint, see [overtaking]
	dirMoves  int
	changes   int64
	bytes     int64
}

func readRecords(tx *bbolt.Tx) *logIndex {
	l := &logIndex{records: map[uint64]*Record{}, mounts: map[int64]*mountLog{}, byFile: map[int64]seqs{}}
	cursor := tx.Bucket(pending.bucket()).Cursor()
	for k, v := cursor.First(); k != nil; k, v = cursor.Next() {
		seq, _ := splitNumber(string(rune(pending)) + string(k))
		l.index(decodeRecord(seq, v), true)
	}
	return l
}

// of is the part of a mount, to be read.
func (l *logIndex) of(mount int64) *mountLog {
	if m := l.mounts[mount]; m != nil {
		return m
	}
	return &l.none
}

func (m *mountLog) empty() bool { return len(m.all) == 0 }

// replace puts a record in the place of another with the same number.
func (l *logIndex) replace(old, r *Record) {
	if old.indexed() == r.indexed() {
		l.records[r.Seq] = r
		l.mounts[r.Mount].parked[old.Park]--
		l.mounts[r.Mount].parked[r.Park]++
		return
	}
	l.index(old, false)
	l.index(r, true)
}

// indexed is the part of a record that decides where the index has it.
func (r *Record) indexed() Record {
	return Record{
		Kind: r.Kind, Name: r.Name, From: r.From, File: r.File, Over: Stored{File: r.Over.File}, Source: Stored{File: r.Source.File},
		Dir: r.Dir, Length: r.Length, Link: r.Link, Client: r.Client, Copied: r.Copied, Renamed: r.Renamed, Held: r.Held, Doubted: r.Doubted,
		Multipart: r.Multipart, Binding: r.Binding, Conditional: r.Conditional,
	}
}

// index adds a record, or takes it out.
func (l *logIndex) index(r *Record, add bool) {
	m := l.mounts[r.Mount]
	if m == nil {
		m = &mountLog{records: l.records, at: map[string]seqs{}, below: map[string]seqs{}, ranked: map[rankKey]seqs{}, parked: map[Park]int{}}
		l.mounts[r.Mount] = m
	}
	sign, change := int64(1), seqs.with
	if l.records[r.Seq] = r; !add {
		sign, change = -1, seqs.without
		delete(l.records, r.Seq)
	}
	m.all = change(m.all, r.Seq)
	m.parked[r.Park] += int(sign)
	if r.Held != "" {
		l.held = change(l.held, r.Seq)
	}
	if (r.Binding == Follows || r.Binding == Pinned) && r.File == 0 {
		l.following = change(l.following, r.Seq)
	}
	for _, id := range []int64{r.File, r.Over.File, r.Source.File, r.Multipart} {
		if id != 0 {
			edit(l.byFile, id, r.Seq, add)
		}
	}
	for _, name := range r.Names() {
		edit(m.at, name, r.Seq, add)
		for dir := parentName(name); dir != ""; dir = parentName(dir) {
			edit(m.below, dir, r.Seq, add)
		}
	}
	for key := range r.rankKeys() {
		edit(m.ranked, key, r.Seq, add)
	}
	if r.Kind == Move && r.Dir {
		m.dirMoves += int(sign)
	}
	if r.IsChange() {
		m.changes += sign
	}
	if m.bytes += sign * r.Bytes(); r.Bytes() <= MaxContent {
		l.smallBytes += sign * r.Bytes()
	}
	if m.empty() {
		delete(l.mounts, r.Mount)
	}
}

// recordOf is the first record of a kind about a file, or nil.
func (l *logIndex) recordOf(file int64, kind RecordKind) *Record {
	for _, seq := range l.byFile[file] {
		if r := l.records[seq]; r.Kind == kind && r.File == file {
			return r
		}
	}
	return nil
}

// putOf is the record that needs the bytes of a file, or nil.
func (l *logIndex) putOf(file int64) *Record {
	if r := l.recordOf(file, Put); r != nil && r.Held == "" {
		return r
	}
	return nil
}

// changing says whether a record will give the stored object of a file another version.
func (l *logIndex) changing(file int64) bool {
	return slices.ContainsFunc(l.byFile[file], func(seq uint64) bool { return l.records[seq].File == file })
}
