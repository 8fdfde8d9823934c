package queue

import (
	"context"
	"errors"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/fuse/draft"
	"goosefs/fuse/names"
	"goosefs/fuse/queue"
	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/ufs"
)

// host is a mount without a kernel. One program at a time uses it.
type host struct {
	world   *world
	name    string
	id      uint64 // of its session
	policy  queue.Policy
	folder  string // of its queue
	fs      *client.FS
	session *client.Session
	files   *draft.Files
	table   *names.Table
	queue   *queue.Queue
	holder  *queue.Holder
	kill    func()

	clock atomic.Uint64 // the present moment
	since atomic.Uint64 // that from which on the stream lives; 0: it is down
	roots map[string]client.Info
	dirs  map[change]int64 // the number of the directory of each

	mu     sync.Mutex
	parked []queue.Parked // that no scene has accounted for
}

func (w *world) startHost(policy queue.Policy, folder string) *host {
	name := policyName(policy)
	fs, err := client.New(client.Config{Masters: w.cluster.Addresses(), Network: w.cluster.Net.Host(name), Host: name, RetryFor: 2 * time.Minute})
	w.must(err)
	fs.Introduce("/mnt", "test")
	w.sessions++
	h := &host{
		world: w, name: name, id: w.seed<<8 | w.sessions, policy: policy, folder: folder, fs: fs, table: names.New(1 << 20),
		roots: map[string]client.Info{}, dirs: map[change]int64{},
	}
	h.session = fs.NewSession(h.id, h)
	h.queue = queue.New(fs, queue.Options{
		Policy: policy, Dir: folder, Subscribe: h.session.SubscribeTree, CatchUp: h.session.Sync, Undo: h.forget, Parked: h.noteParked,
	})
	h.holder = &queue.Holder{Table: h.table, Queue: h.queue, Reserve: fs.Reserve, Tick: h.tick, Believes: h.believes}
	h.files = draft.New(fs, draft.Options{Dir: w.t.TempDir(), Queue: queuedFiles{h.queue, h}})
	h.files.UseSession(h.session)
	h.session.Declare(client.Interest{Root: w.top, Recalled: func(dir string) {
		w.count(recalls)
		h.queue.Recall(dir)
	}})
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = h.session.Run(ctx) })
	h.kill = func() {
		h.queue.Abandon()
		cancel()
		running.Wait()
		fs.Close()
	}
	h.queue.Recover()
	h.session.Sync(ctx)
	return h
}

func (h *host) stop() {
	if err := h.queue.Close(h.world.ctx); err != nil {
		h.world.fail("%s cannot close its queue: %v", h.name, err)
	}
	h.kill()
}

// restart starts the next process of a mount that has been killed.
func (w *world) restart(dead *host) *host {
	h := w.startHost(dead.policy, dead.folder)
	h.dirs, w.hosts[slices.Index(w.hosts, dead)] = dead.dirs, h
	return h
}

func (h *host) tick() names.Moment { return names.Moment(h.clock.Add(1)) }

func (h *host) now() names.Date {
	return names.Date{Asked: names.Moment(h.clock.Load()), Learned: time.Now()}
}

func (h *host) believes(d names.Date) bool {
	since := h.since.Load()
	return since != 0 && d.Asked >= names.Moment(since) && h.session.Leased()
}

// Changed implements [client.Observer]. Files that are pushed by number are open ones, which no two hosts share here.
func (h *host) Changed(paths []string, _ []int64, lost bool) {
	if lost {
		h.since.Store(0)
		h.queue.RecallAll()
	} else if h.since.Load() == 0 {
		h.table.Invalidate("/")
		h.since.Store(uint64(h.tick()))
	}
	for i, at := range paths {
		if i > 0 && at == path.Dir(paths[i-1]) {
			h.table.Touch(at)
		} else {
			h.table.Invalidate(at)
		}
	}
	h.tick()
}

// Settle implements [client.Observer].
func (h *host) Settle(context.Context) {}

// Yield implements [client.Holder].
func (h *host) Yield(ctx context.Context, d client.Demand) (declined bool) {
	if f := h.files.Version(d.File); f != nil {
		declined, _ = f.Yield(ctx, d) // its writer gets the error too
	}
	return declined
}

func (h *host) forget(paths []string) {
	for _, at := range paths {
		h.table.Touch(path.Dir(at))
		h.table.Invalidate(at)
	}
	h.tick()
}

func (h *host) noteParked(p queue.Parked) {
	h.world.note("%s: %s", h.name, p)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.parked = append(h.parked, p)
}

func (h *host) takeParked() (all []queue.Parked) {
	h.mu.Lock()
	defer h.mu.Unlock()
	all, h.parked = h.parked, nil
	return all
}

