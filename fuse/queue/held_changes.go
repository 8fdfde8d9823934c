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
	"goosefs/internal/wire/paths"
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
	return !paths.Within(dst.Path(), src.Path()) && !src.Unsettled(true) && (!src.Info.Dir || c.Superuser || c.owns(src.Info) && src.Info.Mode&write != 0)
}

func (h *Holder) replaceable(src, dst slot) bool {
	return src.Info.Dir == dst.Info.Dir && h.removable(dst)
}

// Publish is [client.FS.Publish] of the file that has a name, or is to get it. It takes three kinds of publication: a new, empty file; all
// bytes of a file that is empty; and another state of withholding.
//
// In a tree that is being filled, a new file is tentative until its close. If the masters have not heard of it by then, one change has its
// name, attributes and bytes.
func (h *Holder) Publish(ctx context.Context, n HeldName, p client.Publication) (client.Info, error) {
	switch {
	case p.Over == client.OverNothing && len(p.Content) == 0 && p.Written.Length == 0:
		return h.create(ctx, n, p)
	case p.Over != client.OverThisFile || !h.known(n):
		return client.Info{}, ErrNotQueued
	case p.Written.ID == p.Replaces:
		return h.withhold(ctx, n, p)
	case len(p.Content) > 0 && len(p.Content) <= client.MaxContent && p.Modified.UnixMilli() != 0:
		return h.write(ctx, n, p)
	}
	return client.Info{}, ErrNotQueued
}

func (h *Holder) create(ctx context.Context, n HeldName, p client.Publication) (info client.Info, err error) {
	within, holds := h.hold(ctx, n)
	if !holds {
		return info, ErrNotQueued
	}
	err = h.do(ctx, within, 0, []HeldName{n}, func(c change) (Plan, bool) {
		var made *Change
		var ok bool
		info, made, ok = c.describe(clusterpb.QueuedChange_CREATE, p.Written, NewEntry{p.Mode, p.Owner, p.Group})
		made.Withholding = uint32(p.Withholding)
		setTimes(made, info)
		return Plan{Change: made, Tentative: c.Filling, Apply: func() { c.slots[0].Made(names.Entry{Info: info, Date: c.date}, c.now) }}, ok
	})
	return info, err
}

// setTimes has a change that makes or writes a file give it the times that programs are shown.
func setTimes(c *Change, info client.Info) {
	setModified(c, info.Modified)
	c.StatusTime = info.StatusTime().UnixNano()
}

func setModified(c *Change, t time.Time) { c.ModifiedMs, c.ModifiedNanos = splitTime(t) }

func splitTime(t time.Time) (ms *int64, nanos int32) {
	return new(t.UnixMilli()), int32(t.Nanosecond() % 1e6)
}

// hasVersion reports whether a name is the only one of a file, and that has a version.
func (c change) hasVersion(id int64) bool {
	s := c.slots[0]
	return s.has(s.Info.FileNumber()) && s.Info.ID == id && !s.Info.Dir && s.Info.Symlink == "" && c.owns(s.Info)
}

func (h *Holder) write(ctx context.Context, n HeldName, p client.Publication) (info client.Info, err error) {
	if holds, _ := h.Queue.Holds(n.In.Path); !holds {
		return info, ErrNotQueued
	}
	id, unused, err := h.reserve(ctx)
	if err != nil {
		return info, ErrNotQueued
	}
	err = h.do(ctx, n.In.Path, len(p.Content), []HeldName{n}, func(c change) (Plan, bool) {
		s := c.slots[0]
		info = s.Info
		info.Length, info.Modified, info.Percent, info.Blocks = int64(len(p.Content)), p.Modified, 0, nil
		info.ClusterID, info.Persistence = id.ClusterID, "TO_BE_PERSISTED"
		write, _ := c.Amendable(p.Replaces)
		amends := write != nil
		if amends {
			info.Accessed = time.UnixMilli(write.GetTimeMs())
		} else {
			write = &Change{Kind: clusterpb.QueuedChange_WRITE, TimeMs: c.now.UnixMilli(), At: s.place(true), Id: id.ID}
			info.ID, info.Number, info.Revision, info.BlockSize = id.ID, s.Info.FileNumber(), s.Info.Revision+1, id.BlockSize
			info.Emptied, info.Rewritten = info.Revision, true
		}
		write.Content, write.Withholding = p.Content, uint32(p.Withholding)
		info.StampBytes(cmp.Or(p.Changed, c.now))
		setTimes(write, info)
		return Plan{Change: write, Amends: amends, Apply: func() { s.Changed(names.Entry{Info: info, Date: c.date}) }},
			c.TakesContent && c.hasVersion(p.Replaces) && s.Info.Length == 0
	})
	if info.ID != id.ID {
		unused()
	}
	return info, err
}

