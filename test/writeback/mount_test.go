package writeback

import (
	"context"
	"sync"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
)

// mount is the drafts and the session of a client, without a kernel.
type mount struct {
	id      uint64 // of the session
	dir     string // of drafts that outlive the process; "": none do
	session *client.Session
	files   *draft.Files
	stop    func()
}

type deaf struct{}

func (deaf) Changed([]string, []int64, bool) {}
func (deaf) Settle(context.Context)          {}

func (a *actor) startMount() *mount { return a.startMountIn("", a.r.Uint64(), nil) }

// startMountIn starts a mount that goes on with the open files in a folder, unless that is "".
func (a *actor) startMountIn(dir string, id uint64, open []int64) *mount {
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(a.ctx)
	m := &mount{id, dir, a.fs.NewSession(id, deaf{}), draft.New(a.fs, draft.Options{Dir: a.w.t.TempDir(), Type: a.kind}), func() { cancel(); running.Wait() }}
	m.files.UseSession(m.session)
	m.session.Declare(client.Interest{Root: "/", Directories: func() []string { return nil }})
	known := map[int64]bool{}
	for _, number := range open {
		known[number] = true
		m.session.Open(ctx, number, nil)
		m.session.Created(number)
	}
	if dir != "" {
		if err := m.files.Resume(dir, known); err != nil {
			a.w.t.Fatal(err)
		}
		a.w.t.Cleanup(func() { m.files.End() })
	}
	running.Go(func() { _ = m.session.Run(ctx) })
	running.Go(func() { m.files.Run(ctx, func(path string, err error) { a.w.tell("%s: %s: %v", a.name, path, err) }) })
	a.w.t.Cleanup(m.stop)
	return m
}

func (m *mount) create(ctx context.Context, name string) (*draft.File, error) {
	return m.files.CreateNumbered(ctx, "/"+name, draft.NewFile{Mode: 0o644, Replace: true}, func(number int64) {
		m.session.Open(ctx, number, nil)
		m.session.Created(number)
	})
}

// rewrite opens a file with O_TRUNC.
func (m *mount) rewrite(ctx context.Context, info client.Info) (*draft.File, error) {
	m.session.Open(ctx, info.FileNumber(), nil)
	m.session.OpenForWriting(info.FileNumber())
	f := m.files.Open(info)
	return f, f.Truncate(0)
}

// forget ends the opening of a file, and drops what is not published.
func (m *mount) forget(f *draft.File) {
	f.Close()
	m.session.Close(f.Number())
	m.files.Forget(f.Number())
}
