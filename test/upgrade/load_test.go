package upgrade

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"time"

	"goosefs/internal/client"
	"goosefs/test/wait"
)

// load is programs that read and write without a break. Each call has to succeed.
type load struct {
	cluster *cluster
	dataset map[string][]byte // by name below /web
	stop    chan struct{}
	wg      sync.WaitGroup
	mounted sync.RWMutex // held for writing while the mount is replaced

	mu struct {
		sync.Mutex
		rounds map[string]int // of each program
		err    error          // the first
	}
}

// patience is how long a call may take while a process restarts.
const patience = 30 * time.Second

func newLoad(c *cluster, dataset map[string][]byte) *load {
	l := &load{cluster: c, dataset: dataset, stop: make(chan struct{})}
	l.mu.rounds = map[string]int{}
	return l
}

// run repeats what a program does until the end or the first error.
func (l *load) run(name string, round func(ctx context.Context, n int) error) {
	l.mu.rounds[name] = 0
	l.wg.Go(func() {
		for n := 0; ; n++ {
			select {
			case <-l.stop:
				return
			case <-time.After(20 * time.Millisecond):
			}
			ctx, cancel := context.WithTimeout(context.Background(), patience)
			err := round(ctx, n)
			cancel()
			l.mu.Lock()
			l.mu.rounds[name]++
			if err != nil && l.mu.err == nil {
				l.mu.err = fmt.Errorf("%s, round %d, at %s: %w", name, n, time.Now().Format(time.TimeOnly), err)
			}
			ended := l.mu.err != nil
			l.mu.Unlock()
			if ended {
				return
			}
		}
	})
}

// begin starts all programs: clients of both versions, and readers of the mount.
func (l *load) begin(old, now string) {
	for i := range 2 {
		l.run(fmt.Sprintf("reader %d of the mount", i), l.readMount)
		l.run(fmt.Sprintf("reader %d", i), l.read)
		l.run(fmt.Sprintf("writer %d", i), func(ctx context.Context, n int) error { return l.write(ctx, fmt.Sprintf("/w%d-%d", i, n), n) })
	}
	for name, program := range map[string]string{"old": old, "new": now} {
		l.run("the "+name+" command line", func(_ context.Context, n int) error { return l.command(program, fmt.Sprintf("/%s-%d", name, n)) })
	}
}

// file is one of the dataset.
func (l *load) file() (name string, want []byte) {
	skip := rand.IntN(len(l.dataset))
	for name, want = range l.dataset {
		if skip--; skip < 0 {
			break
		}
	}
	return name, want
}

func (l *load) readMount(context.Context, int) error {
	l.mounted.RLock()
	defer l.mounted.RUnlock()
	name, want := l.file()
	got, err := os.ReadFile(filepath.Join(l.cluster.mount, "web", name))
	return same(name, got, want, err)
}

func (l *load) read(ctx context.Context, _ int) error {
	name, want := l.file()
	return l.wantFile(ctx, "/web/"+name, want)
}

func (l *load) wantFile(ctx context.Context, path string, want []byte) error {
	f, err := l.cluster.fs.Open(ctx, path)
	if err != nil {
		return err
	}
	defer f.Close()
	got := make([]byte, len(want)+1)
	n, err := f.ReadAt(ctx, got, 0)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return same(path, got[:n], want, err)
}

// write writes a file, reads it, and moves and removes it.
func (l *load) write(ctx context.Context, path string, n int) error {
	fs, want := l.cluster.fs, l.someBytes(n)
	w, err := fs.CreateFile(ctx, path, client.CreateOptions{Type: []client.WriteType{client.CacheThrough, client.Through}[n%2]})
	if err != nil {
		return err
	}
	if _, err := w.Write(want); err != nil {
		w.Close()
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}
	if err := fs.Rename(ctx, path, path+"-moved"); err != nil {
		return err
	}
	if err := l.wantFile(ctx, path+"-moved", want); err != nil {
		return err
	}
	return fs.Remove(ctx, path+"-moved", client.RemoveOptions{})
}

// command does much the same by the command line of a version.
func (l *load) command(program, path string) error {
	name, want := l.file()
	local := filepath.Join(l.cluster.dir, "local"+path)
	for _, args := range [][]string{
		{"fs", "copyToLocal", "/web/" + name, local},
		{"fs", "-Dgoosefs.user.file.writetype.default=CACHE_THROUGH", "copyFromLocal", local, path},
		{"fs", "cat", path},
		{"fs", "rm", path},
	} {
		out, err := l.cluster.run(program, args...)
		if err == nil && args[1] == "cat" {
			err = same(path, []byte(out), want, nil)
		}
		if err != nil {
			return err
		}
	}
	return os.Remove(local)
}

func (l *load) someBytes(n int) []byte {
	return bytes.Repeat([]byte{byte(n), byte(n >> 8), 1}, 100_000+n)
}

func same(name string, got, want []byte, err error) error {
	if err == nil && !bytes.Equal(got, want) {
		err = fmt.Errorf("%s reads wrong: %d bytes, not the %d that it has", name, len(got), len(want))
	}
	return err
}

// goOn returns when each program has done some more rounds without an error.
func (l *load) goOn() {
	t := l.cluster.t
	t.Helper()
	l.mu.Lock()
	before := map[string]int{}
	for name, n := range l.mu.rounds {
		before[name] = n
	}
	l.mu.Unlock()
	wait.Until(l.cluster.t, "all programs go on", func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.mu.err != nil {
			t.Fatal(l.mu.err)
		}
		for name, n := range l.mu.rounds {
			if n < before[name]+3 {
				return false
			}
		}
		return true
	})
}

func (l *load) end() {
	close(l.stop)
	l.wg.Wait()
	if l.mu.err != nil {
		l.cluster.t.Error(l.mu.err)
	}
}
