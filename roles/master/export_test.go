package master

// AskingForTree is how many callers wait for the listing of a tree that is under way.
func (m *Master) AskingForTree(at string) int { return m.metadata.AskingForTree(at) }

// LastApplied is the index of the last entry of the journal.
func (m *Master) LastApplied() uint64 { return m.store.LastApplied() }
