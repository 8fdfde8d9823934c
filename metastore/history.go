package metastore

// History counts the changes of a file's bytes, and says which of them last did what other writers must know of.
type History struct {
	Revision int64 // 0 for a file that is as it was made or found
	Edited   int64 // changed or removed bytes that were there
	Emptied  int64 // made the file empty first
	Begun    int64 // wrote the first byte, and was not [PatchFile.Partial]
}

// rewritten is the history after all of the file was replaced.
func (h History) rewritten() History {
	next := h.Revision + 1
	return History{next, next, next, next}
}

// cuts says whether a writer that has emptied the file at revision base, in its own view, still does so when its change arrives. It does
// not if the file has been empty since, so that all of it is other writers' new work, unless both have written it from its start.
func (h History) cuts(base int64, wasEmpty, begins bool) bool {
	if h.Revision == base || !wasEmpty && h.Emptied <= base {
		return true
	}
	return begins && h.Begun > base
}
