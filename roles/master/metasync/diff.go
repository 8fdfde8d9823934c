package metasync

import (
	"cmp"
	"errors"
	"fmt"
	"hash/maphash"
	"io/fs"
	"iter"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/ufs/scheme"
)

// A source's listing is compared with the namespace page by page. The comparison changes nothing: loading and the refresh apply what it
// finds, and the consistency check prints it.
//
// [flatTree] groups a flat listing by directory, [dirDiff] pairs the entries of one with its inodes, and [diffRules.Judge] decides each pair.

// diffPage is how many entries a bucket lists at once, and how many are compared at once.
const diffPage = 1000

// errOrder says that a listing has left the order which it seemed to have. Names may have been taken for gone that are not.
var errOrder = errors.New("the source lists in an unexpected order")

// knownNames is what is known.
type knownNames interface {
	Resolve(path string) (metastore.Resolution, error)
	List(dir int64, after string, limit int) ([]metastore.Inode, error)
}

// knownChildren yields the known children of a directory after a name, by name. The directory may change meanwhile.
func knownChildren(ns knownNames, dir int64, after string) iter.Seq2[*metastore.Inode, error] {
	return func(yield func(*metastore.Inode, error) bool) {
		for {
			page, err := ns.List(dir, after, diffPage)
			if err != nil {
				yield(nil, err)
				return
			}
			for i := range page {
				if !yield(&page[i], nil) {
					return
				}
			}
			if len(page) < diffPage {
				return
			}
			after = page[diffPage-1].Name
		}
	}
}

// entryPair is what the source and the namespace have of one name. One of them may be nil.
type entryPair struct {
	Listed *ufs.Info
	Stored *metastore.Inode
}

// Name returns the name. It is empty for an entry that no path can name.
func (p entryPair) Name() string {
	if p.Listed != nil {
		return p.Listed.Name
	}
	return p.Stored.Name
}

// dirDiff pairs the listing of one directory with its known children.
//
// An inode is paired with nothing only inside a range that was listed completely. In a sorted listing that range grows with each page,
// except for the names that may come late. Any other listing has to end first, and costs eight bytes for each name until then.
type dirDiff struct {
	ns     knownNames
	dir    metastore.Resolution
	sorted bool
	start  string

	cursor   ufs.Cursor
	deferred []*metastore.Inode // not listed so far, but they may come late

	seed maphash.Seed
	seen []uint64 // hashes of the names of a listing without order
}

// newDirDiff begins a comparison. A sorted listing is one of a [ufs.Pager], and may start after a name.
func newDirDiff(ns knownNames, dir metastore.Resolution, sorted bool, after string) *dirDiff {
	d := &dirDiff{ns: ns, dir: dir, sorted: sorted, start: after}
	d.cursor.Admit(after)
	return d
}

// Compared returns the name up to which the directory has been compared, and the known names below it that are still in doubt.
func (d *dirDiff) Compared() (upTo string, except []string) {
	for _, n := range d.deferred {
		except = append(except, n.Name)
	}
	return d.cursor.Highest(), except
}

// Pairs yields the pairs that the next page completes. It sorts the page. The caller may change the namespace between two pairs.
func (d *dirDiff) Pairs(page ufs.ListPage) iter.Seq2[entryPair, error] {
	return func(yield func(entryPair, error) bool) {
		slices.SortFunc(page.Entries, func(a, b ufs.Info) int { return strings.Compare(a.Name, b.Name) })
		stopped := false
		emit := func(p entryPair) bool {
			stopped = stopped || !yield(p, nil)
			return !stopped
		}
		for ; len(page.Entries) > 0 && page.Entries[0].Name == ""; page.Entries = page.Entries[1:] {
			emit(entryPair{Listed: &page.Entries[0]})
		}
		pair := d.lookUp
		if d.sorted || page.Last && d.seen == nil {
			pair = d.merge
		}
		if err := pair(page, emit); err != nil && !stopped {
			yield(entryPair{}, err)
		}
	}
}

