package queue

import (
	"cmp"
	"context"
	"time"

	"goosefs/fuse/names"
	"goosefs/internal/client"
	"goosefs/internal/wire/clusterpb"
)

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
