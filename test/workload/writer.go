package workload

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

const (
	patience  = 3 * time.Minute // for which a call is made again
	mostFiles = 60
)

// writer makes each call again until it succeeds, so it always knows what its directory has. It reads each file before it changes it.
type writer struct {
	dir         string
	r           *rand.Rand
	tree        Tree
	report      Report
	out         *json.Encoder
	checkpoints int
	err         error // why it has given up

	mayCheckpoint, mayWriteLarge, mayWriteHuge atomic.Bool
}

func newWriter(dir string, seed uint64) *writer {
	return &writer{dir: dir, r: rand.New(rand.NewPCG(seed, 0)), tree: Tree{}}
}

func (w *writer) run(stop <-chan struct{}, out *json.Encoder) error {
	w.out = out
	for w.mkdir("."); w.err == nil; w.report.Steps++ {
		select {
		case <-stop:
			delete(w.tree, ".")
			w.report.Left = w.tree
			return out.Encode(w.report)
		case <-time.After(time.Duration(w.r.IntN(60)) * time.Millisecond):
		}
		w.step()
		if err := out.Encode(w.report); err != nil {
			return err
		}
	}
	return w.err
}

func (w *writer) step() {
	if w.mayWriteLarge.Load() && w.r.IntN(4) == 0 {
		w.writeLarge()
		return
	}
	if w.mayWriteHuge.Load() && w.r.IntN(4) == 0 {
		w.writeHuge()
		return
	}
	files := slices.DeleteFunc(slices.Sorted(maps.Keys(w.tree)), func(name string) bool { return !strings.HasPrefix(name, "f") })
	fresh := fmt.Sprint("f", w.report.Steps)
	n := w.r.IntN(10)
	if len(files) < 3 || n < 3 && len(files) < mostFiles {
		w.write(fresh)
		return
	}
	old := files[w.r.IntN(len(files))]
	w.check(old)
	switch n {
	case 3:
		w.write(old)
	case 4:
		w.write("saved~")
		w.rename("saved~", old)
	case 5:
		w.extend(old)
	case 6: // a log is rotated
		w.rename(old, fresh)
		w.write(old)
	case 7:
		if w.mayCheckpoint.Load() {
			w.checkpoint()
		}
	default:
		w.remove(old)
	}
}

func (w *writer) checkpoint() {
	parts := []string{"/model", "/state", "/_SUCCESS"}
	w.mkdir("tmp")
	for _, part := range parts {
		w.write("tmp" + part)
	}
	w.rename("tmp", fmt.Sprint("step-", w.checkpoints+1))
	if old := fmt.Sprint("step-", w.checkpoints); w.checkpoints > 0 {
		for _, part := range parts {
			w.check(old + part)
			w.remove(old + part)
		}
		w.remove(old)
	}
	w.checkpoints++
}

func (w *writer) path(name string) string { return filepath.Join(w.dir, name) }

// insist makes a call until it succeeds.
func (w *writer) insist(call func(again bool) error) {
	for until, again := time.Now().Add(patience), false; w.err == nil; again = true {
		err := call(again)
		if err == nil {
			return
		}
		w.report.Failed, w.report.Failure = w.report.Failed+1, err.Error()
		_ = w.out.Encode(w.report) // the next report has the same error
		if time.Now().After(until) {
			w.err = fmt.Errorf("for %s: %w", patience, err)
		}
		time.Sleep(200 * time.Millisecond)
	}
}

// isGone says whether a name is known to be free. ENOENT does not prove that: the mount may be away.
func (w *writer) isGone(name string) bool {
	entries, err := os.ReadDir(filepath.Dir(w.path(name)))
	return err == nil && !slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == filepath.Base(name) })
}

func (w *writer) check(name string) {
	w.insist(func(bool) error {
		got, err := os.ReadFile(w.path(name))
		if want := w.tree[name]; err == nil && !bytes.Equal(got, want.Bytes()) {
			w.err = fmt.Errorf("%s reads wrong: %d bytes, of %d", w.path(name), len(got), want.Length)
		}
		return err
	})
}

func (w *writer) write(name string) {
	f := File{Seed: w.r.Uint64(), Length: 1 + w.r.IntN(8<<10)}
	switch n := w.r.IntN(40); {
	case strings.HasSuffix(name, "_SUCCESS"):
		f.Length = 0
	case n == 0:
		f.Length += 5 << 20
	case n < 3:
		f.Length += 1 << 20
	case n < 9:
		f.Length += 64 << 10
	}
	w.writeFrom(name, f, 0, os.O_CREATE|os.O_TRUNC)
}

func (w *writer) extend(name string) {
	f := w.tree[name]
	f.Length += 1 + w.r.IntN(4<<10)
	w.writeFrom(name, f, w.tree[name].Length, 0)
}

func (w *writer) writeFrom(name string, f File, off, flags int) {
	data, sync := f.Bytes()[off:], w.r.IntN(4) == 0
	w.insist(func(bool) error {
		file, err := os.OpenFile(w.path(name), os.O_WRONLY|flags, 0o644)
		if err != nil {
			return err
		}
		if _, err = file.WriteAt(data, int64(off)); err == nil && sync {
			err = file.Sync()
		}
		return errors.Join(err, file.Close())
	})
	w.tree[name] = f
}

func (w *writer) mkdir(name string) {
	w.insist(func(again bool) error {
		err := os.Mkdir(w.path(name), 0o755)
		if again && errors.Is(err, fs.ErrExist) {
			return nil
		}
		return err
	})
	w.tree[name] = File{Dir: true}
}

func (w *writer) rename(from, to string) {
	w.insist(func(again bool) error {
		if again && w.isGone(from) {
			return nil
		}
		return os.Rename(w.path(from), w.path(to))
	})
	for name, f := range maps.Clone(w.tree) {
		if name == from || strings.HasPrefix(name, from+"/") {
			delete(w.tree, name)
			w.tree[to+name[len(from):]] = f
		}
	}
}

func (w *writer) remove(name string) {
	w.insist(func(again bool) error {
		if again && w.isGone(name) {
			return nil
		}
		return os.Remove(w.path(name))
	})
	delete(w.tree, name)
}
