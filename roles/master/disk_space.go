package master

import (
	"goosefs/metastore"
	"goosefs/raftlog"
	"goosefs/wire"
)

// checkDiskSpace refuses what would have to be written to a full disk. Whoever changes an under file system first asks before
// that. If only this master's disk is full, another one is about to lead, and the client tries again.
func (m *Master) checkDiskSpace() error {
	full := m.store.Full() || m.raft.Full()
	switch {
	case m.quorum.DisksFull(), full && len(m.raft.Members()) < 3:
		return raftlog.ErrFull
	case full:
		return wire.NotLeader("")
	}
	return nil
}

// logsOnFullDisk reports whether a command may use the journal's spare, and takes that: it only records what an under file system
// has, and reads need it.
func (m *Master) logsOnFullDisk(c command) bool {
	switch c := c.(type) {
	case metastore.LoadEntries:
	case metastore.SetAttribute:
		if !c.FromSource {
			return false
		}
	default:
		return false
	}
	return m.raft.TakeSpare(len(c.Encode()))
}
