package draft

import (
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
	modelsMax     = 256
)

// NewFile says how a file is made.
type NewFile struct {
	Directory    int64 // id of the directory; 0: not known
	Mode         uint32
	Owner, Group string // if they are not those of the client; the masters may ignore them
	// Replace says that it may replace a file that another client makes at the same moment, as with O_TRUNC and without O_EXCL. Only
	// such files can be unannounced.
	Replace bool
}

// Create makes an empty file at a path, which must not exist, and opens it.
func (x *Files) Create(ctx context.Context, path string, mode uint32) (*File, error) {
	return x.CreateAs(ctx, path, NewFile{Mode: mode})
}

// CreateAs is Create with more to say.
func (x *Files) CreateAs(ctx context.Context, at string, as NewFile) (*File, error) {
	id, err := x.fs.Reserve(ctx)
	if err != nil {
		return nil, err
	}
	if info, known := x.model(as); known && x.fs.KnownAbsent(at) {
		now := time.Now().Truncate(time.Millisecond)
		info.ID, info.Path, info.Name = id.ID, at, path.Base(at)
		info.Created, info.Modified, info.Accessed = now, now, now
		return x.openNew(info, &as), nil
	}
	info, err := x.fs.Publish(ctx, x.creation(at, id.ID, as))
	if err != nil {
		return nil, err
	}
	x.setModel(as, info)
	return x.openNew(info, nil), nil
}

func (x *Files) creation(at string, id int64, as NewFile) client.Publication {
	return client.Publication{
		Path: at, Written: client.Info{ID: id}, Mode: as.Mode, Owner: as.Owner, Group: as.Group,
		Default: x.opts.Type, Unfinished: true, Quiet: true,
	}
}

// model is what the masters made of the last file that was made the same way.
func (x *Files) model(as NewFile) (client.Info, bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	info, known := x.mu.models[as]
	return info, known
}

func (x *Files) setModel(as NewFile, info client.Info) {
	if !as.Replace || as.Directory == 0 {
		return
	}
	info.Length, info.Blocks, info.UFSPath = 0, nil, ""
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.mu.models) >= modelsMax {
		clear(x.mu.models)
	}
	x.mu.models[as] = info
}

func (x *Files) openNew(info client.Info, unannounced *NewFile) *File {
	x.mu.Lock()
	defer x.mu.Unlock()
	f := x.mu.numbers[info.ID] // a program may have found it already
	if f == nil {
		f = newFile(x, info)
		f.unfinished = true
		f.unannounced.Store(unannounced)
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
	time.AfterFunc(announceAfter, func() {
		x.mu.Lock()
		x.mu.announcing = false
		x.mu.Unlock()
		x.Announce(context.Background())
	})
}

// Announce tells the masters of all files that they have not heard of. What they refuse is an error of [File.Publish].
func (x *Files) Announce(ctx context.Context) {
	x.mu.Lock()
	files := slices.Collect(maps.Keys(x.mu.unannounced))
	x.mu.Unlock()
	for _, f := range files {
		_ = f.announce(ctx, false)
	}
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
func (f *File) Unannounced() bool { return f.unannounced.Load() != nil }

// announce tells the masters of a file that they have not heard of. With publish, the bytes of a small one go along.
func (f *File) announce(ctx context.Context, publish bool) error {
	f.announcing.Lock()
	defer f.announcing.Unlock()
	as := f.unannounced.Load()
	if as == nil {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	x := f.files
	p := x.creation(f.info.Path, f.number, *as)
	p.Directory = as.Directory // which may have been moved since
	if publish && f.upload == nil && (f.length == 0 || x.fs.TakesContent(f.length)) {
		if info, err := f.publishNew(ctx, p); err == nil {
			x.setModel(*as, info)
			f.rebase(info)
			f.unfinished = false
			f.announced()
			return nil
		}
	}
	switch info, err := x.fs.Publish(ctx, p); {
	case err == nil:
		f.info = info
	case errors.Is(err, syscall.EEXIST): // another client came just after this one: they are two writers of one file
	case errors.Is(err, syscall.EAGAIN): // the id is used: an earlier try was carried out
	default:
		return err
	}
	f.announced()
	return nil
}

// publishNew makes a file with its bytes.
func (f *File) publishNew(ctx context.Context, p client.Publication) (_ client.Info, err error) {
	p.Written.Length, p.Modified, p.Unfinished = f.length, f.time, false
	if p.Content, err = f.content(ctx); err != nil {
		return client.Info{}, err
	}
	return f.files.fs.Publish(ctx, p)
}

func (f *File) announced() {
	f.unannounced.Store(nil)
	f.noteIfPossible()
	f.files.mu.Lock()
	defer f.files.mu.Unlock()
	delete(f.files.mu.unannounced, f)
}

// finish has the under file system wait no longer for a new file that stays empty.
func (f *File) finish(ctx context.Context, at string) error {
	_, err := f.files.fs.Publish(ctx, client.Publication{Path: at, Written: f.info, Over: client.OverThisFile, Replaces: f.info.ID, Default: f.files.opts.Type})
	if errors.Is(err, syscall.EAGAIN) { // it is gone, or the masters are older
		err = nil
	}
	f.unfinished = err != nil
	return err
}
