package draft

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"syscall"
	"time"

	"goosefs/client"
)

// The masters need not hear of a new file before it is closed: name and bytes of a small one then take one call. Until they hear of it
// the file is unannounced. It is announced, empty, after announceAfter, or before they are asked anything that it may matter to.

const (
	announceAfter = 100 * time.Millisecond
	longPath      = 400 // bytes. Only the masters know whether a bucket takes such a path
	modelsMax     = 256
)

// NewFile says how a file is made.
type NewFile struct {
	Directory    int64 // id of the directory; 0: not known
	Mode         uint32
	Owner, Group string // if they are not those of the client; the masters may ignore them
	// Replace says that it may replace a file that another client makes at the same moment, as with O_TRUNC and without O_EXCL. Other
	// files can be unannounced only under a claim, see claim.go.
	Replace bool

	// The set fills these in.
	Claim   string `json:",omitempty"` // id of the claim that it was made under
	Changed bool   `json:",omitempty"` // a program has set mode or owner since, see [File.SetAttributes]
}

// Create makes an empty file at a path, which must not exist, and opens it.
func (x *Files) Create(ctx context.Context, path string, mode uint32) (*File, error) {
	return x.CreateAs(ctx, path, NewFile{Mode: mode})
}

// CreateAs is Create with more to say.
func (x *Files) CreateAs(ctx context.Context, at string, as NewFile) (*File, error) {
	return x.CreateNumbered(ctx, at, as, func(int64) {})
}

// CreateNumbered is CreateAs that calls numbered with the file's number before any other client can find the file.
func (x *Files) CreateNumbered(ctx context.Context, at string, as NewFile, numbered func(number int64)) (*File, error) {
	id, err := x.fs.Reserve(ctx)
	if err != nil {
		return nil, err
	}
	numbered(id.ID)
	if !as.Replace {
		x.claimFor(ctx, at)
	}
	if f := x.createUnannounced(at, id.ID, as); f != nil {
		return f, nil
	}
	info, err := x.fs.Publish(ctx, x.creation(at, id.ID, as))
	if err != nil {
		return nil, err
	}
	x.setModel(as, info)
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.openNewLocked(info, as, true), nil
}

// createUnannounced makes a file without the masters; nil: they have to be asked. It is one step, so whoever has stopped a claim finds
// all files of it.
func (x *Files) createUnannounced(at string, id int64, as NewFile) *File {
	if len(at) >= longPath {
		return nil
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if _, c, ok := around(x.mu.claims, at); ok && x.mu.renames == 0 && c.Free(at) {
		as.Claim, c.used = c.ID(), true
	}
	info, known := x.mu.models[as.kind()]
	if !known || as.Directory == 0 || as.Claim == "" && !(as.Replace && x.fs.KnownAbsent(at)) {
		return nil
	}
	now := time.Now()
	info.ID, info.Path, info.Name = id, at, path.Base(at)
	info.Created, info.Modified, info.Accessed = now, now, now
	return x.openNewLocked(info, as, false)
}

// kind is what files have in common of which the masters make the same. All directories of a claimed tree are new, and alike.
func (as NewFile) kind() NewFile {
	if as.Replace = false; as.Claim != "" {
		as.Directory = 0
	}
	return as
}

func (x *Files) creation(at string, id int64, as NewFile) client.Publication {
	return client.Publication{
		Path: at, Written: client.Info{ID: id}, Mode: as.Mode, Owner: as.Owner, Group: as.Group,
		Default: x.opts.Type, Unfinished: true, Withholding: client.WithheldOpen, Quiet: true,
	}
}

// setModel notes what the masters made of a file, for the next one that is made the same way.
func (x *Files) setModel(as NewFile, info client.Info) {
	if as.Directory == 0 || as.Changed {
		return
	}
	info.Length, info.Blocks, info.UFSPath, info.Number, info.Revision = 0, nil, "", 0, 0
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.mu.models) >= modelsMax {
		clear(x.mu.models)
	}
	as.Claim = ""
	x.mu.models[as.kind()] = info
	if _, c, ok := around(x.mu.claims, info.Path); ok && len(info.ACL) == 0 {
		as.Claim = c.ID()
		x.mu.models[as.kind()] = info
	}
}

func (x *Files) openNewLocked(info client.Info, as NewFile, announced bool) *File {
	f := x.mu.numbers[info.ID] // a program may have found it already
	if f == nil {
		f = newFile(x, info)
		f.stage, f.Anew, f.rewriting = unfinished, as.Replace, &rewriting{}
		if !announced {
			f.stage = unannounced
			f.made.Store(&as)
		}
		x.addLocked(f)
		f.noteIfPossible()
	}
	x.countLocked(f, 1)
	return f
}

