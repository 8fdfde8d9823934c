package draft

import (
	"context"

	"goosefs/internal/client"
)

// NewFile says how a file is made.
type NewFile struct {
	Directory    int64 // id of the directory; 0: not known
	Mode         uint32
	Owner, Group string // if they are not those of the client; the masters may ignore them
	// Replace says that it is made to be written anew, as with O_TRUNC and without O_EXCL.
	Replace bool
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
	p := x.creation(at, id, as)
	p.Directory = as.Directory
	info, queued, err := x.enqueue(ctx, p)
	if !queued {
		info, err = x.fs.Publish(ctx, x.creation(at, client.Info{ID: id.ID}, as))
	}
	if err != nil {
		return nil, err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	f := x.mu.numbers[info.ID] // a program may have found it already
	if f == nil {
		f = newFile(x, info)
		f.stage, f.Anew, f.rewriting, f.made = unfinished, as.Replace, &rewriting{}, true
		x.addLocked(f)
		f.noteIfPossible()
	}
	x.countLocked(f, 1)
	return f, nil
}

func (x *Files) creation(at string, id client.Info, as NewFile) client.Publication {
	return client.Publication{
		Path: at, Written: id, Mode: as.Mode, Owner: as.Owner, Group: as.Group,
		Default: x.opts.Type, Unfinished: true, Withholding: client.WithheldOpen, Quiet: true,
	}
}
