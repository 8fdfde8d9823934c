package raftlog

import "goosefs/internal/meter"

// latencies are how long the log takes.
type latencies struct {
	sync   meter.Histogram // of a batch to the disk
	commit meter.Histogram // from a proposal to its result
}

// SyncLatency is how long it took to write a batch of the journal to the disk.
func (l *Log) SyncLatency() meter.Distribution { return l.latencies.sync.Read() }

// CommitLatency is how long commands took that this member proposed, until they were applied here.
func (l *Log) CommitLatency() meter.Distribution { return l.latencies.commit.Read() }
