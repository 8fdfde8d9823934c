package draft

import (
	"cmp"
	"math"

	"goosefs/internal/extent"
	"goosefs/ufs/uploads"
)

// parts is the state of each part of an upload. A part is untouched, is being staged (it has no source yet), is pending (it has no
// receipt yet), is sent, or is changed. A changed one waits for the end of the file, so a header that is rewritten often is sent twice.
type parts struct {
	layout uploads.Layout
	slots  []slot // by index
}

type slot struct {
	part    *uploads.Part // its current try; nil: it is untouched or changed
	changed bool
}

func (l *parts) span(p uploads.Part) extent.Span {
	start := l.layout.Start(p.Index)
	return extent.Span{From: start, To: start + p.Size}
}

// due lists the parts to start: the whole ones in a run of bytes, or with a final length all that are left.
func (l *parts) due(run extent.Span, final int64) (due []uploads.Part) {
	from, to := l.layout.IndexOf(run.From), l.layout.IndexOf(run.To)
	if final > 0 {
		from, to = 0, min(l.layout.Count(final), uploads.MaxParts)
	} else if l.layout.Start(from) < run.From {
		from++
	}
	for i := from; i < to; i++ {
		if i >= len(l.slots) || l.slots[i].part == nil && (final > 0 || !l.slots[i].changed) {
			due = append(due, uploads.Part{Index: i, Size: l.layout.SizeIn(cmp.Or(final, math.MaxInt64), i)})
		}
	}
	return due
}

// assign begins a try of a part, and returns it.
func (l *parts) assign(p uploads.Part) *uploads.Part {
	for len(l.slots) <= p.Index {
		l.slots = append(l.slots, slot{})
	}
	l.slots[p.Index].part = &p
	return &p
}

// retry makes a part due again, and reports whether that was its current try.
func (l *parts) retry(p *uploads.Part) bool {
	if l.slots[p.Index].part != p {
		return false
	}
	l.slots[p.Index].part = nil
	return true
}

// find returns the current try that an outcome is about, or nil.
func (l *parts) find(outcome uploads.Part) *uploads.Part {
	if i := outcome.Index; i >= 0 && i < len(l.slots) && l.slots[i].part != nil && l.slots[i].part.Source == outcome.Source {
		return l.slots[i].part
	}
	return nil
}

// change notes that the bytes of a range change.
func (l *parts) change(from, to int64) {
	if len(l.slots) == 0 {
		return
	}
	for i := l.layout.IndexOf(from); i < len(l.slots) && l.layout.Start(i) < to; i++ {
		if p := l.slots[i].part; p != nil {
			l.slots[i] = slot{changed: p.Size == l.layout.Size(i)} // a short one was the last, and the file only goes on
		}
	}
}

// keepWithin forgets the parts that are not whole, or not all in some spans.
func (l *parts) keepWithin(spans extent.Spans) {
	l.forget(func(p uploads.Part) bool {
		s := l.span(p)
		return p.Size != l.layout.Size(p.Index) || spans.Within(s.From, s.To).Bytes() != p.Size
	})
}

// fit forgets the parts that a file of a length does not have.
func (l *parts) fit(length int64) {
	l.forget(func(p uploads.Part) bool { return p.Size != l.layout.SizeIn(length, p.Index) })
}

func (l *parts) forget(outdated func(uploads.Part) bool) {
	for i, s := range l.slots {
		if s.part != nil && outdated(*s.part) {
			l.slots[i].part = nil
		}
	}
}

func (l *parts) where(is func(*uploads.Part) bool) (found []uploads.Part) {
	for _, s := range l.slots {
		if s.part != nil && is(s.part) {
			found = append(found, *s.part)
		}
	}
	return found
}

func (l *parts) pending() []uploads.Part {
	return l.where(func(p *uploads.Part) bool { return p.Source != 0 && p.Receipt == "" })
}

func (l *parts) sent() []uploads.Part {
	return l.where(func(p *uploads.Part) bool { return p.Receipt != "" })
}

// underWay lists the parts that are being staged or are pending.
func (l *parts) underWay() []uploads.Part {
	return l.where(func(p *uploads.Part) bool { return p.Receipt == "" })
}

func bytesOf(parts []uploads.Part) (bytes int64) {
	for _, p := range parts {
		bytes += p.Size
	}
	return bytes
}
