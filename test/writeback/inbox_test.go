package writeback

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"goosefs/internal/client"
)

const inbox = "inbox"

// style is how a program writes a file of the inbox.
type style string

const (
	plain      style = "plain"
	redirected style = "redirected" // copies of its descriptor are closed on the way
	synced     style = "synced"     // after its first write
	logged     style = "logged"     // with O_APPEND
	orphaned   style = "orphaned"   // its host dies before the close
)

func allStyles() []style { return []style{plain, redirected, synced, logged, orphaned} }

// delivery is a file of the inbox. The world's lock guards it.
type delivery struct {
	style style
	data  []byte
	least int // bytes that the consumer may get; above the length, it may get nothing
	taken []int
}

// consume takes each object of the inbox as soon as it appears. It is called with the world's lock held.
func (w *world) consume() {
	for name, d := range w.inbox {
		info, err := w.mem.Stat(context.Background(), name)
		if err != nil {
			continue
		}
		info.Name = name
		got := w.bytesAt(info)
		w.mem.Delete(name)
		w.note("consumer: take %s, %d bytes", name, len(got))
		w.counts["files taken by the consumer"]++
		if d.taken = append(d.taken, len(got)); len(got) < d.least || !bytes.HasPrefix(d.data, got) {
			w.complain("the consumer gets %s unfinished: %d of %d bytes", name, len(got), len(d.data))
		}
	}
}

// checkInbox is called when nothing is pending. A put whose answer was lost finds its object gone, and is repeated.
func (w *world) checkInbox() {
	for name, d := range w.inbox {
		most := map[style]int{synced: 3, logged: 2}[d.style]
		n := len(d.taken)
		if n == 0 || d.taken[n-1] != len(d.data) || n > max(most, 1) && w.plan.Steps == 0 {
			w.complain("%s has %d bytes, and the consumer got %v", name, len(d.data), d.taken)
		}
	}
}

func (w *world) fillInbox() {
	r := random(w.plan.Seed, 7)
	w.deliver(oneOf(r, small, medium*8), oneOf[time.Duration](r, 1, 4)*time.Second, oneOf(r, allStyles()...), oneOf(r, allStyles()...))
}

// deliver has a host for each style write one file, with pauses.
func (w *world) deliver(length int, pause time.Duration, all ...style) {
	w.locked(func() { w.mem.MakeDir(inbox); w.inbox = map[string]*delivery{} })
	var hosts sync.WaitGroup
	defer hosts.Wait()
	for i, s := range all {
		name, d := fmt.Sprintf("%s/%s-%d", inbox, s, i), &delivery{style: s, data: bytes.Repeat(noise()[i:][:length/2], 2), least: length + 1}
		w.locked(func() { w.inbox[name] = d })
		a := w.newActor(100+i, client.AsyncThrough)
		if _, err := a.fs.Reserve(a.ctx); err != nil { // see world.run
			w.fail("reserve: %v", err)
		}
		hosts.Go(func() {
			if err := a.writeSlowly(name, d, pause); err != nil {
				w.fail("%s: %s: %v", a.name, name, err)
			}
		})
	}
}

// writeSlowly makes the calls of a mount.
func (a *actor) writeSlowly(name string, d *delivery, pause time.Duration) error {
	ctx, m := a.ctx, a.startMount()
	defer m.stop()
	allow := func(least int) { a.w.locked(func() { d.least = min(d.least, least) }) }
	if _, err := a.fs.Stat(ctx, "/"+inbox, client.StatOptions{Sync: true}); err != nil {
		return err
	}
	f, err := m.create(ctx, name)
	if err != nil {
		return err
	}
	const steps = 4
	for step, at := 0, 0; step < steps && err == nil; step++ {
		if d.style == redirected {
			err = f.FlushCopy(ctx, "", nil)
		}
		time.Sleep(pause)
		end := len(d.data) - (steps-1-step)*len(d.data)/16
		var written error
		if d.style == logged {
			allow(1)
			_, written = f.Append(d.data[at:end], 0)
		} else {
			_, written = f.WriteAt(d.data[at:end], int64(at))
		}
		if at, err = end, errors.Join(err, written); d.style == synced && step == 0 {
			allow(end)
			err = errors.Join(err, f.Sync(ctx, ""))
		}
		_, _ = a.fs.Stat(ctx, "/"+name, client.StatOptions{Sync: true}) // as a refresh does
	}
	if allow(len(d.data)); d.style == orphaned {
		defer f.Close()
		return errors.Join(err, f.Share(ctx, ""))
	}
	return errors.Join(err, f.FlushCopy(ctx, "", nil), f.Release(ctx, "", func() {}))
}

// The writers outlast every wait of the leader.
func TestSlowWritersAndAConsumer(t *testing.T) {
	for _, length := range []int{small, 2 * large} {
		t.Run(fmt.Sprint(length), func(t *testing.T) {
			direct(t, func(w *world, _, _ *actor, _ *area) { w.deliver(length, 25*time.Second, allStyles()...) })
		})
	}
}

// In this seed a new leader finds the object of a synced file gone before the file's writer has reconnected.
func TestConsumerDuringAnElection(t *testing.T) { runSeeds(t, 899, 1) }
