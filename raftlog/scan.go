package raftlog

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"syscall"

	"goosefs/internal/host"

	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// survey is what a journal holds. It is the only reader of the log: whoever starts from a journal, recovers, checks or shows it
// gets its entries from here.
//
// etcd's own reader is not believed. Its checksum does not cover a record's type, a length of zero ends a segment whatever follows,
// and a length that reaches beyond the file counts as torn. It also skips the entries up to a mark, and so misses that they
// have replaced entries behind the mark.
type survey struct {
	path    string
	header  []byte            // the same in all segments
	state   *raftpb.HardState // the last one
	mark    *walpb.Snapshot   // the last one; the log begins behind it
	entries []*raftpb.Entry   // behind the mark, without a gap, and without those that a later leader has replaced
	highest Position          // of all entries and marks, also replaced entries
	end     place             // behind the last valid record
	torn    int64             // how many bytes from end on belong to a write that was never finished

	history bool            // keep the entries up to the mark, as far as the segments still have them
	earlier []*raftpb.Entry // those
}

// place is an offset in a segment.
type place struct {
	path string
	at   int64
}

// last is where the log ends.
func (s *survey) last() Position { return endOf(s.mark, s.entries) }

// surveyFolder reads the journal that counts in a Config.Dir, where a member may be at work. If there is none, the error is
// [os.ErrNotExist] and the survey nil. Otherwise the results are those of [surveyJournal].
func surveyFolder(dir string, history bool) (*survey, error) {
	var before error
	for {
		found, err := journals(dir)
		if err != nil {
			return nil, err
		}
		if len(found) == 0 {
			return nil, fault("read journal", dir, os.ErrNotExist)
		}
		// A write that overtakes the reader looks like damage, but only damage looks the same twice.
		s, err := surveyJournal(filepath.Join(dir, journalName(found[0])), history)
		if err == nil || before != nil && before.Error() == err.Error() {
			return s, err
		}
		before = err
	}
}

// surveyJournal reads all bytes of the journal in the folder path, and changes nothing. Damage is an *fs.PathError that names the file,
// the offset and the way out. With an error, the survey has what precedes it.
func surveyJournal(path string, history bool) (*survey, error) {
	s := &survey{path: path, state: &raftpb.HardState{}, history: history}
	synced := readSynced(path) // first: the segments only grow
	segments, err := host.FindIn(path, "*.wal")
	if err != nil {
		return s, fault("read journal", path, err)
	}
	if len(segments) == 0 {
		return s, refuse(path, syscall.EIO, "the journal has no segments. %s", wayOut)
	}
	var sum uint32
	for i, segment := range segments {
		err := readWhole(segment, func(f *os.File, whole []byte) (err error) {
			sum, err = s.records(f, whole, sum, i == 0, i == len(segments)-1)
			return err
		})
		if err != nil {
			return s, err
		}
	}
	switch {
	case !synced.within(s):
		return s, damaged(s.end.path, s.end.at, fmt.Sprintf("the journal ends here, but it was synced up to entry %d in term %d", synced.Last.Index, synced.Term))
	case s.mark == nil:
		return s, refuse(path, syscall.EIO, "the journal has no start mark. %s", wayOut)
	case len(s.entries) > 0 && s.entries[0].GetIndex() != s.mark.GetIndex()+1:
		return s, damaged(segments[0], 0, "the segment before this one is missing")
	}
	return s, nil
}

// copyOf lets etcd's decoder read a file's bytes from memory, so that it sees the same ones as [judge].
type copyOf struct {
	*bytes.Reader
	file *os.File
}

func (c copyOf) FileInfo() (fs.FileInfo, error) { return c.file.Stat() }

// records reads the records of a segment: f, of which whole has the bytes. It should continue the checksum sum, and the
// result is the checksum at its end.
func (s *survey) records(f *os.File, whole []byte, sum uint32, first, last bool) (_ uint32, err error) {
	path := f.Name()
	decoder := wal.NewDecoder(copyOf{bytes.NewReader(whole), f})
	n := 0
	for ; ; n++ {
		var rec walpb.Record
		at := decoder.LastOffset()
		if b := whole[at:]; len(b) >= frameBytes && !wellFramed(b) {
			break
		}
		if err = decoder.Decode(&rec); err != nil {
			break
		}
		if rec.GetType() == wal.CrcType {
			if n != 0 || (!first && rec.GetCrc() != sum) {
				return 0, damaged(path, at, "the segment does not continue the previous one")
			}
			decoder.UpdateCRC(rec.GetCrc())
		} else if n == 0 {
			return 0, damaged(path, at, "the segment does not begin with a checksum")
		} else if text := s.record(&rec); text != "" {
			return 0, damaged(path, at, text)
		}
	}
	if n == 0 {
		return 0, damaged(path, 0, "the segment has no valid record")
	}
	s.end = place{path, decoder.LastOffset()}
	rest := whole[s.end.at:]
	verdict, text := judge(rest, s.end.at, err)
	switch {
	case verdict == damage:
		return 0, damaged(path, s.end.at, text)
	case verdict == torn && !last:
		return 0, damaged(path, s.end.at, "invalid record before the last segment")
	case verdict == torn:
		s.torn = int64(cmp.Or(len(bytes.TrimRight(rest, "\x00")), len(rest)))
	}
	return decoder.LastCRC(), nil
}

