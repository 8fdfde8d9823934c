package client

import (
	"errors"
	"slices"
)

// fullError says which worker has no room for a block.
type fullError struct {
	error
	at Location
}

func (e *fullError) Unwrap() error { return e.error }

// passOver says whether a block failed because a worker is full, and can be written to others. That worker gets no more of the file.
func (w *Writer) passOver(err error) bool {
	full, _ := errors.AsType[*fullError](err)
	if full == nil || !w.hasAll() || w.kind.through() || w.isFull(full.at) {
		return false
	}
	w.full = append(w.full, full.at)
	others := slices.DeleteFunc(slices.Clone(w.fs.workers.list(w.ctx)), w.isFull)
	return hostsOf(others) >= max(w.leastCopies(), w.most)
}

func (w *Writer) isFull(at Location) bool { return slices.ContainsFunc(w.full, at.is) }
