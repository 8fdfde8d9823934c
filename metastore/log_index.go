package metastore

import (
	"slices"

	"go.etcd.io/bbolt"
)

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

// logIndex is the write-back log in memory. It follows from the records alone, but for hints. Store.mu guards it. A record is never changed: a new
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
