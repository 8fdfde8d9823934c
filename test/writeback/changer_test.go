package writeback

import (
	"context"
	"io/fs"
	"time"

	"goosefs/ufs"
)

var (
	_ ufs.Changer    = bucket{}
	_ ufs.Attributer = folder{}
)

func (s store) changer() ufs.Changer { return s.inner.(ufs.Changer) }

func (s store) Copies() bool { return s.changer().Copies() }

func (s store) PutFile(ctx context.Context, d ufs.Draft, data []byte) (ufs.Info, error) {
	var c content
	s.w.locked(func() { c = s.w.identify(data) })
	return answer(ctx, s, asks(toWrite, d.Name, "put %s %v over %q", d.Name, c, d.Over), func(ctx context.Context) (ufs.Info, error) {
		return s.changer().PutFile(ctx, d, data)
	})
}

func (s store) Begin(ctx context.Context, d ufs.Draft) (string, error) {
	return answer(ctx, s, asks(toWrite, d.Name, "begin %s as %s", d.Name, d.Token), func(ctx context.Context) (string, error) {
		s.w.counts["uploads"]++
		return s.changer().Begin(ctx, d)
	})
}

func (s store) Fill(ctx context.Context, name, upload string) (ufs.Filler, error) {
	to, err := answer(ctx, s, asks(toWrite, name, "fill %s", name), func(ctx context.Context) (ufs.Filler, error) {
		return s.changer().Fill(ctx, name, upload)
	})
	if err != nil {
		return nil, err
	}
	return filler{to, s, name}, nil
}

type filler struct {
	ufs.Filler
	s    store
	name string
}

func (f filler) Finish(ctx context.Context) (string, error) {
	return answer(ctx, f.s, asks(toWrite, f.name, "finish %s", f.name), f.Filler.Finish)
}

func (s store) Complete(ctx context.Context, d ufs.Draft, upload, receipt string) (ufs.Info, error) {
	return answer(ctx, s, asks(toWrite, d.Name, "complete %s as %s over %q", d.Name, d.Token, d.Over), func(ctx context.Context) (ufs.Info, error) {
		return s.changer().Complete(ctx, d, upload, receipt)
	})
}

func (s store) Landed(ctx context.Context, d ufs.Draft, receipt string) (ufs.Info, error) {
	return answer(ctx, s, asks(toRead, d.Name, "landed %s as %s", d.Name, d.Token), func(ctx context.Context) (ufs.Info, error) {
		return s.changer().Landed(ctx, d, receipt)
	})
}

func (s store) Cancel(ctx context.Context, d ufs.Draft, upload string) error {
	return s.serve(ctx, asks(toWrite, d.Name, "cancel %s as %s", d.Name, d.Token), func(ctx context.Context) error {
		return s.changer().Cancel(ctx, d, upload)
	})
}

func (s store) PutDir(ctx context.Context, name string, mode fs.FileMode) error {
	return s.serve(ctx, asks(toWrite, name, "mkdir %s", name), func(ctx context.Context) error { return s.changer().PutDir(ctx, name, mode) })
}

func (s store) MoveFile(ctx context.Context, from, to ufs.Object) (ufs.Info, error) {
	return answer(ctx, s, asks(toWrite, to.Name, "move %v to %v", from, to), func(ctx context.Context) (ufs.Info, error) {
		return s.changer().MoveFile(ctx, from, to)
	})
}

func (s store) Moved(ctx context.Context, to string, v ufs.Version) (ufs.Info, error) {
	return answer(ctx, s, asks(toRead, to, "moved %s %s", to, v), func(ctx context.Context) (ufs.Info, error) { return s.changer().Moved(ctx, to, v) })
}

func (s store) MoveDir(ctx context.Context, from, to string, step ufs.Step) error {
	r := asks(toWrite, to, "move directory %s to %s", from, to)
	return s.serve(ctx, r, func(free context.Context) error { return s.changer().MoveDir(free, from, to, s.stepwise(ctx, r, step)) })
}

func (s store) RemoveMoved(ctx context.Context, from, to string, step ufs.Step) (int, error) {
	if !s.Copies() {
		return 0, nil
	}
	r := asks(toDelete, from, "remove what moved from %s to %s", from, to)
	return answer(ctx, s, r, func(free context.Context) (int, error) {
		return s.changer().RemoveMoved(free, from, to, s.stepwise(ctx, r, step))
	})
}

// RemoveFiles and RemoveDirs make a request of each name, as a folder does.
func (s store) RemoveFiles(ctx context.Context, files []ufs.Object) (errs []error) {
	for _, o := range files {
		errs = append(errs, s.serve(ctx, asks(toDelete, o.Name, "remove %v", o), func(ctx context.Context) error {
			return s.changer().RemoveFiles(ctx, []ufs.Object{o})[0]
		}))
	}
	return errs
}

func (s store) RemoveDirs(ctx context.Context, names []string) (errs []error) {
	for _, name := range names {
		errs = append(errs, s.serve(ctx, asks(toDelete, name, "rmdir %s", name), func(ctx context.Context) error {
			return s.changer().RemoveDirs(ctx, []string{name})[0]
		}))
	}
	return errs
}

func (f folder) SetAttributes(ctx context.Context, o ufs.Object, mode *fs.FileMode, modified time.Time) (ufs.Info, error) {
	return answer(ctx, f.store, asks(toWrite, o.Name, "set attributes of %v", o), func(ctx context.Context) (ufs.Info, error) {
		return f.inner.(ufs.Attributer).SetAttributes(ctx, o, mode, modified)
	})
}
