package metastore

import "goosefs/metastore/metapb"

// This file converts the symbolic links that journal formats before 12 have stored.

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
		if p, lacked := t.lackedByUFS(id); lacked && t.logging() && t.inode(id).IsOldLink() {
			t.logFile(t.putRecord(p, t.inode(id), t.stored(t.inode(id))))
		}
	}
	return &Result{}, nil
}

// IsOldLink reports whether an inode is a symbolic link from before format 12 that no UFS has.
func (n *Inode) IsOldLink() bool { return n.Symlink != "" && n.Version == "" && n.Described == 0 }

// describedOfNewLink tells a link that is meant for the namespace alone from an older one.
func (t *tree) describedOfNewLink() int64 {
	if t.s.mu.state.format >= metadataFormat && t.header.Store&KeepsLinks == 0 {
		return NamespaceOnly
	}
	return 0
}
