// Package diff compares a source's listing with the namespace, page by page. It changes nothing: loading and the refresh apply what it
// finds, and the consistency check prints it.
//
// [Tree] groups a flat listing by directory, [Directory] pairs the entries of one with its inodes, and [Rules.Judge] decides each pair.
package diff

import (
	"errors"
	"hash/maphash"
	"iter"
	"slices"
	"strings"

	"goosefs/metastore"
	"goosefs/ufs"
)

// PageSize is how many entries a bucket lists at once, and how many are compared at once.
const PageSize = 1000

// ErrOrder says that a listing has left the order which it seemed to have. Names may have been taken for gone that are not.
var ErrOrder = errors.New("the source lists in an unexpected order")

// Namespace is what is known.
type Namespace interface {
	Resolve(path string) (metastore.Resolution, error)
	List(dir int64, after string, limit int) ([]metastore.Inode, error)
}

// Children yields the known children of a directory after a name, by name. The directory may change meanwhile.
func Children(ns Namespace, dir int64, after string) iter.Seq2[*metastore.Inode, error] {
	return func(yield func(*metastore.Inode, error) bool) {
		for {
			page, err := ns.List(dir, after, PageSize)
			if err != nil {
				yield(nil, err)
				return
			}
			for i := range page {
				if !yield(&page[i], nil) {
					return
				}
			}
			if len(page) < PageSize {
				return
			}
			after = page[PageSize-1].Name
		}
	}
}

// Pair is what the source and the namespace have of one name. One of them may be nil.
type Pair struct {
	Listed *ufs.Info
	Stored *metastore.Inode
}

// Name returns the name. It is empty for an entry that no path can name.
func (p Pair) Name() string {
	if p.Listed != nil {
		return p.Listed.Name
	}
	return p.Stored.Name
}

// Directory pairs the listing of one directory with its known children.
//
// An inode is paired with nothing only inside a range that was listed completely. In a sorted listing that range grows with each page,
// except for the names that may come late. Any other listing has to end first, and costs eight bytes for each name until then.
type Directory struct {
	ns     Namespace
	dir    metastore.Resolution
	sorted bool
	start  string

	cursor   ufs.Cursor
	deferred []*metastore.Inode // not listed so far, but they may come late

	seed maphash.Seed
	seen []uint64 // hashes of the names of a listing without order
}

// NewDirectory begins a comparison. A sorted listing is one of a [ufs.Pager], and may start after a name.
func NewDirectory(ns Namespace, dir metastore.Resolution, sorted bool, after string) *Directory {
	d := &Directory{ns: ns, dir: dir, sorted: sorted, start: after}
	d.cursor.Admit(after)
	return d
}

// Compared returns the name up to which the directory has been compared, and the known names below it that are still in doubt.
func (d *Directory) Compared() (upTo string, except []string) {
	for _, n := range d.deferred {
		except = append(except, n.Name)
	}
	return d.cursor.Highest(), except
}

// Pairs yields the pairs that the next page completes. It sorts the page. The caller may change the namespace between two pairs.
func (d *Directory) Pairs(page ufs.ListPage) iter.Seq2[Pair, error] {
	return func(yield func(Pair, error) bool) {
		slices.SortFunc(page.Entries, func(a, b ufs.Info) int { return strings.Compare(a.Name, b.Name) })
		stopped := false
		emit := func(p Pair) bool {
			stopped = stopped || !yield(p, nil)
			return !stopped
		}
		for ; len(page.Entries) > 0 && page.Entries[0].Name == ""; page.Entries = page.Entries[1:] {
			emit(Pair{Listed: &page.Entries[0]})
		}
		pair := d.lookUp
		if d.sorted || page.Last && d.seen == nil {
			pair = d.merge
		}
		if err := pair(page, emit); err != nil && !stopped {
			yield(Pair{}, err)
		}
	}
}

// merge pairs a page of a sorted listing with the range of children that it covers.
func (d *Directory) merge(page ufs.ListPage, emit func(Pair) bool) error {
	from, ahead := d.cursor.Highest(), make([]*ufs.Info, 0, len(page.Entries))
	for i := range page.Entries {
		switch info := &page.Entries[i]; {
		case !d.cursor.Admit(info.Name):
			if info.Name < from && info.Name != d.start {
				return ErrOrder
			}
		case info.Name > from:
			ahead = append(ahead, info)
		default:
			d.deferred = slices.DeleteFunc(d.deferred, func(n *metastore.Inode) bool { return n.Name == info.Name })
			stored, err := d.child(info.Name)
			if err != nil || !emit(Pair{info, stored}) {
				return err
			}
		}
	}
	highest, earlier := d.cursor.Highest(), d.deferred
	d.deferred = nil
	unlisted := func(n *metastore.Inode) bool {
		if !page.Last && strings.HasPrefix(highest, n.Name) {
			d.deferred = append(d.deferred, n)
			return true
		}
		return emit(Pair{Stored: n})
	}
	for _, n := range earlier {
		unlisted(n)
	}
	for n, err := range d.children(from) {
		if err != nil {
			return err
		}
		if !page.Last && n.Name > highest {
			break
		}
		for ; len(ahead) > 0 && ahead[0].Name < n.Name; ahead = ahead[1:] {
			emit(Pair{Listed: ahead[0]})
		}
		var more bool
		if len(ahead) > 0 && ahead[0].Name == n.Name {
			more, ahead = emit(Pair{ahead[0], n}), ahead[1:]
		} else {
			more = unlisted(n)
		}
		if !more || !page.Last && n.Name == highest {
			break
		}
	}
	for _, info := range ahead {
		emit(Pair{Listed: info})
	}
	return nil
}

// lookUp pairs a page of a listing without order.
func (d *Directory) lookUp(page ufs.ListPage, emit func(Pair) bool) error {
	if d.seen == nil {
		d.seed, d.seen = maphash.MakeSeed(), []uint64{}
	}
	for i := range page.Entries {
		pair := Pair{Listed: &page.Entries[i]}
		if d.dir.Inode.Children > 0 {
			var err error
			if pair.Stored, err = d.child(pair.Name()); err != nil {
				return err
			}
			d.seen = append(d.seen, maphash.String(d.seed, pair.Name()))
		}
		if !emit(pair) {
			return nil
		}
	}
	if !page.Last {
		return nil
	}
	slices.Sort(d.seen)
	for n, err := range d.children("") {
		if err != nil {
			return err
		}
		if _, listed := slices.BinarySearch(d.seen, maphash.String(d.seed, n.Name)); !listed && !emit(Pair{Stored: n}) {
			break
		}
	}
	return nil
}

// children yields none if the directory began empty: what has come since cannot be gone.
func (d *Directory) children(after string) iter.Seq2[*metastore.Inode, error] {
	if d.dir.Inode.Children == 0 {
		return func(func(*metastore.Inode, error) bool) {}
	}
	return Children(d.ns, d.dir.Inode.ID, after)
}

func (d *Directory) child(name string) (*metastore.Inode, error) {
	r, err := d.ns.Resolve(metastore.ChildPath(d.dir.Path, name))
	return r.Inode, err
}
