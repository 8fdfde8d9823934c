package raftlog

import "go.etcd.io/raft/v3/raftpb"

// JournalEntry is a command as a journal has it.
type JournalEntry struct {
	Index, Term uint64
	Command     []byte
}

// ReadJournal visits the commands in a journal folder in the order of the log, and opens nothing for writing: a member may be at
// work there. It leaves out commands that a later leader has replaced. Of a damaged journal it visits those before the damage,
// which it then returns.
func ReadJournal(dir string, visit func(JournalEntry) error) error {
	s, damage := surveyFolder(dir, true)
	if s == nil {
		return damage
	}
	for _, e := range append(s.earlier, s.entries...) {
		if _, _, command, ok := decodeEntry(e.GetData()); ok && e.GetType() == raftpb.EntryNormal {
			if err := visit(JournalEntry{e.GetIndex(), e.GetTerm(), command}); err != nil {
				return err
			}
		}
	}
	return damage
}