// merge pairs a page of a sorted listing with the range of children that it covers.
func (d *dirDiff) merge(page ufs.ListPage, emit func(entryPair) bool) error {
	from, ahead := d.cursor.Highest(), make([]*ufs.Info, 0, len(page.Entries))
	for i := range page.Entries {
		switch info := &page.Entries[i]; {
		case !d.cursor.Admit(info.Name):
			if info.Name < from && info.Name != d.start {
				return errOrder
			}
		case info.Name > from:
			ahead = append(ahead, info)
		default:
			d.deferred = slices.DeleteFunc(d.deferred, func(n *metastore.Inode) bool { return n.Name == info.Name })
			stored, err := d.child(info.Name)
			if err != nil || !emit(entryPair{info, stored}) {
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
		return emit(entryPair{Stored: n})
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
			emit(entryPair{Listed: ahead[0]})
		}
		var more bool
		if len(ahead) > 0 && ahead[0].Name == n.Name {
			more, ahead = emit(entryPair{ahead[0], n}), ahead[1:]
		} else {
			more = unlisted(n)
		}
		if !more || !page.Last && n.Name == highest {
			break
		}
	}
	for _, info := range ahead {
		emit(entryPair{Listed: info})
	}
	return nil
}

// lookUp pairs a page of a listing without order.
func (d *dirDiff) lookUp(page ufs.ListPage, emit func(entryPair) bool) error {
	if d.seen == nil {
		d.seed, d.seen = maphash.MakeSeed(), []uint64{}
	}
	for i := range page.Entries {
		pair := entryPair{Listed: &page.Entries[i]}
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
		if _, listed := slices.BinarySearch(d.seen, maphash.String(d.seed, n.Name)); !listed && !emit(entryPair{Stored: n}) {
			break
		}
	}
	return nil
}

// children yields none if the directory began empty: what has come since cannot be gone.
func (d *dirDiff) children(after string) iter.Seq2[*metastore.Inode, error] {
	if d.dir.Inode.Children == 0 {
		return func(func(*metastore.Inode, error) bool) {}
	}
	return knownChildren(d.ns, d.dir.Inode.ID, after)
}

func (d *dirDiff) child(name string) (*metastore.Inode, error) {
	r, err := d.ns.Resolve(metastore.ChildPath(d.dir.Path, name))
	return r.Inode, err
}

// verdict is what a listing says about a name.
type verdict int

// The verdicts.
const (
	entrySame    verdict = iota // the namespace is right, or the source has no say
	entryAdded                  // only the source has it
	entryChanged                // the source has it otherwise
	entryGone                   // the source no longer has it
)

// diffRules judge the pairs of one listing.
type diffRules struct {
	Mount metastore.Mount
	Began int64 // when the listing did, in milliseconds
	Now   time.Time
}

// Judge decides a pair. It does not see whether a change of the name is pending: the metastore leaves such names alone.
func (r diffRules) Judge(p entryPair) verdict {
	n, info := p.Stored, p.Listed
	switch {
	case n == nil && info.Omitted != nil:
		return entrySame
	case n == nil:
		return entryAdded
	case n.MountID != 0 || n.Persistence == metastore.NotPersisted || n.Persistence == metastore.ToBePersisted:
		return entrySame
	case info == nil, info.Omitted != nil && ufs.Errno(info.Omitted) == syscall.ENOENT && n.Symlink == "":
		if n.Persistence == metastore.Persisted && r.earlier(n.CreateTime) && (n.Dir || r.earlier(n.SyncTime)) {
			return entryGone
		}
		return entrySame
	case info.Omitted != nil || r.matches(n, *info):
		return entrySame
	}
	return entryChanged
}

// earlier reports whether a time of the namespace is from before the listing. Only what was known then can be gone.
func (r diffRules) earlier(ms int64) bool { return ms < r.Began || ms > r.Began && inFuture(ms, r.Now) }

// inFuture reports whether a time of the namespace is from a clock that was ahead. Such a time counts as long ago.
func inFuture(ms int64, now time.Time) bool { return ms > now.Add(time.Second).UnixMilli() }

// matches reports whether loading an entry would leave its inode as it is.
func (r diffRules) matches(n *metastore.Inode, info ufs.Info) bool {
	_, archived := n.Xattr[metastore.ArchivedXattr]
	switch {
	case n.SyncTime == metastore.Unverified, !EntryOf(info).Same(n), !r.Mount.ReadOnly && n.FollowedLink != info.FollowedLink:
		return false
	case !info.Described.IsZero() && needsDescription(n, info, false):
		return false
	case n.Dir:
		mode, _ := followedMode(r.Mount, n, info)
		return mode == n.Mode
	}
	return r.Mount.ReadOnly || archived == info.Archived
}

// flatFolder is a directory of a flat listing. State is for the caller.
type flatFolder[S any] struct {
	Rel        string // the path below the top
	Depth      int
	Own, Below int // entries so far: in it, and in its subdirectories
	State      S

	entries []ufs.Info // of the present page
}

// flatPart is the entries of one folder in one page of a flat listing.
type flatPart[S any] struct {
	Folder *flatFolder[S]
	Page   ufs.ListPage
}

// flatTree groups a flat listing by directory. Directories come one within the other, so it keeps only those that the listing is in.
// The zero value is before the first page.
type flatTree[S any] struct {
	open []*flatFolder[S] // from the top on
}

// Open returns the folders that the listing is in, from the top on.
func (t *flatTree[S]) Open() []*flatFolder[S] { return t.open }

// Add takes the next page, and returns its parts. Each comes after that of its parent: they are sorted by depth.
func (t *flatTree[S]) Add(page ufs.ListPage) (parts []flatPart[S]) {
	if t.open == nil {
		t.open = []*flatFolder[S]{{}}
	}
	take := func(f *flatFolder[S], last bool) {
		if last || len(f.entries) > 0 {
			parts, f.entries = append(parts, flatPart[S]{f, ufs.ListPage{Entries: f.entries, Last: last}}), nil
		}
	}
	leave := func(depth int) {
		for _, f := range t.open[depth:] {
			take(f, true)
		}
		t.open = t.open[:depth]
	}
	for _, info := range page.Entries {
		rel, depth := info.Name, len(t.open)-1
		for depth > 0 && t.open[depth].Rel != ufs.Parent(rel) {
			depth--
		}
		leave(depth + 1)
		for _, above := range t.open[:depth] {
			above.Below++
		}
		parent := t.open[depth]
		info.Name = ufs.Base(rel)
		parent.entries, parent.Own = append(parent.entries, info), parent.Own+1
		if info.Dir && info.Omitted == nil {
			t.open = append(t.open, &flatFolder[S]{Rel: rel, Depth: depth + 1})
		}
	}
	if page.Last {
		leave(0)
	}
	for _, f := range t.open {
		take(f, false)
	}
	slices.SortStableFunc(parts, func(a, b flatPart[S]) int { return cmp.Compare(a.Folder.Depth, b.Folder.Depth) })
	return parts
}

// needsDescription reports whether the store may have other attributes of an entry than its inode.
func needsDescription(n *metastore.Inode, info ufs.Info, lookup bool) bool {
	switch {
	case n.Persistence != metastore.Persisted || n.MountID != 0:
		return false
	case n.Dir != info.Dir || n.Version != string(info.Version):
		return true
	case n.Described == metastore.NamespaceOnly:
		return false
	case n.Dir:
		return lookup || n.Described == 0
	}
	return n.Described < info.ModTime.UnixMilli()
}

// EntryOf returns an entry of a source as the namespace takes it.
func EntryOf(i ufs.Info) metastore.Entry {
	e := metastore.Entry{
		Name: i.Name, Dir: i.Dir, Length: i.Size, Mode: modeBitsOf(i), Owner: i.Owner, Group: i.Group,
		Version: string(i.Version), Weak: i.Weak, Archived: i.Archived, FollowedLink: i.FollowedLink,
	}
	if !i.ModTime.IsZero() {
		e.ModTime = cmp.Or(i.ModTime.UnixMilli(), 1) // 0 would be no time at all
	}
	if !i.Described.IsZero() {
		e.Described, e.Attributes = i.Described.UnixMilli(), entryAttributesOf(i.Attributes)
	}
	return e
}

// entryAttributesOf makes no device or pipe of a link: whoever can write to a bucket could ask for any.
func entryAttributesOf(a *ufs.Attributes) *metastore.EntryAttributes {
	if a == nil || wire.IsSpecial(a.Link) {
		return nil
	}
	e := &metastore.EntryAttributes{Xattr: a.Xattr, Link: a.Link}
	if a.HasMode {
		e.Mode = &a.Mode
	}
	if !a.ModTime.IsZero() {
		e.ModTime, e.ModNanos = new(a.ModTime.UnixMilli()), int64(a.ModTime.Nanosecond())%int64(time.Millisecond)
	}
	return e
}

// OwnModeXattr has the mode of a directory, in octal, while its folder on the host gives less.
const OwnModeXattr = "goosefs.mode"

// modeBitsOf is the mode of an entry, as the namespace has modes.
func modeBitsOf(i ufs.Info) uint32 {
	mode := uint32(i.Mode.Perm())
	if i.Mode&fs.ModeSticky != 0 {
		mode |= syscall.S_ISVTX
	}
	if i.Dir && i.Mode&fs.ModeSetgid != 0 {
		mode |= syscall.S_ISGID
	}
	return mode
}

// narrowed is the mode of a directory, less what its folder denies to the group and to others.
func narrowed(own, folder uint32) uint32 {
	return own&^(0o077&^folder) | folder&(syscall.S_ISVTX|syscall.S_ISGID)
}

// followedMode returns the mode that a directory gets by its entry in a source, and the mode that it would have without that.
func followedMode(m metastore.Mount, n *metastore.Inode, now ufs.Info) (mode, own uint32) {
	if own = n.Mode; scheme.Folder(m.UFS) == "" || n.ACL != nil {
		return own, own
	}
	if kept, err := strconv.ParseUint(string(n.Xattr[OwnModeXattr]), 8, 32); err == nil {
		own |= uint32(kept) & 0o077
	}
	return narrowed(own, modeBitsOf(now)), own
}

// TopXattr has the [TopRights] that the mount point of a local folder has last taken from it.
const TopXattr = "goosefs.folder"

// TopRights are the mode, owner and group of a mount point. That of a local folder follows the folder in each of the three, until somebody
// changes that one in the namespace.
type TopRights struct {
	Mode         uint32
	Owner, Group string
}

const topFormat = "%o %q %q"

// String is the value of [TopXattr].
func (r TopRights) String() string { return fmt.Sprintf(topFormat, r.Mode, r.Owner, r.Group) }

// RightsOfTop returns the rights that a mount point has.
func RightsOfTop(n *metastore.Inode) TopRights { return TopRights{n.Mode, n.Owner, n.Group} }

// unchangedTop returns the rights that a mount point has unless somebody has changed them. user and group are those of the masters.
func unchangedTop(n *metastore.Inode, user, group string) (r TopRights) {
	if _, err := fmt.Sscanf(string(n.Xattr[TopXattr]), topFormat, &r.Mode, &r.Owner, &r.Group); err == nil {
		return r
	}
	if n.ChangeTime == 0 { // it belongs to whoever has mounted it
		user, group = n.Owner, n.Group
	}
	return TopRights{0o755, user, group}
}

// followedTop returns the rights that a mount point gets by its folder, and what counts as unchanged from then on. A mode that somebody has
// set stays, but lets nobody read or enter whom the folder keeps out.
func followedTop(has, unchanged TopRights, folder ufs.Info) (gets, taken TopRights) {
	gets, taken = has, unchanged
	mode := modeBitsOf(folder)
	if has.Mode == unchanged.Mode {
		gets.Mode, taken.Mode = mode, mode
	} else {
		gets.Mode = narrowed(has.Mode, mode|mode&0o011<<1)
	}
	if has.Owner == unchanged.Owner {
		gets.Owner, taken.Owner = folder.Owner, folder.Owner
	}
	if has.Group == unchanged.Group {
		gets.Group, taken.Group = folder.Group, folder.Group
	}
	return gets, taken
}
