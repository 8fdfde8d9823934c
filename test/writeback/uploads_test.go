package writeback

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
	"goosefs/test/need"
	"goosefs/test/standin"
	"goosefs/ufs/object"
)

// TestUploads runs the seeds that the flags name. Without them it rewrites one file for each fate, without any trouble.
func TestUploads(t *testing.T) {
	switch {
	case *seed != 0:
		runPlans(t, *seed, 1, uploadsPlanOf)
	case *seeds != 0:
		runPlans(t, *first, *seeds, uploadsPlanOf)
	default:
		need.Long(t, "uses much processor time")
		runFates(t)
	}
}

func calmUploads() *world {
	return newWorld(plan{
		Seed: 1, Masters: 1, Workers: 1, Bucket: true, Profile: "amazon", Uploads: true, Types: []client.WriteType{client.AsyncThrough},
		Latency: 2 * time.Millisecond, Pause: time.Millisecond,
	})
}

// A bucket may keep a part that it was receiving at the first abort.
func TestUploadWithPartsInFlightIsAbortedTwice(t *testing.T) {
	for name, write := range map[string]func(*actor, *area){
		"early": func(a *actor, in *area) { a.writeEarly(in, "a/f", removed, time.Second) },
		"closed": func(a *actor, in *area) {
			a.writeOf(in, "a/f", 3*large)
			time.Sleep(3 * time.Second)
			a.do(in, change{verb: remove, name: "a/f"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := calmUploads()
			w.script = func(w *world) {
				slow := &trap{fault: pausedWorker, hosts: w.workers(), sprung: make(chan struct{}), over: make(chan struct{})}
				defer close(slow.over)
				w.locked(func() { w.trap = slow })
				write(w.actors[0], w.areaOf("a"))
				if time.Sleep(10 * time.Second); w.vendor.bucket.Asked(standin.Abort) != 2 {
					w.fail("%d aborts, want 2", w.vendor.bucket.Asked(standin.Abort))
				}
			}
			simulate(t, w)
		})
	}
}

func runFates(t *testing.T) {
	w := calmUploads()
	w.script = func(w *world) {
		a, in := w.actors[0], w.areaOf("a")
		for _, end := range allFates() {
			name := fmt.Sprint("a/", end)
			a.writeOf(in, name, medium)
			a.flush(in.name, 0)
			a.writeEarly(in, name, end, time.Second)
		}
	}
	simulate(t, w)
	for _, end := range allFates() {
		if w.counts[end.counter()] != 1 {
			t.Errorf("%d %s, want 1", w.counts[end.counter()], end.counter())
		}
	}
	if w.counts[workersPuts] == 0 {
		t.Errorf("there are no %s", workersPuts)
	}
}

func uploadsPlanOf(seed uint64) plan {
	p, r := planOf(seed), random(seed, 8)
	p.Bucket, p.Uploads, p.Inbox, p.Profile = true, true, false, oneOf(r, "amazon", oneOf(r, object.Profiles()...).Name)
	p.Workers, p.Steps, p.Deaths = oneOf(r, 1, 2, 2), min(p.Steps, 8), r.IntN(1+p.Deaths)
	for range r.IntN(4) {
		f := oneOf(r, killedWorker, killedWorker, pausedWorker, pausedWorker, pausedLeader)
		if p.Faults = append(p.Faults, f); f == pausedLeader {
			p.Masters = 3
		}
	}
	p.Crashes = chance(r, 4)
	return p
}

// fate is what happens to a file after its first parts have left.
type fate string

const (
	closed    fate = "closed"
	headed    fate = "headed" // its first bytes are written last
	renamed   fate = "renamed"
	removed   fate = "removed"
	abandoned fate = "abandoned" // its host dies
)

func allFates() []fate { return []fate{closed, headed, renamed, removed, abandoned} }

func (f fate) counter() string { return fmt.Sprint("files with early parts that were then ", f) }

// upload writes a file whose bytes a worker has to send.
func (a *actor) upload(in *area, name string) bool {
	if in.turn == nil || !chance(a.r, 4) {
		return a.writeOf(in, name, oneOf(a.r, medium, medium, large))
	}
	end := oneOf(a.r, allFates()...)
	if in.name == "jobs" {
		end = oneOf(a.r, closed, headed)
	}
	return a.writeEarly(in, name, end, upTo(a.r, oneOf[time.Duration](a.r, 2, 2, 6)*time.Second))
}

// writeEarly writes most of a file in order, pauses, and lets it meet its fate. It reports whether the name has the file then.
func (a *actor) writeEarly(in *area, name string, end fate, pause time.Duration) bool {
	const header, most = 100, 17 << 20
	w, c, survivor, length := a.w, change{verb: write, name: name}, a, huge
	if end == abandoned {
		a, length = w.newActor(100+a.r.IntN(1e6), client.AsyncThrough), most
	}
	h := a.lookUp(in, c)
	f := a.openEmpty(in, name, h)
	if f == nil {
		return false
	}
	defer a.mount.forget(f)
	w.locked(func() { c.content = w.newVersion(length) })
	w.tell("%s: %v in order, to be %s", a.name, c, end)
	data := bytesOf(c.content, length)
	if end == headed {
		clear(data[:header])
	}
	err := writeInOrder(f, data[:most], 0)
	if time.Sleep(pause); w.vendor.bucket.Parts()[name] > 0 {
		w.locked(func() { w.counts[end.counter()]++ })
	}
	switch end {
	case headed:
		err = errors.Join(err, writeInOrder(f, bytesOf(c.content, header), 0))
	case renamed:
		if to := fmt.Sprint(in.name, "/", int(c.content)); a.doSeen(in, change{verb: rename, from: name, name: to}, h, ", unfinished") {
			c.name = to
			w.locked(func() { in.past[name] = append(in.pastOf(name), c.content, absent) }) // its upload may be completed there
		}
	case removed:
		if a.doSeen(in, change{verb: remove, name: name}, h, "") {
			gone := f.Published()
			gone.Gone = true
			f.Observe(gone)
			_ = writeInOrder(f, data, most) // nobody reads it
			_ = f.Flush(a.ctx, "", nil)
			return false
		}
	case abandoned:
		w.tell("%s dies", a.name)
		a.fs.Close()
		a.mount.stop()
		if time.Sleep(time.Second); survivor.has(c) { // it was published during the pause
			a.call(in, c, h, ", unfinished", func() error { return nil })
		}
		time.Sleep(time.Minute) // until then a flush leaves its file out
		return false
	}
	return a.call(in, c, h, ", closed", func() error {
		return errors.Join(err, writeInOrder(f, data, most), w.despiteOutages(func() error { return f.Flush(a.ctx, "", nil) }))
	}) && c.name == name
}

// openEmpty opens a name with O_CREAT and O_TRUNC, or returns nil.
func (a *actor) openEmpty(in *area, name string, h *harm) (f *draft.File) {
	if a.mount == nil {
		a.mount = a.startMount()
	}
	var err error
	switch {
	case h.target.ID == 0:
		a.call(in, change{verb: create, name: name, content: empty}, h, ", unfinished", func() error {
			if f, err = a.mount.create(a.ctx, name); err == nil {
				err = f.Share(a.ctx, "")
			}
			return err
		})
	case !h.target.Dir && h.target.Symlink == "":
		if f, err = a.mount.rewrite(a.ctx, h.target); err != nil {
			a.w.fail("%s: truncate %s: %v", a.name, name, err)
		}
	}
	if err != nil && f != nil {
		a.mount.forget(f)
		return nil
	}
	return f
}

func writeInOrder(f *draft.File, data []byte, from int) (err error) {
	const piece = 1 << 20
	for at := from; at < len(data) && err == nil; at += piece {
		_, err = f.WriteAt(data[at:min(at+piece, len(data))], int64(at))
		time.Sleep(time.Millisecond)
	}
	return err
}
