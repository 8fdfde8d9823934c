package blockcache

// Pin says whether what is cached of a file must stay, whatever else needs room. It holds while something of the file is
// cached, and not after a restart. It ignores files that are not cached.
func (c *Cache) Pin(id int64, pinned bool) {
	e := c.hold(id)
	defer c.release(e)
	if e == nil {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.mu.body != nil {
		e.mu.body.pinned.Store(pinned)
	}
}
