package writeback

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
	"goosefs/test/need"
	"goosefs/test/standin"
	"goosefs/ufs"
	"goosefs/ufs/object"
)

// The room of a run with streams. A huge file fits into neither.
const (
	streamsCache  = 12 << 20
	streamsFolder = 14 << 20
)

const lastStreamsSeed = 24

// TestStreams has a mount write files that are larger than the cache and its folder, while another host works on their names.
func TestStreams(t *testing.T) {
	need.Root(t)
	switch {
	case *seed != 0:
		runPlans(t, *seed, 1, streamsPlanOf)
	case *seeds != 0:
		runPlans(t, *first, *seeds, streamsPlanOf)
	default:
		need.Long(t, "uses much processor time")
		runPlans(t, 1, lastStreamsSeed, streamsPlanOf)
	}
}

func streamsPlanOf(seed uint64) plan {
	p, r := planOf(seed), random(seed, 7)
	p.Bucket, p.Uploads, p.Streams, p.Profile = true, true, true, oneOf(r, "amazon", oneOf(r, object.Profiles()...).Name)
	p.Steps, p.Inbox, p.Outsider, p.Refusals, p.Types = 0, false, false, false, p.Types[:2]
	p.Workers, p.Latency, p.Crashes = oneOf(r, 1, 1, 2), min(p.Latency, 40*time.Millisecond), chance(r, 5)
	if chance(r, 3) {
		f := oneOf(r, killedWorker, killedWorker, pausedWorker, pausedLeader)
		if p.Faults = append(p.Faults, f); f == pausedLeader {
			p.Masters = 3
		}
	}
	return p
}

// stream is a huge file that is being written in order.
type stream struct {
	w             *world
	writer, other *actor
	file          *draft.File // nil: its host has died
	content       content
	first         string   // its name at the start
	names         []string // that it has now
	overwrites    bool     // the store has an older version
	want          tree     // the files of the area, as far as they are predicted
}

// mishap is what may happen between two writes.
type mishap struct {
	name string
	do   func(*stream) error
}

func mishaps() []mishap {
	folder := mishap{"its folder is renamed", (*stream).renameFolder}
	file := mishap{"it is renamed", func(s *stream) error { return s.rename(s.names[0], s.fresh(ufs.Parent(s.names[0]))) }}
	return []mishap{
		folder, folder, folder, file, file, file,
		{"it replaces another file", (*stream).replace},
		{"it is renamed back", (*stream).renameBack},
		{"its first name is used again", (*stream).reuseName},
		{"its first name is used again", (*stream).reuseName},
		{"it is linked", (*stream).link},
		{"it is removed", func(s *stream) error { return s.remove(s.names[0]) }},
		{"its folder is removed", func(s *stream) error { return s.remove(ufs.Parent(s.names[0])) }},
		{"its writer pauses", (*stream).pause},
		{"its writer pauses", (*stream).pause},
		{"it is synced", func(s *stream) error { s.allowPieces(); return s.file.Sync(s.writer.ctx, "") }},
		{"its mount's process is killed", func(s *stream) error { return s.kill(true) }},
		{"its mount's process is killed", func(s *stream) error { return s.kill(true) }},
		{"its mount is killed", func(s *stream) error { return s.kill(false) }},
	}
}

// writeStream is the script of a run with streams. It returns the files that the area must have.
func (w *world) writeStream() tree {
	s := &stream{w: w, writer: w.newActor(100, w.plan.Types[0]), other: w.actors[1], first: "s/d/e/f", want: tree{}}
	r, in := s.other.r, w.areaOf("s")
	s.writer.mount = s.writer.startMountIn(w.newFolder(), r.Uint64(), nil)
	s.names = []string{s.first}
	w.insist("mkdir", func() error {
		return s.other.fs.Mkdir(s.other.ctx, "/s/d/e", client.MkdirOptions{Recursive: true, AllowExists: true})
	})
	if s.overwrites = chance(r, 4); s.overwrites {
		s.put(s.first)
		s.other.flush("s", 0)
		delete(s.want, s.first)
	}
	w.locked(func() {
		s.content = w.newVersion(huge)
		// Two parts do not fit into one of two workers, and a new leader hears of those one after the other. Equal parts never fit.
		halved := len(w.plan.Faults) > 0 || w.plan.Workers > 1 && w.plan.Deaths > 0
		w.versions[s.content].pieces = halved || standin.Store(w.plan.Profile).EqualParts
	})
	if s.file = s.writer.openEmpty(in, s.first, s.writer.lookUp(in, change{verb: write, name: s.first})); s.file == nil {
		return nil
	}
	err := s.write(bytesOf(s.content, huge))
	if s.file != nil {
		if err == nil {
			err = s.file.Flush(s.writer.ctx, "", nil)
		}
		s.writer.mount.forget(s.file)
	}
	w.tell("the stream %v at %v has ended: %s", s.content, s.names, outcome(err))
	s.conclude(err)
	if err != nil {
		s.allowPieces()
		time.Sleep(time.Minute) // until then a flush leaves out what was published
	}
	return s.want
}

