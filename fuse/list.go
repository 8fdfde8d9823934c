package fuse

import (
	"context"
	"errors"
	"iter"
	"strings"
	"syscall"
	"time"

	"goosefs/fuse/names"
	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/ufs"
)

// list calls each with the entries of directory n, or with the error that ends the listing, until it returns false. If the directory is
// moved meanwhile, they begin again.
func (n node) list(ctx context.Context, each func(listed) bool) {
	err := n.byPath(ctx, func(ctx context.Context, at string) error {
		return n.m.list(ctx, names.Dir{Path: at, Number: n.ino()}, names.Listed, each)
	})
	if err == syscall.ESTALE && n.path() == "" {
		err = syscall.ENOENT // as of any directory that has been removed while it is open
	}
	if err != nil {
		each(listed{err: err})
	}
}

// list has the masters list a directory, until each returns false. The table keeps a listing that comes whole, and has at least a level.
func (m *view) list(ctx context.Context, dir names.Dir, least names.Level, each func(listed) bool) error {
	date := names.Date{Asked: m.trust.now(), Learned: time.Now()}
	all := m.names.List(dir.Path, date)
	defer all.End()
	ctx, request := wire.AskGrant(ctx)
	if least == names.Complete {
		ctx = wire.RequireGrant(ctx)
	}
	for info, err := range m.entries(ctx, dir.Path) {
		switch {
		case err != nil:
			return err
		case info.Path == dir.Path && !info.Dir:
			return syscall.ESTALE // it became a file
		case !validName(info.Name):
			m.log.Warn("hiding an entry that has an invalid name", "path", info.Path)
		case !each(listed{Entry: names.Entry{Info: info, Date: date}, asOf: date.Asked}):
			return nil
		default:
			all.Add(info)
		}
	}
	if level := levelOf(request); level >= least && m.trust.confirmed(date.Asked) && ctx.Err() == nil {
		all.Keep(dir.Number, level)
	}
	return nil
}

// levelOf returns how much the masters' answer lets the table know of a directory.
func levelOf(request *wire.GrantRequest) names.Level {
	switch {
	case !request.Granted():
		return names.Listed
	case request.Plain():
		return names.Exclusive
	}
	return names.Complete
}

// listUpTo is list for the table alone. It gives up at more than so many entries.
func (m *view) listUpTo(ctx context.Context, dir names.Dir, least names.Level, most int) {
	if dir.Path == "" {
		return
	}
	m.stats.lists.Add(1)
	_ = m.list(ctx, dir, least, func(listed) bool { // whoever needs the names asks again, and hears of the error
		most--
		return most >= 0
	})
}

// listTries is how often a listing is begun that breaks because the directory changed.
const listTries = 4

// entries lists a directory in pages. A listing that breaks because the directory has changed goes on behind the last name: readdir
// promises nothing about names that come or go meanwhile.
func (m *view) entries(ctx context.Context, at string) iter.Seq2[client.Info, error] {
	return func(yield func(client.Info, error) bool) {
		var cursor ufs.Cursor
		for try := 1; ; try++ {
			changed := false
			for info, err := range m.tree.List(ufs.InPages(ctx), at, client.StatOptions{}) {
				changed = errors.Is(err, syscall.EAGAIN) && try < listTries
				if changed {
					break
				}
				if (err != nil || cursor.Admit(info.Name)) && !yield(info, err) {
					return
				}
			}
			if !changed {
				return
			}
		}
	}
}

// validName reports whether a name can be shown. For one that cannot, the kernel would fail the whole listing.
func validName(name string) bool {
	return name != "" && name != "." && name != ".." && len(name) <= nameMax && !strings.ContainsAny(name, "/\x00")
}
