package object

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/internal/store"
)

// Stat describes an object or a directory by listing what begins with its name: that tells both apart, and the same as
// List, in one request. Where many names continue this one, it takes more.
func (u *UFS) Stat(ctx context.Context, name string) (ufs.Info, error) {
	const op = "stat"
	name, err := u.enter(ctx, op, name)
	if err != nil {
		return ufs.Info{}, err
	}
	if name == "" {
		_, err := u.listMarks(ctx, name) // which lookups in it will need
		return ufs.Info{Dir: err == nil}, err
	}
	if ufs.IsStaged(ufs.Base(name)) {
		return u.statStaged(ctx, op, name)
	}
	found, ok, err := u.findWithMarks(ctx, op, name)
	if err == nil && !ok {
		err = u.failed(op, name, syscall.ENOENT, "")
	}
	return found, err
}

// findWithMarks is find that also learns the marks of the directory, if it was never listed. Its first page mostly shows both.
func (u *UFS) findWithMarks(ctx context.Context, op, name string) (ufs.Info, bool, error) {
	dir, key := ufs.Parent(name), u.key(name)
	if !u.KeepsAttributes() || !u.markings.update(u.folder(dir), nil).listed.IsZero() {
		return u.find(ctx, op, name)
	}
	keys, more, err := u.firstPage(ctx, dir, mostKeys)
	if err != nil && !ufs.Refused(err) { // a policy may allow only longer prefixes
		return ufs.Info{}, false, err
	}
	passed := slices.ContainsFunc(keys, func(o store.Object) bool { return o.Key > key && !strings.HasPrefix(o.Key, key) })
	if err != nil || more && (!passed || u.keeps(byKey) == 0) {
		return u.find(ctx, op, name)
	}
	return u.findAmong(ctx, op, name, slices.DeleteFunc(keys, func(o store.Object) bool { return !strings.HasPrefix(o.Key, key) }), false)
}

// find is Stat for a clean name that may be free.
func (u *UFS) find(ctx context.Context, op, name string) (info ufs.Info, ok bool, err error) {
	keys, _, more, err := u.page(ctx, op, name, query{prefix: u.key(name), most: 16})
	if err != nil {
		return info, false, err
	}
	return u.findAmong(ctx, op, name, keys, more)
}

// findAmong is find with the first entries that begin with the name. more says that there are others.
func (u *UFS) findAmong(ctx context.Context, op, name string, keys []store.Object, more bool) (info ufs.Info, ok bool, err error) {
	key, dir := u.key(name), ufs.Info{Name: ufs.Base(name), Dir: true}
	u.broken.Or(uint32(new(sequence).add(keys)))
	passed, marked := false, false // the place of the directory; a folder marker
	for _, o := range keys {
		switch folder, marks := folderOf(o); {
		case marks:
			marked = marked || folder == key
		case o.Key == key+"/":
			return dir, true, nil
		case o.Key == key:
			info, ok = u.info(name, o), true
		}
		passed = passed || o.Key > key+"/"
	}
	if more && !(ok && passed && u.keeps(byKey|byTree) != 0) {
		if there, err := u.holdsKeys(ctx, op, name, key+"/"); there || err != nil {
			return dir, there, err
		}
	}
	// Only a HEAD tells the id of a version, that the key is not on a later page, and what a late listing does not show yet.
	if needed := ok && u.opt.Versioned || !ok && more; needed || u.ListsLate() && u.CheckName(op, name) == nil {
		o, err := u.head(ctx, op, name)
		if !needed && ok && ufs.Errno(err) == syscall.EACCES { // it may be listed, though not read
			return info, true, nil
		}
		if _, marks := folderOf(o); ufs.Errno(err) != syscall.ENOENT && !marks {
			return u.info(name, o), err == nil, err
		}
		info, ok = ufs.Info{}, false
	}
	if !ok && !marked && more {
		o, err := u.folderMarker(ctx, op, name)
		if err != nil {
			return info, false, err
		}
		marked = o.Key != ""
	}
	if !ok && marked {
		return dir, true, nil
	}
	return info, ok, nil
}

// List yields the entries of a directory, page by page.
func (u *UFS) List(ctx context.Context, name string) iter.Seq2[ufs.Info, error] {
	return u.list(ctx, name, false)
}

// ListAll yields everything below a directory, each directory before what is in it. See [ufs.Flat].
func (u *UFS) ListAll(ctx context.Context, name string) iter.Seq2[ufs.Info, error] {
	return u.list(ctx, name, true)
}

