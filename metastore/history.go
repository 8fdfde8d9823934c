package metastore

// History counts the changes of a file's bytes, and says which of them last did what other writers must know of.
type History struct {
	Revision  int64 // 0 for a file that is as it was made or found
	Edited    int64 // changed or removed bytes that were there
	Emptied   int64 // made the file empty first
	Rewritten int64 // left only bytes of rewrites, see [PatchFile.Rewrite]
}

// rewritten is the history after all of the file was replaced.
func (h History) rewritten() History {
	next := h.Revision + 1
	return History{next, next, next, next}
}

// OnlyRewrites says whether all bytes of the file are of rewrites. If not, it has work that a rewrite must not remove.
func (h History) OnlyRewrites() bool { return h.Rewritten == h.Revision }

// cuts says whether a writer that has emptied the file at revision base, in its own view, still does so when its change arrives. It does
// not if the file has been empty since, so that all of it is other writers' new work.
func (h History) cuts(base int64, wasEmpty bool) bool {
	return h.Revision == base || !wasEmpty && h.Emptied <= base
}
