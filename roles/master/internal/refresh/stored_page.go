package refresh

import (
	"path"
	"slices"
	"strings"

	"goosefs/metastore"
)

// storedPage follows a source's listing through the entries that the namespace has of the same directory. Both come by name, so the
// entries are read in pages. Looking each one up would cost ten times as much, and push the readers' inodes out of the store's cache.
// The zero value is before the first page.
type storedPage struct {
	read     bool
	after    string // the page has the names behind this one
	children []metastore.Inode
}

// whole reports whether the page has all entries of the directory.
func (p *storedPage) whole() bool { return p.read && p.after == "" && p.last() }

func (p *storedPage) last() bool { return len(p.children) < page }

// find returns the inode of a name, or nil if the namespace has none.
func (p *storedPage) find(ns Namespace, dir metastore.Resolution, name string) (*metastore.Inode, error) {
	if name <= p.after { // buckets sort a directory as if its name ended in a slash, and folders do not sort
		r, err := ns.Resolve(path.Join(dir.Path, name))
		return r.Inode, err
	}
	for !p.read || !p.last() && name > p.children[page-1].Name {
		if p.read {
			p.after = p.children[page-1].Name
		}
		children, err := ns.List(dir.Inode.ID, p.after, page)
		if err != nil && !absent(err) { // or it has been removed meanwhile
			return nil, err
		}
		p.read, p.children = true, children
	}
	i, found := slices.BinarySearchFunc(p.children, name, func(n metastore.Inode, name string) int { return strings.Compare(n.Name, name) })
	if !found {
		return nil, nil
	}
	return &p.children[i], nil
}
