package rolestest

import "goosefs/raftlog"

// UseSmallJournals makes masters start faster: each start reads a whole segment of the journal, even an empty one. The setting holds for
// the whole process, so call it in TestMain.
func UseSmallJournals() { raftlog.SetSegmentBytes(2 << 20) }
