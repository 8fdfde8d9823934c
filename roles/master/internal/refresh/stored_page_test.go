package refresh

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"syscall"
	"testing"

	"goosefs/metastore"
)

// oneDirectory is a namespace of sorted names.
type oneDirectory struct {
	Namespace
	names           []string
	err             error
	lists, resolves int
}

func (d *oneDirectory) Resolve(p string) (r metastore.Resolution, _ error) {
	d.resolves++
	if _, found := slices.BinarySearch(d.names, path.Base(p)); found {
		r.Inode = &metastore.Inode{Name: path.Base(p)}
	}
	return r, nil
}

func (d *oneDirectory) List(_ int64, after string, limit int) (children []metastore.Inode, _ error) {
	d.lists++
	for _, name := range d.names {
		if name > after && len(children) < limit {
			children = append(children, metastore.Inode{Name: name})
		}
	}
	return children, d.err
}

func TestStoredPage(t *testing.T) {
	dir := metastore.Resolution{Path: "/d", Inode: &metastore.Inode{}}
	for _, size := range []int{0, 1, page - 1, page, 2*page + 1} {
		for _, sorted := range []bool{true, false} {
			ns, asked := &oneDirectory{}, []string{"z"}
			for i := range size {
				ns.names = append(ns.names, fmt.Sprintf("%05d", i))
				asked = append(asked, ns.names[i], ns.names[i]+"-new")
			}
			slices.Sort(asked)
			if !sorted {
				rand.New(rand.NewPCG(1, 1)).Shuffle(len(asked), func(i, j int) { asked[i], asked[j] = asked[j], asked[i] })
			}
			var stored storedPage
			for _, name := range asked {
				n, err := stored.find(ns, dir, name)
				if known := len(name) == 5; err != nil || known != (n != nil) || known && n.Name != name {
					t.Fatalf("%d entries, sorted %v: %s is %+v, %v", size, sorted, name, n, err)
				}
			}
			if ns.lists != size/page+1 || sorted && ns.resolves > 0 || stored.whole() != (size < page) {
				t.Errorf("%d entries, sorted %v: %d pages, %d lookups, whole: %v", size, sorted, ns.lists, ns.resolves, stored.whole())
			}
		}
	}
}

func TestStoredPageFails(t *testing.T) {
	dir := metastore.Resolution{Path: "/d", Inode: &metastore.Inode{}}
	for failure, want := range map[error]error{syscall.ENOENT: nil, syscall.EIO: syscall.EIO} {
		if n, err := new(storedPage).find(&oneDirectory{err: failure}, dir, "f"); n != nil || !errors.Is(err, want) {
			t.Errorf("after %v: %+v, %v", failure, n, err)
		}
	}
}
