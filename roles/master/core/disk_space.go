package core

import (
	"goosefs/internal/wire"
	"goosefs/metastore"
	"goosefs/raftlog"
)

// CheckDiskSpace refuses what would have to be written to a full disk. Whoever changes an under file system first asks before
// that. If only this master's disk is full, another one is about to lead, and the client tries again.
func (co *Core) CheckDiskSpace() error {
	full := co.Store.Full() || co.Raft.Full()
	switch {
	case co.Quorum.DisksFull(), full && len(co.Raft.Members()) < 3:
		return raftlog.ErrFull
	case full:
		return wire.NotLeader("")
	}
	return nil
}

// logsOnFullDisk reports whether a command may use the journal's spare, and takes that: it only records what an under file system
// has, and reads need it.
func (co *Core) logsOnFullDisk(c command) bool {
	switch c := c.(type) {
	case metastore.LoadEntries:
	case metastore.SetAttribute:
		if !c.FromSource {
			return false
		}
	default:
		return false
	}
	return co.Raft.TakeSpare(len(c.Encode()))
}
