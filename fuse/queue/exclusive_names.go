package queue

import (
	"cmp"
	"context"
	"strings"
	"time"
	"unicode/utf8"

	"goosefs/fuse/names"
	"goosefs/internal/client"
	"goosefs/internal/wire/clusterpb"
)

// NewEntry says what is made. An empty owner or group is that of the mount's user.
type NewEntry struct {
	Mode         uint32
	Owner, Group string
}

// describe returns the entry that the masters will make under a reserved id, and the change that makes it. It reports whether they will.
func (c change) describe(kind clusterpb.QueuedChange_Kind, id client.Info, as NewEntry) (client.Info, *Change, bool) {
	s := c.slots[0]
	info := client.Info{
		Path: s.Path(), Name: s.HeldName.Name, ID: id.ID, ClusterID: id.ClusterID, BlockSize: id.BlockSize,
		Mode: as.Mode, Owner: cmp.Or(as.Owner, c.User), Group: cmp.Or(as.Group, c.Group), Created: c.now, Modified: c.now, Accessed: c.now, Changed: c.now,
		Completed: true, Cacheable: s.Dir.Cacheable, ReadPolicy: s.Dir.ReadPolicy, MountID: s.Dir.MountID, Persistence: "TO_BE_PERSISTED", Percent: 100,
	}
	made := &Change{Kind: kind, TimeMs: c.now.UnixMilli(), At: s.place(false), Id: id.ID, Mode: new(info.Mode), Owner: new(info.Owner), Group: new(info.Group)}
	return info, made, s.free() && as.Mode != 0 && c.mayGive(info.Owner, info.Group) // the masters take mode 0 for none
}

// mayGive reports whether the masters let a new entry have an owner and a group.
func (c change) mayGive(owner, group string) bool {
	return (c.Superuser || owner == c.User && group == c.Group) && validName(owner) && validName(group)
}

func validName(name string) bool { return name != "" && len(name) <= 256 && utf8.ValidString(name) }

// Mkdir makes a directory.
func (h *Holder) Mkdir(ctx context.Context, n HeldName, as NewEntry) (names.Entry, error) {
	return h.make(ctx, n, clusterpb.QueuedChange_MKDIR, as, func(info *client.Info, _ *Change) {
		info.Dir, info.BlockSize, info.Percent = true, 0, 0
	})
}

// mostTarget is the longest target of a link.
const mostTarget = 4095

// Symlink makes a symbolic link.
func (h *Holder) Symlink(ctx context.Context, n HeldName, target string, as NewEntry) (names.Entry, error) {
	if target == "" || len(target) > mostTarget || !utf8.ValidString(target) || strings.HasPrefix(target, client.SpecialTarget) {
		return names.Entry{}, ErrNotQueued
	}
	as.Mode = 0o777
	return h.make(ctx, n, clusterpb.QueuedChange_SYMLINK, as, func(info *client.Info, c *Change) {
		info.Symlink, info.Length, c.Target = target, int64(len(target)), target
	})
}

func (h *Holder) make(ctx context.Context, n HeldName, kind clusterpb.QueuedChange_Kind, as NewEntry, complete func(*client.Info, *Change)) (e names.Entry, err error) {
	within, holds := h.hold(ctx, n)
	if !holds {
		return e, ErrNotQueued
	}
	id, _, err := h.reserve(ctx)
	if err != nil {
		return e, ErrNotQueued
	}
	err = h.do(ctx, within, 0, []HeldName{n}, func(c change) (Plan, bool) {
		info, made, ok := c.describe(kind, id, as)
		complete(&info, made)
		e = names.Entry{Info: info, Date: c.date}
		return Plan{Change: made, Apply: func() { c.slots[0].Made(e, c.now) }}, ok
	})
	return e, err
}

// removable reports whether what has a name can lose it: a file, a link or an empty directory.
func (h *Holder) removable(s slot) bool {
	if !s.Info.Dir {
		return true
	}
	date, empty := h.Table.Empty(names.Dir{Path: s.Path(), Number: uint64(s.Info.ID)})
	return empty && h.Believes(date)
}

// Remove removes the entry with a number, which no program of the mount has open. It returns the new time of its directory.
func (h *Holder) Remove(ctx context.Context, n HeldName, number int64) (when time.Time, err error) {
	within, holds := h.hold(ctx, n)
	if !holds {
		return when, ErrNotQueued
	}
	err = h.do(ctx, within, 0, []HeldName{n}, func(c change) (Plan, bool) {
		s := c.slots[0]
		when = c.now
		removal := &Change{Kind: clusterpb.QueuedChange_REMOVE, TimeMs: when.UnixMilli(), At: s.place(true)}
		return Plan{Change: removal, Apply: func() { s.Unlinked(when) }}, s.has(number) && h.removable(s)
	})
	return when, err
}

// Rename gives the entry with a number another name. replaced is the number of what has that, or 0. No program of the mount has it open.
//
// The entry's Changed is the new time of both directories. Its other attributes are zero if they have to be asked for.
func (h *Holder) Rename(ctx context.Context, from, to HeldName, number, replaced int64) (e names.Entry, err error) {
	within, holds := h.hold(ctx, from, to)
	if !holds {
		return e, ErrNotQueued
	}
	err = h.do(ctx, within, 0, []HeldName{from, to}, func(c change) (Plan, bool) {
		src, dst := c.slots[0], c.slots[1]
		e = names.Entry{Info: src.Info, Date: c.date}
		e.Info.Path, e.Info.Name = dst.Path(), to.Name
		e.Info.Stamp(c.now)
		move := &Change{Kind: clusterpb.QueuedChange_RENAME, TimeMs: c.now.UnixMilli(), At: src.place(false), To: dst.place(true)}
		if src.Info.Dir {
			move.Id = src.Info.ID
		}
		return Plan{Change: move, Apply: func() {
			if !src.Moved(dst.Question, e, replaced != 0, c.now) {
				e.Info = client.Info{Changed: c.now}
			}
		}}, src.has(number) && c.movable(src, dst) && (replaced == 0 && dst.free() || dst.has(replaced) && h.replaceable(src, dst))
	})
	return e, err
}

func (c change) movable(src, dst slot) bool {
	const write = 0o200 // of a directory that gets another parent
	return !within(dst.Path(), src.Path()) && !src.Unsettled(true) && (!src.Info.Dir || c.Superuser || c.owns(src.Info) && src.Info.Mode&write != 0)
}

func (h *Holder) replaceable(src, dst slot) bool {
	return src.Info.Dir == dst.Info.Dir && h.removable(dst)
}
