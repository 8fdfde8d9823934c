package writeback

import (
	"syscall"
	"testing"
	"time"

	"goosefs/internal/client"
)

// direct runs a script in an empty store, with the checks of any run. Client 0 writes back, and client 1 writes through.
func direct(t *testing.T, script func(w *world, back, through *actor, in *area)) {
	for name, bucket := range map[string]bool{"folder": false, "bucket": true} {
		t.Run(name, func(t *testing.T) {
			types := []client.WriteType{client.AsyncThrough, client.CacheThrough}
			w := newWorld(plan{Seed: 1, Masters: 1, Workers: 1, Bucket: bucket, Types: types, Latency: 2 * time.Millisecond, Pause: time.Millisecond})
			w.script = func(w *world) { script(w, w.actors[0], w.actors[1], w.areaOf("x")) }
			simulate(t, w)
		})
	}
}

// next has the next request that begins so fail, or lose its answer if err is nil.
func (w *world) next(beginning string, err error) {
	w.locked(func() { w.planned[beginning], w.troubles = err, w.troubles+1 })
}

// streams writes a file as GooseFS's own clients do.
func (a *actor) streams(in *area, name string, length int) bool {
	c := change{verb: create, name: name}
	a.w.locked(func() { c.content = a.w.newVersion(length) })
	return a.call(in, c, &harm{area: in}, " as a stream", func() error { return a.stream(name, bytesOf(c.content, length)) })
}

func TestUploadIsCanceledWhoseBeginWasNotAnswered(t *testing.T) {
	direct(t, func(w *world, _, through *actor, in *area) {
		w.next("begin", nil)
		through.streams(in, "x/f", small)
	})
}

func TestRefusedCancelIsTriedAgain(t *testing.T) {
	direct(t, func(w *world, _, through *actor, in *area) {
		w.next("finish", failure("x/f", syscall.EACCES, "", false))
		w.next("cancel", failure("x/f", syscall.EACCES, "", false))
		through.streams(in, "x/f", small)
	})
}

func TestFailedStreamLeavesNoIncompleteFile(t *testing.T) {
	direct(t, func(w *world, _, through *actor, in *area) {
		w.next("put x/f", nil)
		through.streams(in, "x/f", 0)
	})
}

func TestRenameWaitsForThePutThatItMergesWith(t *testing.T) {
	direct(t, func(_ *world, back, through *actor, in *area) {
		back.writeOf(in, "x/f", small)
		through.do(in, change{verb: rename, from: "x/f", name: "x/g"})
	})
}

func TestHalfRemovedDirectoryIsReadAgainUnderItsNewName(t *testing.T) {
	direct(t, func(w *world, back, through *actor, in *area) {
		through.do(in, change{verb: mkdir, name: "x/d"})
		through.writeOf(in, "x/d/f", small)
		w.next("remove {x/d/f", nil)
		through.do(in, change{verb: removeAll, name: "x/d"})
		back.do(in, change{verb: rename, from: "x/d", name: "x/e"})
	})
}

func TestDroppedDirectoryGoesWithTheLastChangeInIt(t *testing.T) {
	direct(t, func(w *world, back, _ *actor, in *area) {
		back.do(in, change{verb: mkdir, name: "x/d"})
		back.writeOf(in, "x/d/f", small)
		w.locked(func() {
			w.excuse(in, "the outsider writes")
			w.writeOutside("x/d")
			w.store = w.look()
		})
		for _, path := range []string{"/x/d", "/x/d/f"} {
			back.flush("x", 0)
			parked := client.LoggedChange{Path: path, Parked: "conflict"}
			if path != "/x/d" && back.resolve(in, parked, client.KeepGooseFS) == nil {
				w.fail("a file is to be kept below a file")
			}
			if err := back.resolve(in, parked, client.KeepStore); err != nil {
				w.fail("%v", err)
			}
		}
		back.list(in, "x", client.StatOptions{Sync: true})
	})
}