func (u *UFS) list(ctx context.Context, name string, flat bool) iter.Seq2[ufs.Info, error] {
	const op = "list"
	return func(yield func(ufs.Info, error) bool) {
		name, err := u.enter(ctx, op, name)
		if err != nil {
			yield(ufs.Info{}, err)
			return
		}
		prefix, there := u.folder(name), name == ""
		marks := &markScan{u: u, began: time.Now()}
		marks.enter(prefix)
		entries := &collation{u: u, prefix: prefix, yield: func(info ufs.Info) bool {
			if flat && info.Dir {
				marks.enter(prefix + info.Name + "/")
			}
			return yield(info, nil)
		}}
		q, usable := query{prefix: prefix, flat: flat}, byKey|byTree
		if u.opt.Versioned {
			usable = byKey
		}
		for batch, err := range u.scan(ctx, op, name, q, usable) {
			if err == nil && u.opt.Versioned {
				err = u.identify(ctx, op, name, q, batch)
				q.after = q.behind(batch[len(batch)-1].key)
			}
			if err != nil {
				yield(ufs.Info{}, err)
				return
			}
			there = true
			for _, l := range batch {
				o := l.object()
				marks.pass(o.Key)
				if !entries.add(o) {
					return
				}
				marks.add(o)
			}
		}
		marks.pass("")
		if !there {
			if o, err := u.folderMarker(ctx, op, name); o.Key == "" {
				yield(ufs.Info{}, cmp.Or(err, u.failed(op, name, syscall.ENOENT, "")))
			}
			return
		}
		entries.release("")
	}
}

// collation turns keys, by key or by tree, into what a file system shows. An object "a" waits until it is certain that no
// key begins with "a/": between the two there are only keys that begin with "a", so few wait at a time.
type collation struct {
	u      *UFS
	prefix string
	yield  func(ufs.Info) bool

	waiting []ufs.Info // each name is the beginning of the next one's; Name is the path below prefix
	dir     string     // the directory that the last key was in
	taken   []string   // the names so far that the last key begins with; a folder marker of one comes before the keys leave it
}

// add takes the next key. It is false when nobody wants more.
func (c *collation) add(o store.Object) bool {
	rel := o.Key[len(c.prefix):]
	if rel == "" {
		return true // the marker of the directory itself
	}
	if !c.release(rel) {
		return false
	}
	for len(c.taken) > 0 && !strings.HasPrefix(rel, c.taken[len(c.taken)-1]) {
		c.taken = c.taken[:len(c.taken)-1]
	}
	name, marker := strings.CutSuffix(rel, "/")
	if folder, marks := folderOf(o); marks {
		if name, marker = folder[len(c.prefix):], true; slices.Contains(c.taken, name) {
			return true
		}
	}
	at := 0 // where an element begins
	for element := range strings.SplitSeq(name, "/") {
		_, mark := parseMark(element)
		hidden := ufs.IsStaged(element) || mark && at+len(element) < len(rel)
		if !hidden && !ufs.ValidElement(element) {
			c.u.warn("a key that cannot be shown was left out of a listing", "bucket", c.u.opt.Bucket, "key", o.Key)
			return c.enter(strings.TrimSuffix(name[:at], "/")) && c.omit(name[:at], rel[at:], "cannot be a path")
		}
		if hidden {
			return c.enter(strings.TrimSuffix(name[:at], "/")) // which it made all the same
		}
		at += len(element) + 1
	}
	dir := name
	if !marker {
		dir = ufs.Parent(name)
	}
	if !c.enter(dir) {
		return false
	}
	if !marker {
		info := c.u.info(name, o)
		info.Name = name
		c.waiting, c.taken = append(c.waiting, info), append(c.taken, name)
	}
	return true
}

// omit yields a key that no path can name. dir is empty or ends with a slash, and rest is the key from there on.
func (c *collation) omit(dir, rest, why string) bool {
	return c.yield(ufs.Info{Name: dir, Omitted: &ufs.Reason{Errno: syscall.EILSEQ, Text: fmt.Sprintf("the key %.100q %s", rest, why)}})
}

// enter yields the directories on the way to dir that have not been.
func (c *collation) enter(dir string) bool {
	if dir == "" || dir == c.dir || strings.HasPrefix(c.dir, dir+"/") {
		return true
	}
	if !c.enter(ufs.Parent(dir)) {
		return false
	}
	c.dir, c.taken = dir, append(c.taken, dir)
	return c.yield(ufs.Info{Name: dir, Dir: true})
}

// release yields the objects that no directory can take the name of any more, now that the key rel has come; all, if it is empty.
func (c *collation) release(rel string) bool {
	for len(c.waiting) > 0 {
		last := c.waiting[len(c.waiting)-1]
		switch {
		case strings.HasPrefix(rel, last.Name+"/"):
			c.u.warn("an object with the name of a directory was left out of a listing", "bucket", c.u.opt.Bucket, "key", c.prefix+last.Name)
			if name := ufs.Base(last.Name); !c.omit(strings.TrimSuffix(last.Name, name), name, "has the name of a directory") {
				return false
			}
		case strings.HasPrefix(rel, last.Name) && rel < last.Name+"/":
			return true
		case !c.yield(last):
			return false
		}
		c.waiting = c.waiting[:len(c.waiting)-1]
	}
	return true
}
