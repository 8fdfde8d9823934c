package draft

import (
	"cmp"

	"goosefs/internal/extent"
	"goosefs/internal/uploads"
)

// earlyParts is the state of each part of an early upload. A part is untouched, is being staged (it has no source yet), is pending (it has no
// receipt yet), is sent, or is changed. A changed one waits for the end of the file, so a header that is rewritten often is sent twice.
type earlyParts struct {
	layout uploads.Layout
	slots  []partSlot // by index
}

type partSlot struct {
	part    *uploads.Part // nil: it is untouched or changed
	changed bool
}

// due lists the parts to send: the whole ones in the first run of written bytes, or with a final length all that are left.
func (e *earlyParts) due(written extent.Spans, final int64) (due []uploads.Part) {
	var from, to int
	switch {
	case final > 0:
		to = min(e.layout.Count(final), uploads.MaxParts)
	case len(written) > 0:
		if from, to = e.layout.IndexOf(written[0].From), e.layout.IndexOf(written[0].To); e.layout.Start(from) < written[0].From {
			from++
		}
	}
	for i := from; i < to; i++ {
		if i >= len(e.slots) || e.slots[i].part == nil && (final > 0 || !e.slots[i].changed) {
			due = append(due, uploads.Part{Index: i, Size: e.layout.SizeIn(cmp.Or(final, noEnd), i)})
		}
	}
	return due
}

// assign begins a try of a part, and returns it.
func (e *earlyParts) assign(p uploads.Part) *uploads.Part {
	for len(e.slots) <= p.Index {
		e.slots = append(e.slots, partSlot{})
	}
	e.slots[p.Index].part = &p
	return &p
}

// retry makes a part due again, and reports whether that was its current try.
func (e *earlyParts) retry(p *uploads.Part) bool {
	if e.slots[p.Index].part != p {
		return false
	}
	e.slots[p.Index].part = nil
	return true
}

// find returns the current try that an outcome is about, or nil.
func (e *earlyParts) find(outcome uploads.Part) *uploads.Part {
	if i := outcome.Index; i >= 0 && i < len(e.slots) && e.slots[i].part != nil && e.slots[i].part.Source == outcome.Source {
		return e.slots[i].part
	}
	return nil
}

// change notes a write.
func (e *earlyParts) change(from, to int64) {
	if len(e.slots) == 0 {
		return
	}
	for i := e.layout.IndexOf(from); i < len(e.slots) && e.layout.Start(i) < to; i++ {
		if e.slots[i].part != nil {
			e.slots[i] = partSlot{changed: true}
		}
	}
}

// keepWithin forgets the parts that are not whole, or not all in some spans. Their bytes may have changed without a write.
func (e *earlyParts) keepWithin(spans extent.Spans) {
	for i, s := range e.slots {
		start, size := e.layout.Start(i), e.layout.Size(i)
		if s.part != nil && (s.part.Size != size || spans.Within(start, start+size).Bytes() != size) {
			e.slots[i].part = nil
		}
	}
}

func (e *earlyParts) where(is func(*uploads.Part) bool) (parts []uploads.Part) {
	for _, s := range e.slots {
		if s.part != nil && is(s.part) {
			parts = append(parts, *s.part)
		}
	}
	return parts
}

func (e *earlyParts) pending() []uploads.Part {
	return e.where(func(p *uploads.Part) bool { return p.Source != 0 && p.Receipt == "" })
}

func (e *earlyParts) sent() []uploads.Part {
	return e.where(func(p *uploads.Part) bool { return p.Receipt != "" })
}

// underWay counts the parts that are being staged or are pending.
func (e *earlyParts) underWay() (count int, bytes int64) {
	parts := e.where(func(p *uploads.Part) bool { return p.Receipt == "" })
	return len(parts), bytesOf(parts)
}

// unsent is the bytes of those, and of the parts that are due.
func (e *earlyParts) unsent(written extent.Spans, final int64) int64 {
	_, bytes := e.underWay()
	return bytes + bytesOf(e.due(written, final))
}

func bytesOf(parts []uploads.Part) (bytes int64) {
	for _, p := range parts {
		bytes += p.Size
	}
	return bytes
}
