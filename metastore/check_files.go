package metastore

import (
	"slices"

	"goosefs/metastore/metapb"
)

func (c *checker) numberedInode(n *Inode) {
	if n.Number != 0 {
		if c.numbered++; c.get(nameKey(n)) == nil {
			c.bad("number %d does not lead to %q in %d", n.Number, n.Name, n.ParentID)
		}
	}
	if n.Patched {
		c.patched[patchedVersion{n.Number, n.ID}] = n.Length
	}
	if (n.Patched || n.Linked) && n.Number == 0 || n.Patched && n.Persistence == Persisted {
		c.bad("file %d has number %d, is patched: %t, is linked: %t, and is %s", n.ID, n.Number, n.Patched, n.Linked, n.Persistence)
	}
}

func (c *checker) numbers() {
	var count int64
	c.each(numbers, func(string, []byte) { count++ })
	if count != c.numbered {
		c.bad("%d numbers, %d inodes with one", count, c.numbered)
	}
}

// lists checks that the versions which need a list have one, and no others; and the same of lists and their sources.
func (c *checker) lists() {
	known, used := map[int64]*metapb.SourceRecord{}, map[int64]bool{}
	c.each(sources, func(key string, raw []byte) {
		id, _ := splitNumber(key)
		s := new(metapb.SourceRecord)
		unmarshal(raw, s)
		if known[int64(id)] = s; s.Inline {
			c.inline[int64(id)] = s.Length
			c.state.patchBytes += s.Length
		}
		if s.Inline != (c.get(contentKey(int64(id))) != nil) {
			c.bad("source %d is inline: %t, but its content says otherwise", id, s.Inline)
		}
	})
	count := 0
	c.each(lists, func(key string, raw []byte) {
		number, _ := splitNumber(key)
		id, _ := splitNumber(key[8:])
		length, needed := c.patched[patchedVersion{int64(number), int64(id)}]
		if count++; !needed {
			c.bad("nothing needs the list of version %d", id)
		}
		l := decodeList(raw)
		for _, e := range l.extents {
			s := known[e.Source]
			if used[e.Source] = true; s.GetNumber() != int64(number) || e.End() > length || e.At+e.Length > s.Length || s.Inline == slices.Contains(l.parts, e.Source) {
				c.bad("version %d has the extent %+v of the source %v", id, e, s)
			}
		}
	})
	c.multiparts(known, used)
	if count != len(c.patched) || len(used) != len(known) {
		c.bad("%d lists, %d are needed; %d sources, %d are used", count, len(c.patched), len(known), len(used))
	}
}

// multiparts checks that each part belongs to an upload, and that a cached one is a source of that, which it marks as used.
func (c *checker) multiparts(known map[int64]*metapb.SourceRecord, used map[int64]bool) {
	open := map[int64]bool{}
	c.each(multiparts, func(key string, _ []byte) {
		_, id := splitMultipartKey(key)
		open[id], c.maxID = true, max(c.maxID, id)
	})
	c.each(uploaded, func(key string, raw []byte) {
		upload, _ := splitNumber(key)
		p := decodePart(raw)
		s := known[p.ID]
		if !open[int64(upload)] || s != nil && (s.GetNumber() != int64(upload) || s.Length != p.Length) {
			c.bad("upload %d is open: %t, and has the part %+v with the source %v", upload, open[int64(upload)], p, s)
		}
		if s != nil {
			used[p.ID] = true
		}
	})
}
