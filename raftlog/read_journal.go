package raftlog

import (
	"errors"
	"io"
	"os"
	"path/filepath"

	"goosefs/internal/glob"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
)

// JournalEntry is a command as a journal has it.
type JournalEntry struct {
	Index, Term uint64
	Command     []byte
}

// ReadJournal visits the commands in a journal folder, in the order in which they were written, and opens nothing for
// writing: a member may be at work there. A command that a new leader replaced comes before its replacement, with the same
// index. Reading ends where the journal does, or at a record that is being written.
func ReadJournal(dir string, visit func(JournalEntry) error) error {
	found, err := journals(dir)
	if err != nil {
		return err
	}
	if len(found) == 0 {
		return &os.PathError{Op: "read journal", Path: dir, Err: os.ErrNotExist}
	}
	return readEntries(filepath.Join(dir, journalName(found[0])), func(e *raftpb.Entry) error {
		if _, _, command, ok := decodeEntry(e.GetData()); ok && e.GetType() == raftpb.EntryNormal {
			return visit(JournalEntry{e.GetIndex(), e.GetTerm(), command})
		}
		return nil
	})
}

// readEntries is [ReadJournal] for entries of all types.
func readEntries(journal string, visit func(*raftpb.Entry) error) error {
	segments, err := glob.In(journal, "*.wal")
	if err != nil {
		return err
	}
	for i, path := range segments {
		if err := readSegment(path, i == len(segments)-1, visit); err != nil {
			return err
		}
	}
	return nil
}

func readSegment(path string, last bool, visit func(*raftpb.Entry) error) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	decoder := wal.NewDecoder(fileutil.NewFileReader(f))
	for {
		var rec walpb.Record
		at := decoder.LastOffset()
		switch err := decoder.Decode(&rec); {
		case errors.Is(err, io.EOF), err != nil && last:
			return nil
		case err != nil:
			return damaged(path, at, err.Error())
		}
		switch rec.GetType() {
		case wal.CrcType:
			decoder.UpdateCRC(rec.GetCrc())
		case wal.EntryType:
			var e raftpb.Entry
			if !strictly(rec.GetData(), &e) {
				return damaged(path, at, "an entry cannot be read")
			}
			if err := visit(&e); err != nil {
				return err
			}
		}
	}
}