// The rename of a directory in a bucket does not wait for the copy. Other calls on its names do.
func TestRemovalWaitsForTheDirectoryThatHadItsName(t *testing.T) {
	direct(t, func(w *world, back, through *actor, in *area) {
		through.do(in, change{verb: mkdir, name: "x/d"})
		through.writeOf(in, "x/d/f", small)
		back.writeOf(in, "x/d/f", small)
		back.do(in, change{verb: rename, from: "x/d", name: "x/e"})
		back.do(in, change{verb: rename, from: "x/e/f", name: "x/d"})
		through.do(in, change{verb: remove, name: "x/d"})
	})
}

// park has the store refuse a new file until its put is parked, and leaves the refusal in force.
func (a *actor) park(in *area, name string, length int) {
	a.w.locked(func() { a.w.refusal = refusal{toWrite, name} })
	a.writeOf(in, name, length)
	time.Sleep(10 * time.Second)
}

func TestWriteCheckLeavesNoUpload(t *testing.T) {
	for request, err := range map[string]error{"begin x/g": nil, "cancel x/g": failure("x/g", syscall.EAGAIN, "", true)} {
		t.Run(request, func(t *testing.T) {
			direct(t, func(w *world, back, _ *actor, in *area) {
				back.park(in, "x/f", small)
				w.next(request, err)
				back.writeOf(in, "x/g", small)
				if n := w.mem.Uploads(); n > 0 {
					w.fail("%d uploads are left", n)
				}
			})
		})
	}
}

func TestDroppedPutLeavesNoUploadWhoseBeginWasNotAnswered(t *testing.T) {
	direct(t, func(w *world, back, _ *actor, in *area) {
		back.park(in, "x/f", large)
		w.next("begin x/f", nil)
		for w.mem.Uploads() == 0 { // until the next try
			time.Sleep(100 * time.Millisecond)
		}
		w.locked(func() { w.refusal = refusal{} })
		if err := back.resolve(in, client.LoggedChange{Path: "/x/f", Parked: "refused"}, client.KeepStore); err != nil {
			w.fail("%v", err)
		}
	})
}

// A record that cannot be tried for now is not tried in a loop, in which no time would pass here.
func TestRecordThatIsPutOffWaits(t *testing.T) {
	direct(t, func(w *world, back, through *actor, in *area) {
		w.next("begin", failure("x/f", syscall.EAGAIN, "", true))
		back.writeOf(in, "x/f", large)
		time.Sleep(500 * time.Millisecond)
		w.cluster.StopWorker(0)
		time.AfterFunc(5*time.Second, func() { w.cluster.StartWorker(0) })
		through.do(in, change{verb: rename, from: "x/f", name: "x/g"})
		time.Sleep(5 * time.Second)
	})
}

func TestReplacedDirectoryDoesNotComeBack(t *testing.T) {
	direct(t, func(_ *world, back, through *actor, in *area) {
		through.do(in, change{verb: mkdir, name: "x/d"})
		back.do(in, change{verb: mkdir, name: "x/e"})
		back.do(in, change{verb: replace, from: "x/e", name: "x/d"})
		back.do(in, change{verb: remove, name: "x/d"})
	})
}

func TestFileIsFoundWhileTheMoveOfItsDirectoryIsNotAnswered(t *testing.T) {
	direct(t, func(w *world, back, _ *actor, in *area) {
		w.locked(func() { // goosefs has not seen it yet
			c := w.newVersion(small)
			w.mem.Put("x/d/f", bytesOf(c, small))
			w.expect(in, change{verb: mkdir, name: "x/d"})
			w.expect(in, change{verb: write, name: "x/d/f", content: c})
			w.inspect()
		})
		w.next("move directory", nil)
		back.do(in, change{verb: rename, from: "x/d", name: "x/e"})
		time.Sleep(1500 * time.Millisecond)
		back.read(in, "x/e/f")
	})
}
