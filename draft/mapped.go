package draft

// WriteInside writes pages of a mapping. Those never make a file longer: what is behind its end has been cut off by another host.
func (f *File) WriteInside(p []byte, off int64) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	inside := func() []byte { return p[:max(0, min(int64(len(p)), f.mappedEnd()-off))] }
	if p = inside(); len(p) == 0 {
		return nil
	}
	err := f.awaitWritable(&off, int64(len(p))) // which may bring a later version
	if p = inside(); err != nil || len(p) == 0 {
		return err
	}
	end := off + int64(len(p))
	byCalls := f.Written.Within(off, end)
	for _, s := range f.onlyMapped.Within(off, end) {
		byCalls = byCalls.Without(s.From, s.To)
	}
	if _, err := f.store(p, &off, 0); err != nil {
		return err
	}
	f.onlyMapped, f.rewriting = f.onlyMapped.Add(off, end), nil
	for _, s := range byCalls {
		f.onlyMapped = f.onlyMapped.Without(s.From, s.To)
	}
	return nil
}

// mappedEnd is where the pages of a mapping end. If appended bytes have yet to move down, those pages must not cover their new place.
func (f *File) mappedEnd() int64 {
	if !f.shrinksAtCatchUp() || f.Tail == nil {
		return f.size()
	}
	_, below := f.splitTail()
	return below.length(f.newer.Length)
}

// cutMapped is for a later version of some length. If another host has shortened the file, what only mappings wrote behind its end is gone.
func (f *File) cutMapped(length int64) {
	length = max(length, f.Least)
	if length >= f.onlyMapped.End() || length >= f.info.Length || f.turn != nil || f.doubt != nil || f.Behind || f.stage == removed {
		return
	}
	defer f.countCut(f.size())
	for _, s := range f.onlyMapped.Within(length, noEnd) {
		f.Written = f.Written.Without(s.From, s.To)
	}
	f.onlyMapped = f.onlyMapped.Cut(length)
	f.sendAhead(length)
	f.noteIfPossible()
}
