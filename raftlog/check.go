package raftlog

import (
	"errors"
	"io/fs"
)

// Check returns the present members of a journal, and the error of [Open] for a member at an address that is not the journal's. It changes
// nothing: a member may be at work there.
func Check(dir, address string) (members []Member, err error) {
	s, err := surveyFolder(dir, false)
	if s == nil && errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	h, err := parseHeader(s.path, s.header)
	if err != nil {
		return nil, err
	}
	r := &recovered{journal: &journal{dir: dir, path: s.path, head: h}, mark: s.mark, entries: s.entries, applied: s.last().Index}
	err = r.remember(address)
	return r.membership.present(), err
}
