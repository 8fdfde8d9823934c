package coherence

import (
	"context"
	"errors"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
	"goosefs/internal/wire"
)

// mount uses the client as package fuse does, without a kernel.
type mount struct {
	host, root string
	fs         *client.FS
	session    *client.Session
	files      *draft.Files
	stop       func()
	notified   atomic.Int64 // paths, files and demands

	mu      sync.Mutex
	up      bool // the stream is
	answers []*answer
}

// answer is what a mount has cached, or is asking for.
type answer struct {
	path     string
	listing  bool
	complete bool
	moved    bool          // a directory above it has changed, so it is known only by its number
	infos    []client.Info // of a lookup, none if the name is free
}

type mountOptions struct {
	host, root string
	masters    []string
	network    wire.Network
}

var sessionIDs atomic.Uint64

func startMount(t testing.TB, o mountOptions) *mount {
	fs, err := client.New(client.Config{Masters: o.masters, Network: o.network, Host: o.host, RetryFor: 2 * time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	fs.Introduce("/mnt", "test")
	m := &mount{host: o.host, root: o.root, fs: fs, files: draft.New(fs, draft.Options{})}
	m.session = fs.NewSession(sessionIDs.Add(1), m)
	m.session.Declare(client.Interest{Root: o.root})
	m.files.UseSession(m.session)
	m.files.OnPublished(func(f *draft.File) { m.invalidate(nil, []int64{f.Number()}) })
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = m.session.Run(ctx) })
	m.stop = func() {
		cancel()
		running.Wait()
		fs.Close()
	}
	m.session.Sync(ctx)
	return m
}

// Changed implements [client.Observer].
func (m *mount) Changed(paths []string, files []int64, lost bool) {
	m.notified.Add(int64(len(paths) + len(files)))
	m.mu.Lock()
	if m.up == lost { // answers from before a stream are not covered by it
		m.up, m.answers = !lost, nil
	}
	m.mu.Unlock()
	m.invalidate(paths, files)
}

// Settle implements [client.Observer].
func (m *mount) Settle(context.Context) {}

// Yield implements [client.Holder].
func (m *mount) Yield(ctx context.Context, d client.Demand) (declined bool) {
	m.notified.Add(1)
	if f := m.files.Version(d.File); f != nil {
		declined, _ = f.Yield(ctx, d) // its writer gets the error too
	}
	return declined
}

// invalidate drops what a real mount would. That keeps the files deeper in a directory that has been moved.
func (m *mount) invalidate(paths []string, files []int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.answers = slices.DeleteFunc(m.answers, func(a *answer) bool {
		if !a.complete && len(paths) == 0 || slices.ContainsFunc(a.infos, func(i client.Info) bool { return slices.Contains(files, i.FileNumber()) }) {
			return len(files) > 0
		}
		for i, p := range paths {
			_, below := wire.RelativePath(a.path, p)
			switch {
			case a.path == p, a.listing && a.path == path.Dir(p):
				return true
			case !below, i > 0 && p == path.Dir(paths[i-1]):
			case !a.complete || a.listing || len(a.infos) == 0 || a.infos[0].Dir || path.Dir(a.path) == p:
				return true
			default:
				a.moved = true
			}
		}
		return false
	})
}

// changed follows a change of this mount's own, for which the leader does not wait.
func (m *mount) changed(number int64, paths ...string) {
	for _, p := range paths {
		m.invalidate([]string{p, path.Dir(p)}, []int64{number})
	}
}

// ask caches an answer, unless a push overtakes it.
func (m *mount) ask(a *answer, call func() ([]client.Info, error)) ([]client.Info, error) {
	m.mu.Lock()
	if m.up {
		m.answers = append(m.answers, a)
	}
	m.mu.Unlock()
	infos, err := call()
	m.mu.Lock()
	defer m.mu.Unlock()
	a.infos, a.complete = infos, err == nil || !a.listing && errors.Is(err, syscall.ENOENT)
	return infos, err
}

func (m *mount) lookup(ctx context.Context, at string) (client.Info, error) {
	infos, err := m.ask(&answer{path: at}, func() ([]client.Info, error) {
		info, err := m.session.Lookup(ctx, at, func() (client.Info, error) { return m.fs.Stat(ctx, at, client.StatOptions{}) })
		if err != nil {
			return nil, err
		}
		return []client.Info{info}, nil
	})
	if err != nil {
		return client.Info{}, err
	}
	return infos[0], nil
}

func (m *mount) list(ctx context.Context, dir string) {
	_, _ = m.ask(&answer{path: dir, listing: true}, func() (infos []client.Info, err error) {
		for info, err := range m.session.List(ctx, dir, m.fs.List(ctx, dir, client.StatOptions{})) {
			if err != nil {
				return nil, err
			}
			infos = append(infos, info)
		}
		return infos, nil
	})
}

// trusted returns the answers that the mount would give without asking.
func (m *mount) trusted() (all []answer) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, a := range m.answers {
		if a.complete && m.session.Leased() {
			all = append(all, *a)
		}
	}
	return all
}

// hold opens a file for reading. The caller closes it at the session.
func (m *mount) hold(ctx context.Context, at string, writing bool) (client.Info, error) {
	found, err := m.lookup(ctx, at)
	if err != nil {
		return found, err
	}
	m.session.Open(ctx, found.FileNumber(), nil)
	if writing {
		m.session.OpenForWriting(found.FileNumber())
	}
	info, err := m.lookup(ctx, at)
	if err == nil && (info.Dir || info.FileNumber() != found.FileNumber()) {
		err = syscall.ENOENT
	}
	if err != nil {
		m.session.Close(found.FileNumber())
	}
	return info, err
}

func (m *mount) open(ctx context.Context, at string) (*draft.File, error) {
	info, err := m.hold(ctx, at, true)
	if err != nil {
		return nil, err
	}
	f := m.files.Open(info)
	f.Observe(info)
	return f, nil
}

func (m *mount) create(ctx context.Context, at string) (f *draft.File, err error) {
	if err := m.session.Subscribe(ctx, path.Dir(at)); err != nil {
		return nil, err
	}
	var number int64
	defer m.changed(0, at)
	f, err = m.files.CreateNumbered(ctx, at, draft.NewFile{Mode: 0o644}, func(n int64) {
		number = n
		m.session.Open(ctx, n, nil)
		m.session.Created(n)
	})
	if err != nil {
		m.session.Close(number)
	}
	return f, err
}

func (m *mount) close(ctx context.Context, f *draft.File) error {
	defer m.session.Close(f.Number())
	defer m.files.Forget(f.Number())
	defer f.Close()
	return f.Publish(ctx, "")
}

// put makes a file with some bytes.
func (m *mount) put(ctx context.Context, at, content string) (number int64, err error) {
	f, err := m.create(ctx, at)
	if err != nil {
		return 0, err
	}
	_, err = f.WriteAt([]byte(content), 0)
	return f.Number(), errors.Join(err, m.close(ctx, f))
}