func (h *Holder) withhold(ctx context.Context, n HeldName, p client.Publication) (info client.Info, err error) {
	err = h.do(ctx, n.In.Path, 0, []HeldName{n}, func(c change) (Plan, bool) {
		info = c.slots[0].Info
		state, _ := c.Amendable(p.Replaces)
		amends := state != nil
		if !amends {
			state = &Change{Kind: clusterpb.QueuedChange_WITHHOLD, TimeMs: c.now.UnixMilli(), At: c.slots[0].place(true)}
		}
		state.Withholding = uint32(p.Withholding)
		return Plan{Change: state, Amends: amends, Apply: func() {}}, c.hasVersion(p.Replaces)
	})
	return info, err
}

// SetAttributes changes those of the entry with a number. The Info that it returns is zero if it has to be asked for.
func (h *Holder) SetAttributes(ctx context.Context, n HeldName, number int64, a client.Attributes) (e names.Entry, err error) {
	within, holds := h.hold(ctx, n)
	if !holds || a.Recursive {
		return e, ErrNotQueued
	}
	err = h.do(ctx, within, 0, []HeldName{n}, func(c change) (Plan, bool) {
		s := c.slots[0]
		var plan Plan
		e = names.Entry{Info: withAttributes(s.Info, a), Date: c.date}
		e.Info.Stamp(c.now)
		if made, tentative := c.Amendable(number); made != nil && tentative && fitsCreation(a) {
			made.Mode, made.Owner, made.Group = new(e.Info.Mode), new(e.Info.Owner), new(e.Info.Group)
			setTimes(made, e.Info)
			e.Info.Accessed, plan = time.UnixMilli(made.GetTimeMs()), Plan{Change: made, Amends: true, Tentative: true}
		} else {
			plan.Change = attributesChange(s, a, c.now)
		}
		plan.Apply = func() {
			if !s.Changed(e) {
				e.Info = client.Info{}
			}
		}
		return plan, s.has(number) && c.maySet(s.Info, e.Info)
	})
	return e, err
}

// fitsCreation reports whether a new file can be made with some attributes. As with any file that is being written, a time of access is
// dropped if it comes with one of modification.
func fitsCreation(a client.Attributes) bool {
	return (a.Mode == nil || *a.Mode != 0) && (a.Modified == nil && a.Accessed == nil || a.Modified != nil && a.Modified.UnixMilli() != 0)
}

// maySet reports whether the masters let the mount's user change the attributes of an entry so.
func (c change) maySet(before, after client.Info) bool {
	const search = 0o100 // changes behind it would be refused
	if before.Owner != after.Owner || before.Group != after.Group {
		return c.Superuser && validName(after.Owner) && validName(after.Group)
	}
	return c.Superuser || c.owns(before) && (!before.Dir || after.Mode&search != 0)
}

func withAttributes(info client.Info, a client.Attributes) client.Info {
	info.Mode, info.Owner, info.Group = *cmp.Or(a.Mode, &info.Mode), *cmp.Or(a.Owner, &info.Owner), *cmp.Or(a.Group, &info.Group)
	info.Modified, info.Accessed = *cmp.Or(a.Modified, &info.Modified), *cmp.Or(a.Accessed, &info.Accessed)
	return info
}

func attributesChange(s slot, a client.Attributes, now time.Time) *Change {
	c := &Change{Kind: clusterpb.QueuedChange_ATTRIBUTES, TimeMs: now.UnixMilli(), At: s.place(true)}
	c.At.Mode, c.At.Owner, c.At.Group = new(s.Info.Mode), s.Info.Owner, s.Info.Group
	if a.Mode != nil {
		c.Mode = new(*a.Mode)
	}
	if a.Owner != nil && *a.Owner != s.Info.Owner {
		c.Owner = new(*a.Owner)
	}
	if a.Group != nil && *a.Group != s.Info.Group {
		c.Group = new(*a.Group)
	}
	if a.Modified != nil {
		setModified(c, *a.Modified)
	}
	if a.Accessed != nil {
		c.AccessedMs, c.AccessedNanos = splitTime(*a.Accessed)
	}
	return c
}
