package core

import (
	"context"
	"sync"
)

// UnansweredCuts are the patches under way that shorten a file. Their answer waits until other mounts have published their appended bytes.
// So those must not wait for that answer, and a demand names the patches that are applied.
type UnansweredCuts struct {
	files sync.Map // the file's number, by the id of the patch
}

// Add notes a patch until its call ends.
func (u *UnansweredCuts) Add(call context.Context, id, file int64) {
	u.files.Store(id, file)
	context.AfterFunc(call, func() { u.files.Delete(id) })
}

func (u *UnansweredCuts) Of(file int64) (ids []int64) {
	for id, number := range u.files.Range {
		if number == file {
			ids = append(ids, id.(int64))
		}
	}
	return ids
}