func (s *stream) write(data []byte) error {
	r, from := s.other.r, 0
	var stops []int
	for range r.IntN(4) {
		stops = append(stops, r.IntN(huge))
	}
	slices.Sort(stops)
	for _, to := range stops {
		if err := writeInOrder(s.file, data[:to], from); err != nil {
			return err
		}
		m := oneOf(r, mishaps()...)
		s.w.locked(func() { s.w.counts["streams: "+m.name]++; s.w.note("after %d bytes of %v: %s", to, s.names, m.name) })
		if err := m.do(s); err != nil || s.file == nil || len(s.names) == 0 {
			return err
		}
		from = to
	}
	return writeInOrder(s.file, data, from)
}

// conclude notes what the stream has to leave. It may fail only if the store has lost its upload, or workers are away.
func (s *stream) conclude(err error) {
	w := s.w
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case len(s.names) == 0 || s.file == nil:
	case err == nil:
		w.counts["streams that were closed"]++
		for _, name := range s.names {
			s.want[name] = s.content
		}
	case len(s.names) > 1 && errors.Is(err, syscall.ENOSPC):
		w.counts["excused: the cache has no room for a file with two names"]++
	case w.crashes > 0 || w.outages > 0:
		w.counts["excused: a stream fails that has lost its upload or its workers"]++
	default:
		w.complain("the stream fails: %v", err)
	}
}

// insist makes a change of a name. A client that writes through repeats it while the store is in trouble.
func (w *world) insist(what string, do func() error) (err error) {
	for try := range 20 {
		err = do()
		if try > 0 && (errors.Is(err, syscall.ENOENT) || errors.Is(err, syscall.EEXIST)) { // an earlier try has succeeded
			return nil
		}
		if err == nil {
			return nil
		}
		w.tell("%s: %v", what, err)
		time.Sleep(10 * time.Second)
	}
	w.fail("%s: %v", what, err)
	return err
}

func (s *stream) allowPieces() { s.w.locked(func() { s.w.versions[s.content].pieces = true }) }

func (s *stream) fresh(dir string) string { return fmt.Sprint(dir, "/n", s.other.r.Uint32()) }

// put has the other host write a small file.
func (s *stream) put(name string) error {
	var c content
	s.w.locked(func() { c = s.w.newVersion(small) })
	s.want[name] = c
	return s.w.insist("write "+name, func() error {
		if err := s.other.fs.Mkdir(s.other.ctx, "/"+ufs.Parent(name), client.MkdirOptions{Recursive: true, AllowExists: true}); err != nil {
			return err
		}
		_, err := s.other.publish(client.Publication{Path: "/" + name, Default: s.other.kind, Over: client.OverAnyFile}, bytesOf(c, small))
		return err
	})
}

func (s *stream) rename(from, to string) error {
	if s.overwrites { // the old object leaves the key of the upload
		s.allowPieces()
	}
	moved := func(name string) string {
		if within(name, from) {
			return to + name[len(from):]
		}
		return name
	}
	want := tree{}
	for name, c := range s.want {
		if name != to {
			want[moved(name)] = c
		}
	}
	for i, name := range s.names {
		s.names[i] = moved(name)
	}
	s.want = want
	return s.w.insist("rename "+from, func() error { return s.other.fs.Replace(s.other.ctx, "/"+from, "/"+to) })
}

func (s *stream) renameFolder() error {
	dir := ufs.Parent(s.names[0])
	if ufs.Parent(dir) != "s" && chance(s.other.r, 2) {
		dir = ufs.Parent(dir)
	}
	return s.rename(dir, s.fresh("s"))
}

func (s *stream) replace() error {
	other := s.fresh(ufs.Parent(s.names[0]))
	if err := s.put(other); err != nil {
		return err
	}
	return s.rename(s.names[0], other)
}

func (s *stream) renameBack() error {
	if slices.Contains(s.names, s.first) {
		return nil
	}
	s.w.insist("mkdir", func() error {
		return s.other.fs.Mkdir(s.other.ctx, "/"+ufs.Parent(s.first), client.MkdirOptions{Recursive: true, AllowExists: true})
	})
	return s.rename(s.names[0], s.first)
}

func (s *stream) reuseName() error {
	if slices.Contains(s.names, s.first) {
		if err := s.rename(s.first, s.fresh(ufs.Parent(s.first))); err != nil {
			return err
		}
	}
	s.allowPieces()
	return s.put(s.first)
}