func damaged(path string, at int64, text string) error {
	return &os.PathError{Op: "read journal", Path: path, Err: &reason{fmt.Sprintf("damaged at byte %d: %s", at, text), ErrDamaged}}
}

// wayOut is what to do about a folder that cannot be used. A copy from before would be worse than nothing: it has
// forgotten what this member promised to the others since.
const wayOut = "Run: goosefs fsadmin journal rejoin (empties this master's folders; it joins the other masters again)"

// record takes in one good record, or says why it cannot belong here.
func (s *survey) record(rec *walpb.Record) string {
	switch rec.GetType() {
	case wal.MetadataType:
		if s.header != nil && !bytes.Equal(s.header, rec.GetData()) {
			return "the segments belong to different members"
		}
		s.header = rec.GetData()
	case wal.EntryType:
		var e raftpb.Entry
		switch {
		case !strictly(rec.GetData(), &e) || e.GetTerm() == 0:
			return "invalid entry"
		case e.GetType() != raftpb.EntryNormal && !understood(&e):
			return "an entry of kind " + e.GetType().String() + " was written by a newer version of goosefs"
		case len(s.entries) > 0 && e.GetIndex() > s.last().Index+1:
			return "entries are missing"
		case e.GetIndex() <= s.mark.GetIndex():
			return "an entry replaces a committed one"
		}
		s.entries = append(s.entries[:s.countBelow(e.GetIndex())], &e)
		s.reach(Position{e.GetTerm(), e.GetIndex()})
	case wal.StateType:
		var state raftpb.HardState
		if !strictly(rec.GetData(), &state) || state.GetTerm() < s.state.GetTerm() {
			return "unexpected hard state"
		}
		s.state = &state
	case wal.SnapshotType:
		var mark walpb.Snapshot
		if !strictly(rec.GetData(), &mark) {
			return "invalid mark"
		}
		if mark.GetIndex() > s.mark.GetIndex() && mark.GetIndex() <= s.state.GetCommit() { // etcd begins each WAL with a mark at 0
			s.begin(&mark)
		}
	default:
		return "unknown record type"
	}
	return ""
}

// begin lets the log begin behind a mark.
func (s *survey) begin(mark *walpb.Snapshot) {
	n := s.countBelow(mark.GetIndex() + 1)
	if s.history {
		s.earlier = append(s.earlier, s.entries[:n]...)
	}
	s.mark, s.entries = mark, slices.Delete(s.entries, 0, n)
	s.reach(Position{mark.GetTerm(), mark.GetIndex()})
}

// countBelow returns how many of the entries have a lower index.
func (s *survey) countBelow(index uint64) int {
	return sort.Search(len(s.entries), func(i int) bool { return s.entries[i].GetIndex() >= index })
}

func (s *survey) reach(p Position) {
	if p.Compare(s.highest) > 0 {
		s.highest = p
	}
}

// strictly parses data, refusing fields that the message does not have.
func strictly(data []byte, m proto.Message) bool {
	return proto.Unmarshal(data, m) == nil && len(m.ProtoReflect().GetUnknown()) == 0
}

// castagnoli is the polynomial of every checksum here; making the table is cheap, the package crc32 keeps it.
func castagnoli() *crc32.Table { return crc32.MakeTable(crc32.Castagnoli) }

// verdict is what the bytes behind the last valid record of a segment are.
type verdict int

const (
	clean  verdict = iota // nothing but preallocated zeros
	torn                  // a write that was not finished
	damage                // once synced, and changed since
)

const (
	sectorBytes    = 512 // what a disk writes whole or not at all
	frameBytes     = 8   // the length in front of each record
	maxRecordBytes = 256 << 20
)

