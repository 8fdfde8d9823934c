package fuse

// pushes has the moments of the last pushes about nodes that the kernel knows. What was asked before them is not to be believed.
type pushes struct{ lockedMap[uint64, push] }

type push struct {
	self  moment // about the node; for a directory also about something in it
	below moment // about all that is in the directory
	names moment // like self, but what is known of the directory itself holds: this mount has changed an entry of it
	pages int64  // the kernel has none of a file from before this revision; -1: it may have wrong ones

	cuts      uint32    // how often a file has become shorter
	shortened lengthNow // at which the kernel was last seen to have no greater length
}

func (p *pushes) note(node uint64, at moment, below bool) {
	p.change(node, func(last *push) {
		if last.self = max(last.self, at); below {
			last.below = max(last.below, at)
		}
	})
}

func (p *pushes) noteNames(dir uint64, at moment) {
	p.change(dir, func(last *push) { last.names = max(last.names, at) })
}

func (p *pushes) notePages(node uint64, revision int64) {
	p.change(node, func(last *push) { last.pages = revision })
}

func (p *pushes) noteCut(node uint64) { p.change(node, func(last *push) { last.cuts++ }) }

func (p *pushes) noteShortened(node uint64, at lengthNow) {
	p.change(node, func(last *push) { last.shortened = at })
}

// entries is the moment of the last change of something in a directory.
func (p push) entries() moment { return max(p.self, p.names) }
