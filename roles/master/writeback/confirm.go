package writeback

import (
	"context"
	"time"
)

// confirmedFor is how long the word of a quorum holds. It is far less than an election takes.
const confirmedFor = 100 * time.Millisecond

// confirm is called right before a request that changes the store. The log cannot undo that.
func (t *try) confirm(tasks ...*task) error {
	err := context.Cause(t.ctx)
	if err == nil {
		err = t.askQuorum()
	}
	if err == nil {
		err = stopped(t.mountOf(t.mount.ID))
	}
	if err != nil {
		return judged{err, later}
	}
	for _, k := range tasks {
		k.asked, k.askedAt = true, time.Now()
	}
	return nil
}

// guard is the [ufs.WithGuard] of a try. It ends the try of a master that was paused or held up since confirm, and leads no more.
func (t *try) guard() {
	if at := t.confirmed.Load(); at != nil && time.Since(*at) < confirmedFor {
		return
	}
	if err := t.askQuorum(); err != nil {
		t.cancel(err)
	}
}

func (t *try) askQuorum() error {
	asked := time.Now()
	err := t.Leader.Confirm(t.ctx)
	if err == nil {
		t.confirmed.Store(&asked)
	}
	return err
}