// announceLaterLocked has a file announced within announceAfter.
func (x *Files) announceLaterLocked(f *File) {
	x.mu.unannounced[f] = f.info.Name
	if x.mu.announcing {
		return
	}
	x.mu.announcing = true
	time.AfterFunc(cmp.Or(x.opts.AnnounceAfter, announceAfter), func() {
		x.mu.Lock()
		x.mu.announcing = false
		x.mu.Unlock()
		x.Announce(context.Background())
	})
}

// Announce tells the masters of all files that they have not heard of. What they refuse is an error of [File.Publish].
func (x *Files) Announce(ctx context.Context) {
	_ = x.announceIf(ctx, func(*NewFile) bool { return true })
}

// AnnounceIn is Announce for the files of one directory, by its id. It says what the masters refuse.
func (x *Files) AnnounceIn(ctx context.Context, directory int64) error {
	return x.announceIf(ctx, func(as *NewFile) bool { return as.Directory == directory })
}

func (x *Files) announceIf(ctx context.Context, wanted func(*NewFile) bool) (err error) {
	x.mu.Lock()
	files := slices.Collect(maps.Keys(x.mu.unannounced))
	x.mu.Unlock()
	for _, f := range files {
		if as := f.made.Load(); as != nil && wanted(as) {
			err = errors.Join(err, f.announceNow(ctx))
		}
	}
	return err
}

// HasUnannounced says whether a file of this name, in any directory, is unannounced.
func (x *Files) HasUnannounced(name string) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, has := range x.mu.unannounced {
		if has == name {
			return true
		}
	}
	return false
}

// Unannounced says whether the masters have not heard of the file.
func (f *File) Unannounced() bool { return f.made.Load() != nil }

// awaitAnnouncement returns when no turn is announcing the file. It does not wait for a long file to be sent.
func (f *File) awaitAnnouncement() {
	for f.turn != nil && f.Unannounced() {
		f.changed.Wait()
	}
}

func (f *File) announceNow(ctx context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.announceAlone(ctx)
}

// announceAlone announces the file without its bytes.
func (f *File) announceAlone(ctx context.Context) error {
	if f.awaitAnnouncement(); !f.Unannounced() {
		return nil
	}
	defer f.takeTurn(true)()
	return f.announce(ctx, false)
}

// announce tells the masters of a file that they have not heard of, in its turn. With publish, the bytes of a small one go along.
func (f *File) announce(ctx context.Context, publish bool) (err error) {
	as := f.made.Load()
	if as == nil {
		return nil
	}
	x := f.files
	p := x.creation(f.info.Path, f.number, *as)
	p.Directory = as.Directory // which may have been moved since
	p.Claim, p.Modified = as.Claim, f.time
	if publish && f.transfer == nil && (f.size() == 0 || x.fs.TakesContent(f.size())) {
		p := p
		p.Withholding = f.withholding(closing)
		if info, err := f.publishNew(ctx, p); err == nil {
			x.setModel(*as, info)
			f.settle(info, noEnd, false)
			defer f.announced(f.noteWithholding(p.Withholding, publishedLast))
			return f.completeAttributes(ctx, as)
		}
	}
	var info client.Info
	switch f.unlocked(func() { info, err = x.fs.Publish(ctx, p) }); {
	case err == nil:
		f.useVersion(info)
		defer f.announced(publishedOpen)
		return f.completeAttributes(ctx, as)
	case errors.Is(err, syscall.EEXIST) && as.Replace && x.askedSince(f.info.Created): // no client took the name, but the store: see [File.gone]
	case errors.Is(err, syscall.EAGAIN): // the id is used: an earlier try was carried out
	default:
		return err
	}
	f.announced(publishedOpen)
	return nil
}

// publishNew makes a file with its bytes.
func (f *File) publishNew(ctx context.Context, p client.Publication) (info client.Info, err error) {
	if f.Tail != nil { // if no answer comes, the bytes are written again, and must not be appended
		f.Tail = nil
		f.noteIfPossible()
	}
	p.Written.Length, p.Unfinished, p.Content = f.size(), false, make([]byte, f.size())
	f.unlocked(func() {
		if _, err = (reader{ctx, f}).ReadAt(p.Content, 0); err == nil {
			info, err = f.files.fs.Publish(ctx, p)
		}
	})
	return info, err
}

func (f *File) announced(e event) {
	if tell := f.files.created; tell != nil {
		f.unlocked(func() { tell(f) }) // before calls go on that have waited for the announcement
	}
	f.step(e)
	f.noteIfPossible()
	f.changed.Broadcast()
}
