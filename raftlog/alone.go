package raftlog

// AlwaysAlone reports whether the log has only ever had one member, as far as it is applied.
func (l *Log) AlwaysAlone() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.mu.membership.book) == 1
}