// judge decides what the bytes behind the last good record are. end is their offset in the file, err what
// the decoder said of them. The package comment has the rule about batches.
func judge(rest []byte, end int64, err error) (verdict, string) {
	if 0 < len(rest) && len(rest) < frameBytes { // even if they are zeros: etcd cannot read a part of a length
		return torn, ""
	}
	if bytes.Count(rest, []byte{0}) == len(rest) { // up to a whole segment: Count is vectorized
		return clean, ""
	}
	if !unfinished(rest, end) {
		if err == nil || errors.Is(err, io.EOF) {
			return damage, "invalid record"
		}
		return damage, err.Error()
	}
	batches := 0
	for at := align(end+1) - int(end); at+frameBytes <= len(rest); {
		rec, size := wholeRecord(rest[at:])
		if rec == nil {
			at += frameBytes
			continue
		}
		if batches > 0 {
			return damage, "invalid record before synced ones"
		}
		if rec.GetType() != wal.EntryType {
			batches++
		}
		at += size
	}
	return torn, ""
}

// unfinished reports whether rest begins with a record of which a part never reached the disk: the file
// ends in it, or a whole sector of it is still zero. Anything else in it must be consistent.
func unfinished(rest []byte, end int64) bool {
	toSector := func(at int64) int { return int(sectorBytes - (end+at)%sectorBytes) }
	if n := min(toSector(0), len(rest)); allZero(rest[:n]) {
		return true
	}
	length, body := frame(rest)
	if length <= 0 || length > maxRecordBytes || !wellFramed(rest) {
		return false
	}
	if size, head, ok := declared(rest[frameBytes:]); ok && size != length {
		n := toSector(0)
		if frameBytes+head <= n || !allZero(rest[n:min(n+sectorBytes, len(rest))]) {
			return false // the length changed, not the data
		}
	}
	if align(length) > len(body) {
		return true
	}
	for at := 0; at < int(length); {
		n := min(toSector(int64(frameBytes+at)), len(body)-at) // also beyond the record, whose own last bytes may be zeros
		if allZero(body[at : at+n]) {
			return true
		}
		at += n
	}
	return false
}

// frame splits a record's length from what follows it.
func frame(b []byte) (length int64, body []byte) {
	var field uint64
	for i := range frameBytes {
		field |= uint64(b[i]) << (8 * i)
	}
	return int64(field &^ (0xff << 56)), b[frameBytes:]
}

// wellFramed reports whether b begins with a length whose highest byte, which says how many bytes of padding
// follow the record, agrees with the rest; or with the zeros of space that was never written.
func wellFramed(b []byte) bool {
	length, _ := frame(b)
	padding := byte(align(length) - int(length))
	if padding != 0 {
		padding |= 0x80
	}
	return b[frameBytes-1] == padding
}

// align rounds up to what records are aligned to.
func align(n int64) int { return int((n + frameBytes - 1) / frameBytes * frameBytes) }

// declared returns the size of a record according to its own fields (type, checksum, data with its length), and how
// many bytes say so.
func declared(body []byte) (size int64, head int, ok bool) {
	for field := protowire.Number(1); field <= 3; field++ {
		number, kind, n := protowire.ConsumeTag(body[head:])
		if n < 0 || number != field {
			return 0, 0, false
		}
		head += n
		value, n := protowire.ConsumeVarint(body[head:])
		if n < 0 {
			return 0, 0, false
		}
		head += n
		if kind == protowire.BytesType {
			return int64(head) + int64(value), head, true
		}
	}
	return 0, 0, false
}

// wholeRecord returns the record that b begins with and its size with padding, or nil. Its checksum cannot be
// known without what came before, so everything else about it must be right.
func wholeRecord(b []byte) (*walpb.Record, int) {
	length, body := frame(b)
	if length <= 0 || length > int64(len(body)) || !wellFramed(b) {
		return nil, 0
	}
	if size, _, ok := declared(body); !ok || size != length {
		return nil, 0
	}
	var rec walpb.Record
	if !strictly(body[:length], &rec) || rec.Crc == nil {
		return nil, 0
	}
	var m proto.Message
	switch rec.GetType() {
	case wal.EntryType:
		m = &raftpb.Entry{}
	case wal.StateType:
		m = &raftpb.HardState{}
	case wal.SnapshotType:
		m = &walpb.Snapshot{}
	default:
		return nil, 0
	}
	if !strictly(rec.GetData(), m) {
		return nil, 0
	}
	return &rec, frameBytes + align(length)
}

func allZero(b []byte) bool { return len(bytes.TrimLeft(b, "\x00")) == 0 }
