package up

import (
	"context"
	"errors"
	"fmt"
	"io"
	"syscall"
	"time"

	"goosefs/internal/client"
)

// failingFor is how long changes may fail before a stop no longer waits for them.
const failingFor = 10 * time.Second

// noWaitSignal tells a running `up` to stop without waiting for pending changes.
const noWaitSignal = syscall.SIGUSR1

// drain waits until the under file systems have all pending changes. Masters that do not answer at once are not waited for.
func drain(ctx context.Context, c cluster, say func(format string, args ...any)) error {
	soon, cancel := context.WithTimeout(ctx, silent)
	defer cancel()
	b, err := c.Backlog(soon, "/", 0)
	if err != nil || len(b.Mounts) == 0 {
		return err
	}
	return c.Drain(ctx, "/", failingFor, client.ProgressLines(say))
}

// drain is the part of a stop between the end of the mount and that of the workers. What is not stored by then stays in the folder.
func (u *session) drain() {
	if !u.served {
		return
	}
	if err := drain(u.patient, u.masters, u.say); err != nil {
		if u.patient.Err() != nil {
			err = errors.New("did not wait for pending changes")
		}
		u.warn("%v; keep %s: the next `goosefs up` goes on with what is pending", err, short(u.layout.Dir))
	}
}

// beforeDown waits for the pending changes of a running cluster, and refuses its stop if they are stuck. Without wait it only tells
// `up` not to wait either.
func beforeDown(ctx context.Context, l layout, wait bool, out io.Writer, dial func(*Record) (cluster, error)) error {
	r, err := loadRecord(l.record())
	if err != nil || r == nil {
		return err
	}
	say := func(format string, args ...any) { fmt.Fprintf(out, format+"\n", args...) }
	unknown := func(why any) { say("cannot tell whether changes are pending, so keep %s: %v", short(l.Dir), why) }
	if !r.Up.alive() {
		if r.Up != nil {
			unknown("`goosefs up` has died; to store them, run it again, and then `goosefs down`")
		}
		return nil
	}
	if !wait {
		return r.Up.signal(noWaitSignal, false)
	}
	c, err := dial(r)
	if err != nil {
		return err
	}
	defer c.Close()
	err = drain(ctx, c, say)
	if _, stuck := errors.AsType[*client.StuckError](err); stuck {
		return fmt.Errorf("%w; or add --no-wait to stop the cluster and keep the changes in %s for the next `goosefs up`", err, short(l.Dir))
	}
	if err != nil { // a broken cluster can be stopped, too
		unknown(err)
	}
	return ctx.Err()
}
