package snapshots

import (
	"path"
	"sync"

	"goosefs/metastore"
	"goosefs/ufs"
)

// comparison checks a captured tree against the listing in which its versions are looked for. So a tree that is up to date costs no
// second listing. Paths are those below the tree. observe may be called concurrently.
type comparison struct {
	tree string

	mu       sync.Mutex
	expected map[string]expectation
	listed   int // of them
	differs  bool
}

type expectation struct {
	version     string
	modified    int64 // the object's attributes may have changed if it is newer
	dir, listed bool
}

func (c *comparison) expect(rel string, n *metastore.Inode) {
	e := expectation{version: n.Version, modified: n.ModTime, dir: n.Dir}
	if n.Described > 0 {
		e.modified = n.Described
	}
	if rel != "" {
		c.expected[rel] = e
	}
}

// observe takes a current object or directory marker.
func (c *comparison) observe(rel string, is ufs.Info) {
	if excluded(path.Join(c.tree, rel), rel) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for ; rel != ""; rel, is = ufs.Parent(rel), (ufs.Info{Dir: true}) {
		e, known := c.expected[rel]
		if !known || e.dir != is.Dir || !e.dir && (e.version != string(is.Version) || e.modified < is.ModTime.UnixMilli()) {
			c.differs = true
		}
		if c.differs || e.listed {
			return
		}
		e.listed = true
		c.expected[rel] = e
		c.listed++
	}
}

// equal reports whether the listing, which has ended, showed exactly what was expected.
func (c *comparison) equal() bool { return !c.differs && c.listed == len(c.expected) }