// drain returns when the masters have answered all queued changes.
func (h *host) drain(ctx context.Context) error {
	_, err := h.queue.Await(ctx, "")
	return err
}

func (h *host) stat(ctx context.Context, at string) (client.Info, error) {
	return h.session.Lookup(ctx, at, func() (client.Info, error) { return h.fs.Stat(ctx, at, client.StatOptions{}) })
}

// nameOf looks up the directory of a path.
func (h *host) nameOf(ctx context.Context, at string) (queue.HeldName, error) {
	dir, err := h.lookup(ctx, path.Dir(at))
	if err == nil && !dir.Dir {
		err = syscall.ENOTDIR
	}
	return queue.HeldName{In: names.Dir{Path: path.Dir(at), Number: uint64(dir.ID)}, Dir: dir, Name: path.Base(at)}, err
}

// lookup answers from the table where a mount would.
func (h *host) lookup(ctx context.Context, at string) (info client.Info, err error) {
	if path.Dir(at) == h.world.top { // the root of an area never changes
		if h.roots[at].ID == 0 {
			h.roots[at], err = h.stat(ctx, at)
		}
		return h.roots[at], err
	}
	n, err := h.nameOf(ctx, at)
	if err != nil {
		return info, err
	}
	if level, date := h.table.Level(n.In); level < names.Complete || !h.believes(date) {
		h.list(ctx, n.In)
	}
	switch r := h.table.Find(n.In, n.Name); {
	case !h.believes(r.Date):
	case r.State == names.Present:
		return r.Info, nil
	case r.State == names.Absent:
		return info, syscall.ENOENT
	}
	question, date := h.table.Ask(at), h.now()
	defer question.End()
	switch info, err = h.stat(ctx, at); {
	case !h.believes(date):
	case err == nil:
		question.Found(n.In.Number, names.Entry{Info: info, Date: date})
	case errors.Is(err, syscall.ENOENT):
		question.Missed(n.In.Number, date)
	}
	return info, err
}

// list makes a directory complete, if the masters grant that.
func (h *host) list(ctx context.Context, dir names.Dir) {
	date := h.now()
	all := h.table.List(dir.Path, date)
	defer all.End()
	ctx, request := wire.AskGrant(ctx)
	for info, err := range h.session.List(ctx, dir.Path, h.fs.List(ufs.InPages(ctx), dir.Path, client.StatOptions{})) {
		if err != nil || info.Path == dir.Path {
			return
		}
		all.Add(info)
	}
	h.keep(all, dir.Number, date, request)
}

func (h *host) keep(l *names.Listing, number uint64, date names.Date, request *wire.GrantRequest) {
	switch {
	case !request.Granted() || !h.believes(date):
	case request.Plain():
		l.Keep(number, names.Exclusive)
	default:
		l.Keep(number, names.Complete)
	}
}

// slot is a name that a program changes, as the kernel has looked it up.
type slot struct {
	queue.HeldName
	info client.Info // zero: the name is free
}

func (h *host) slotOf(ctx context.Context, at string) (s slot, err error) {
	if s.HeldName, err = h.nameOf(ctx, at); err != nil {
		return s, err
	}
	if s.info, err = h.lookup(ctx, at); errors.Is(err, syscall.ENOENT) {
		return slot{HeldName: s.HeldName}, nil
	}
	return s, err
}

// do makes a change: through the queue if that takes it, and otherwise by a call.
func (h *host) do(ctx context.Context, c change) error {
	at, err := h.slotOf(ctx, c.at)
	h.dirs[c] = at.Dir.ID
	var to slot
	if err == nil && c.to != "" {
		to, err = h.slotOf(ctx, c.to)
	}
	switch makes := c.verb == mkdir || c.verb == put; {
	case err != nil:
		return err
	case makes && at.info.ID != 0, c.verb == rename && to.info.ID != 0:
		return syscall.EEXIST
	case !makes && at.info.ID == 0:
		return syscall.ENOENT
	case c.verb == put:
		err = h.put(ctx, c, at)
	case c.verb == rewrite:
		err = h.rewrite(ctx, c, at)
	default:
		if err = h.enqueue(ctx, c, at, to); err == nil {
			h.world.count(queuedBy(h.policy))
		} else if err == queue.ErrNotQueued {
			err = h.call(ctx, c)
		}
	}
	if err != nil {
		h.forget(c.paths())
	}
	return err
}

