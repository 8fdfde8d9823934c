package core

import (
	"goosefs/internal/wire/paths"
	"goosefs/metastore"
)

// pinned reports whether the bytes of an id are pinned at any of their paths, live or in a snapshot, other than except.
func (p *Settings) pinned(settings paths.Settings, content int64, except string) bool {
	if !settings.AnyPinned() {
		return false
	}
	pins := func(at string) bool { return at != except && settings.Of(at).Pinned }
	if _, at, err := p.core.Store.Get(content); err == nil && pins(at) {
		return true
	}
	for at := range p.core.Store.SharedAt(content) {
		if pins(at) {
			return true
		}
	}
	return false
}

// PinnedElsewhere reports whether a file shares its cached bytes with another path that is pinned. Freeing the file leaves those.
func (p *Settings) PinnedElsewhere(n *metastore.Inode, at string) bool {
	settings := p.Current()
	return settings.AnyPinned() && p.core.Store.IsShared(n.ContentID()) && p.pinned(settings, n.ContentID(), at)
}
