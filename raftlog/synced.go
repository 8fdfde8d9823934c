package raftlog

import (
	"encoding/binary"
	"hash/crc32"
	"os"
	"path/filepath"
)

// syncedName is the file in a journal's folder that holds [synced]. etcd warns of every other suffix.
const syncedName = "synced.tmp"

// synced says how far a journal has been on the disk. The segments alone cannot prove that of their last batch: a lost sector or
// a changed bit there can look like a torn write, and a lost end like no write at all.
//
// It is written after each fdatasync of the journal, and is not synced itself. So it never says too much. After the end of a process it
// is exact, and after a power failure it may be some seconds old, or absent.
type synced struct {
	Term, Vote uint64   // of the hard state
	Last       Position // the last entry that was written
}

// within reports whether the journal has everything that was synced.
func (y synced) within(s *survey) bool {
	term := s.state.GetTerm()
	return y.Last.Compare(s.highest) <= 0 && (y.Term < term || y.Term == term && (y.Vote == 0 || y.Vote == s.state.GetVote()))
}

func (y synced) encode() []byte {
	var b []byte
	for _, n := range []uint64{y.Term, y.Vote, y.Last.Term, y.Last.Index} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli()))
}

// readSynced returns the zero value, which every journal satisfies, unless the file is whole.
func readSynced(journal string) (y synced) {
	b, _ := os.ReadFile(filepath.Join(journal, syncedName))
	if _, err := binary.Decode(b, binary.BigEndian, &y); err != nil || string(b) != string(y.encode()) {
		return synced{}
	}
	return y
}

// noteSynced records that the hard state j.saved and the entries up to j.last are on the disk. If that fails, as on a full disk,
// the file says less, which is still true.
func (j *journal) noteSynced() {
	if j.note != nil {
		_, _ = j.note.WriteAt(synced{j.saved.GetTerm(), j.saved.GetVote(), j.last}.encode(), 0)
	}
}
