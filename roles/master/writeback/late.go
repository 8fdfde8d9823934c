package writeback

import (
	"syscall"
	"time"

	"goosefs/metastore"
)

// A store that hangs may carry a request out after its sender has given up. Many stores check no version when they delete, so a late
// removal would take the next file of that name. Therefore such a record ends only some time after the store has answered again.
const (
	hungAfter = 10 * time.Second // a request that fails later than this may still run
	lateLimit = 20 * time.Second // that it gets to end
)

// lateness is what a record knows of its requests that may still run.
type lateness struct {
	hung     bool
	answered time.Time // when the store first answered after that
}

// noteHang is called when a task has been concluded.
func (k *task) noteHang(now time.Time) {
	if k.asked && k.Destructive() && k.err != nil && k.verdict == passing && now.Sub(k.askedAt) >= hungAfter {
		k.late = lateness{hung: true}
	}
}

// outwaits puts a task off, and says so, if its step would end the record while an earlier request may still run.
func (k *task) outwaits(step metastore.Step, now time.Time) bool {
	if !k.late.hung || step.Kind == 0 || step.Unsure {
		return false
	}
	if k.late.answered.IsZero() {
		k.late.answered = now
	}
	if now.Sub(k.late.answered) >= lateLimit {
		return false
	}
	k.verdict, k.err = later, errorf(k.Name, syscall.EAGAIN, "the under file system may still be working on a request that it has not answered")
	return true
}