func (h *host) enqueue(ctx context.Context, c change, at, to slot) (err error) {
	switch number := at.info.FileNumber(); c.verb {
	case mkdir:
		_, err = h.holder.Mkdir(ctx, at.HeldName, queue.NewEntry{Mode: c.mode})
	case chmod:
		_, err = h.holder.SetAttributes(ctx, at.HeldName, number, client.Attributes{Mode: &c.mode})
	case remove:
		_, err = h.holder.Remove(ctx, at.HeldName, number)
	default:
		_, err = h.holder.Rename(ctx, at.HeldName, to.HeldName, number, to.info.FileNumber())
	}
	return err
}

func (h *host) call(ctx context.Context, c change) error {
	for _, at := range c.paths() {
		defer h.table.Change(at).End()
		if err := h.session.Subscribe(ctx, path.Dir(at)); err != nil {
			return err
		}
	}
	if c.verb == mkdir {
		return h.makeDirectory(ctx, c)
	}
	defer h.forget(c.paths())
	return callMasters(ctx, h.fs, c)
}

func (h *host) makeDirectory(ctx context.Context, c change) error {
	date := h.now()
	if err := h.session.Subscribe(ctx, c.at); err != nil {
		return err
	}
	empty := h.table.List(c.at, date)
	defer empty.End()
	ctx, request := wire.AskGrant(ctx)
	info, err := h.fs.NewDirectory(ctx, c.at, c.mode)
	if err == nil {
		h.keep(empty, uint64(info.ID), date, request)
		h.holder.MadeDirectory(c.at)
		h.table.Touch(c.at)
	}
	return err
}

// callMasters makes a change as a client without a queue does.
func callMasters(ctx context.Context, fs *client.FS, c change) error {
	switch c.verb {
	case mkdir:
		return fs.Mkdir(ctx, c.at, client.MkdirOptions{Mode: c.mode})
	case chmod:
		return fs.SetAttributes(ctx, c.at, client.Attributes{Mode: &c.mode})
	case remove:
		return fs.Remove(ctx, c.at, client.RemoveOptions{})
	case rename:
		return fs.Rename(ctx, c.at, c.to)
	case replace:
		return fs.Replace(ctx, c.at, c.to)
	}
	id, err := fs.Reserve(ctx)
	if err == nil {
		id.Length = int64(len(c.content))
		_, err = fs.Publish(ctx, client.Publication{Path: c.at, Written: id, Content: []byte(c.content), Mode: c.mode, Default: client.AsyncThrough})
	}
	return err
}

func (h *host) put(ctx context.Context, c change, at slot) error {
	if err := h.session.Subscribe(ctx, at.In.Path); err != nil {
		return err
	}
	ctx = context.WithValue(ctx, nameKey{}, at.HeldName)
	var number int64
	defer func() { h.session.Close(number) }()
	question := h.table.Change(c.at)
	f, err := h.files.CreateNumbered(ctx, c.at, draft.NewFile{Directory: at.Dir.ID, Mode: c.mode}, func(n int64) {
		number = n
		h.session.Open(ctx, n, nil)
		h.session.Created(n)
	})
	if err == nil {
		h.outdate(at, f)
	}
	if question.End(); err != nil {
		return err
	}
	return h.writeAndClose(ctx, c, at, f)
}

func (h *host) rewrite(ctx context.Context, c change, at slot) error {
	number := at.info.FileNumber()
	h.session.Open(ctx, number, nil)
	defer h.session.Close(number)
	h.session.OpenForWriting(number)
	f := h.files.Open(at.info)
	f.Observe(at.info)
	return h.writeAndClose(ctx, c, at, f)
}

func (h *host) writeAndClose(ctx context.Context, c change, at slot, f *draft.File) error {
	defer h.files.Forget(f.Number())
	defer f.Close()
	if _, err := f.WriteAt([]byte(c.content), 0); err != nil {
		return err
	}
	defer h.outdate(at, f)
	return f.Publish(ctx, c.at)
}

// outdate makes the name of a file unknown, unless the table has its last version from the queue.
func (h *host) outdate(at slot, f *draft.File) {
	if h.table.Find(at.In, at.HeldName.Name).Info.ID != f.Published().ID {
		h.forget([]string{at.Path()})
	}
}

// nameKey is that of the name of a new file, in the context of its calls.
type nameKey struct{}

// queuedFiles is the queue as drafts use it.
type queuedFiles struct {
	*queue.Queue
	h *host
}

// Publish implements [draft.Queue].
func (q queuedFiles) Publish(ctx context.Context, p client.Publication) (client.Info, bool, error) {
	n, known := ctx.Value(nameKey{}).(queue.HeldName)
	if !known {
		return client.Info{}, false, nil
	}
	info, err := q.h.holder.Publish(ctx, n, p)
	if err == queue.ErrNotQueued {
		return info, false, nil
	}
	if err == nil && len(p.Content) > 0 {
		q.h.world.count(queuedFilesWithBytes)
	}
	return info, true, err
}
