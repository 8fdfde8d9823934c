package raftlog

import (
	"path/filepath"
	"syscall"

	"go.etcd.io/raft/v3/raftpb"
)

// Check returns the present members of a journal, and the error of [Open] for a member at an address that is not the journal's. It changes
// nothing: a member may be at work there.
func Check(dir, address string) (members []Member, err error) {
	found, err := journals(dir)
	if err != nil || len(found) == 0 {
		return nil, err
	}
	path := filepath.Join(dir, journalName(found[0]))
	s, err := surveySegments(path)
	if err != nil {
		return nil, err
	}
	h, err := parseHeader(path, s.header)
	if err != nil {
		return nil, err
	}
	r := &recovered{journal: &journal{dir: dir, path: path, head: h}, mark: newestMark(s), applied: s.last}
	if r.mark == nil {
		return nil, refuse(path, syscall.EIO, "the journal has no start mark. %s", wayOut)
	}
	err = readEntries(path, func(e *raftpb.Entry) error {
		for len(r.entries) > 0 && r.entries[len(r.entries)-1].GetIndex() >= e.GetIndex() { // a later leader has replaced them
			r.entries = r.entries[:len(r.entries)-1]
		}
		if e.GetIndex() > r.mark.GetIndex() && e.GetType() != raftpb.EntryNormal {
			r.entries = append(r.entries, e)
		}
		return nil
	})
	if err == nil {
		err = r.remember(address)
	}
	return r.membership.present(), err
}
