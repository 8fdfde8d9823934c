package metastore

import "goosefs/metastore/metapb"

// PersistLinks has a UFS get symbolic links that were made before it could keep any. It passes over ids that are no such links.
type PersistLinks struct {
	Header
	Links []int64
}

// Encode is the command as the log holds it.
func (c PersistLinks) Encode() []byte { return encode(c) }

func (c PersistLinks) name() string { return "persistlinks" }

func (c PersistLinks) fill(m *metapb.Command) {
	m.Body = &metapb.Command_PersistLinks{PersistLinks: &metapb.PersistLinks{Links: c.Links}}
}

func (c PersistLinks) apply(t *tree) (*Result, error) {
	for _, id := range c.Links {
		if p, lacked := t.lackedByUFS(id); lacked && t.logging() && t.inode(id).IsOlderLink() {
			t.logFile(t.putRecord(p, t.inode(id), t.stored(t.inode(id))))
		}
	}
	return &Result{}, nil
}

// IsOlderLink reports whether an inode is a symbolic link from before [MetadataFormat] that no UFS has.
func (n *Inode) IsOlderLink() bool { return n.Symlink != "" && n.Version == "" && n.Described == 0 }

// logLink has the UFS get a new link, if it is to.
func (t *tree) logLink(p string, n *Inode) {
	if t.logging() && t.header.Store&KeepsLinks != 0 {
		t.logFile(t.putRecord(p, n, Stored{}))
	}
}

// describedOfNewLink tells a link that is meant for the namespace alone from an older one.
func (t *tree) describedOfNewLink() int64 {
	if t.s.mu.state.format >= MetadataFormat && t.header.Store&KeepsLinks == 0 {
		return NamespaceOnly
	}
	return 0
}
