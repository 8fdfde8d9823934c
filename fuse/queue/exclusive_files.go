package queue

import (
	"cmp"
	"context"
	"time"

	"goosefs/fuse/names"
	"goosefs/internal/client"
	"goosefs/internal/wire/clusterpb"
)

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