// link may fail: the file goes on changing, and a copy may not fit into the cache.
func (s *stream) link() error {
	s.allowPieces()
	if s.other.mount == nil {
		s.other.mount = s.other.startMount()
	}
	name := s.fresh(ufs.Parent(s.names[0]))
	_, err := s.other.mount.files.Link(s.other.ctx, s.file.Number(), "/"+name)
	s.w.tell("link %s: %s", name, outcome(err))
	if s.other.stat(s.w.areaOf("s"), name).ID != 0 {
		s.names = append(s.names, name)
	}
	return nil
}

// remove does not wait for the store: that keeps an open file which the cache cannot.
func (s *stream) remove(name string) error {
	ctx := client.WithDefaultWriteType(s.other.ctx, client.AsyncThrough)
	s.names = slices.DeleteFunc(s.names, func(own string) bool { return within(own, name) })
	s.want.remove(name)
	return s.w.insist("remove "+name, func() error { return s.other.fs.Remove(ctx, "/"+name, client.RemoveOptions{Recursive: true}) })
}

// pause has the other host follow the file meanwhile.
func (s *stream) pause() error {
	time.Sleep(oneOf[time.Duration](s.other.r, 4, 4, 70) * time.Second)
	if c, err := s.other.contentOf(s.names[0]); err != nil || c == garbage {
		s.w.fail("a follower reads %v at %s: %v", c, s.names[0], err)
	}
	return nil
}

// kill ends the mount's process at once. Its successor goes on with the file; without one, the host mounts again.
func (s *stream) kill(succeeded bool) error {
	w, old, number := s.w, s.writer, s.file.Number()
	old.fs.Close()
	old.mount.stop()
	synctest.Wait()
	left, err := w.copyFolder(old.mount.dir)
	old.mount.forget(s.file)
	s.writer, s.file = w.newActor(101+s.other.r.IntN(1e6), old.kind), nil
	if err != nil {
		w.fail("%v", err)
		return err
	}
	if !succeeded {
		s.allowPieces()
		draft.New(s.writer.fs, draft.Options{}).FreeAbandoned(left)
		time.Sleep(time.Minute) // until then a flush leaves its file out
		return nil
	}
	s.writer.mount = s.writer.startMountIn(left, old.mount.id, []int64{number})
	if s.file = s.writer.mount.files.Number(number); s.file == nil {
		w.fail("the next process has lost the file")
	}
	return nil
}

// newFolder returns a place for drafts on a small disk.
func (w *world) newFolder() string {
	disk := w.t.TempDir()
	if err := syscall.Mount("none", disk, "tmpfs", 0, fmt.Sprint("size=", streamsFolder)); err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { syscall.Unmount(disk, syscall.MNT_DETACH) })
	return filepath.Join(disk, "drafts")
}

// copyFolder copies drafts to another such place, with their holes.
func (w *world) copyFolder(from string) (string, error) {
	const page = 4096
	to := w.newFolder()
	entries, err := os.ReadDir(from)
	errs := []error{err, os.Mkdir(to, 0o700)}
	for _, e := range entries {
		data, err := os.ReadFile(filepath.Join(from, e.Name()))
		file, failed := os.Create(filepath.Join(to, e.Name()))
		errs = append(errs, err, failed, file.Truncate(int64(len(data))))
		for at := 0; at < len(data); at += page {
			if piece := data[at:min(at+page, len(data))]; len(bytes.Trim(piece, "\x00")) > 0 {
				_, err := file.WriteAt(piece, int64(at))
				errs = append(errs, err)
			}
		}
		errs = append(errs, file.Close())
	}
	return to, errors.Join(errs...)
}

// checkStream is called when the store has caught up. It has what was acknowledged, and the workers keep nothing that it lacks.
func (w *world) checkStream(want tree) {
	w.locked(func() {
		for name, c := range want {
			if w.store[name] != c {
				w.complain("the store has %v at %s, not %v", w.store[name], name, c)
			}
		}
	})
	a := w.actors[0]
	w.insist("remove", func() error { return a.fs.Remove(a.ctx, "/s", client.RemoveOptions{Recursive: true}) })
	a.flush("", 0)
	for until := time.Now().Add(2 * time.Minute); !w.failed(); time.Sleep(time.Second) {
		workers, err := a.fs.Workers(a.ctx)
		var kept int64
		for _, worker := range workers {
			kept += worker.Tiers[0].Used - worker.Tiers[0].Evictable
		}
		if err == nil && kept == 0 {
			break
		}
		if time.Now().After(until) {
			w.fail("the workers keep %d bytes: %v", kept, err)
		}
	}
	for key := range w.vendor.bucket.Objects() {
		if strings.HasPrefix(key, "s/") {
			w.fail("%s is left in the store", key)
		}
	}
}
