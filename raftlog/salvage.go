package raftlog

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"

	"goosefs/internal/host"

	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
)

// remains is what can still be read of a damaged journal, for [Force]. A member that is alone has nobody to copy the log from.
//
// Each record's checksum continues that of the record before it, so records behind the damage can be verified too. Damage to entries that
// the state machine has costs nothing. Otherwise the log ends at the first entry that is missing, as later commands may depend on it.
type remains struct {
	survey             // its mark is where the state machine is
	members membership // as of the last mark and change that are intact
}

// salvage reads the remains of the journal in cfg.Dir, and keeps its segments in a folder beside it.
func salvage(cfg Config, id Identity, epoch uint64) (*recovered, error) {
	found, err := journals(cfg.Dir)
	if err != nil {
		return nil, err
	}
	j := &journal{dir: cfg.Dir, path: filepath.Join(cfg.Dir, journalName(found[0])), head: header{id.ClusterID, id.ID, id.Members, id.Recovery}}
	segments, err := host.FindIn(j.path, "*.wal")
	if err != nil {
		return nil, err
	}
	applied := max(genesisIndex, cfg.StateMachine.Applied())
	book, _ := readBook(j.path, j.head) // if it is damaged, only addresses of removed members are lost
	m := remains{survey{mark: &walpb.Snapshot{Index: &applied}}, membership{voters: []uint64{id.ID}, book: joined(id.Members, book)}}
	m.reach(readSynced(j.path).Last)
	for _, path := range segments {
		if err := readWhole(path, func(_ *os.File, whole []byte) error { m.gather(whole); return nil }); err != nil {
			return nil, err
		}
	}
	if len(m.members.voters) > 1 {
		return nil, invalid(cfg.Dir, "this member is not alone, so the others have its log. %s", wayOut)
	}
	kept := filepath.Join(cfg.Dir, fmt.Sprint("damaged-", epoch))
	if err := keep(segments, filepath.Join(kept, filepath.Base(j.path))); err != nil {
		return nil, err
	}
	if last := m.last().Index; last < m.highest.Index {
		cfg.Log.Error("changes are lost with the damaged journal", "first", last+1, "last", m.highest.Index, "kept", kept)
	} else {
		cfg.Log.Warn("found no change that is lost with the damaged journal", "last", last, "kept", kept)
	}
	return &recovered{journal: j, state: &raftpb.HardState{Term: &m.highest.Term}, mark: m.mark, entries: m.entries, applied: applied, membership: m.members}, nil
}

// gather takes in the records of a segment whose checksums are right.
func (m *remains) gather(segment []byte) {
	var sum uint32
	for len(segment) >= frameBytes {
		size := frameBytes
		var rec walpb.Record
		if length, body := frame(segment); length > 0 && align(length) <= len(body) && strictly(body[:length], &rec) {
			if rec.GetType() != wal.CrcType && rec.GetCrc() == crc32.Update(sum, castagnoli(), rec.GetData()) {
				m.take(&rec)
			}
			sum, size = rec.GetCrc(), size+align(length)
		}
		segment = segment[size:]
	}
}

func (m *remains) take(rec *walpb.Record) {
	var e raftpb.Entry
	var mark walpb.Snapshot
	switch {
	case rec.GetType() == wal.SnapshotType && strictly(rec.GetData(), &mark) && mark.GetIndex() > 0:
		m.members = membershipOf(mark.GetConfState(), m.members.book)
	case rec.GetType() == wal.EntryType && strictly(rec.GetData(), &e) && (e.GetType() == raftpb.EntryNormal || understood(&e)):
		m.reach(Position{e.GetTerm(), e.GetIndex()})
		m.entries = m.entries[:m.countBelow(e.GetIndex())]
		if e.GetIndex() == m.last().Index+1 && len(m.members.voters) == 1 { // among several voters, a damaged entry may have replaced it
			m.entries = append(m.entries, &e)
		}
		if _, c, ok := decodeChange(&e); ok {
			m.members = m.members.with(c)
		}
	}
}

// keep gives files a second name in the folder to.
func keep(paths []string, to string) error {
	if err := os.MkdirAll(to, 0o700); err != nil {
		return err
	}
	for _, path := range paths {
		if err := os.Link(path, filepath.Join(to, filepath.Base(path))); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return errors.Join(syncDir(to), syncDir(filepath.Dir(to)))
}
