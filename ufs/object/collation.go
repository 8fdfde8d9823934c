package object

import (
	"fmt"
	"slices"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// collation turns keys, by key or by tree, into what a file system shows. An object "a" waits until it is certain that no
// key begins with "a/": between the two there are only keys that begin with "a", so few wait at a time.
type collation struct {
	u      *UFS
	prefix string
	yield  func(ufs.Info)

	waiting []ufs.Info // each name is the beginning of the next one's; Name is the path below prefix
	dir     string     // the directory that the last key was in
	taken   []string   // the names so far that the last key begins with; a folder marker of one comes before the keys leave it
}

// add takes the next key.
func (c *collation) add(o store.Object) {
	rel := o.Key[len(c.prefix):]
	if rel == "" {
		return // the marker of the directory itself
	}
	c.release(rel)
	for len(c.taken) > 0 && !strings.HasPrefix(rel, c.taken[len(c.taken)-1]) {
		c.taken = c.taken[:len(c.taken)-1]
	}
	name, marker := strings.CutSuffix(rel, "/")
	if folder, marks := folderOf(o); marks {
		if name, marker = folder[len(c.prefix):], true; slices.Contains(c.taken, name) {
			return
		}
	}
	at := 0 // where an element begins
	for element := range strings.SplitSeq(name, "/") {
		_, mark := parseMark(element)
		hidden := ufs.IsStaged(element) || mark && at+len(element) < len(rel)
		if !hidden && !ufs.ValidElement(element) {
			c.u.warn("a key that cannot be shown was left out of a listing", "bucket", c.u.opt.Bucket, "key", o.Key)
			c.enter(strings.TrimSuffix(name[:at], "/"))
			c.omit(name[:at], rel[at:], "cannot be a path")
			return
		}
		if hidden {
			c.enter(strings.TrimSuffix(name[:at], "/")) // which it made all the same
			return
		}
		at += len(element) + 1
	}
	dir := name
	if !marker {
		dir = ufs.Parent(name)
	}
	c.enter(dir)
	if !marker {
		info := c.u.info(name, o)
		info.Name = name
		c.waiting, c.taken = append(c.waiting, info), append(c.taken, name)
	}
}

// omit yields a key that no path can name. dir is empty or ends with a slash, and rest is the key from there on.
func (c *collation) omit(dir, rest, why string) {
	c.yield(ufs.Info{Name: dir, Omitted: &ufs.Reason{Errno: syscall.EILSEQ, Text: fmt.Sprintf("the key %.100q %s", rest, why)}})
}

// enter yields the directories on the way to dir that have not been.
func (c *collation) enter(dir string) {
	if dir == "" || dir == c.dir || strings.HasPrefix(c.dir, dir+"/") {
		return
	}
	c.enter(ufs.Parent(dir))
	c.dir, c.taken = dir, append(c.taken, dir)
	c.yield(ufs.Info{Name: dir, Dir: true})
}

// release yields the objects that no directory can take the name of any more, now that the key rel has come; all, if it is empty.
func (c *collation) release(rel string) {
	for last := len(c.waiting) - 1; last >= 0; last-- {
		name := c.waiting[last].Name
		if strings.HasPrefix(rel, name) && rel < name+"/" {
			return
		}
		c.settle(last, strings.HasPrefix(rel, name+"/"))
	}
}

// settle yields a waiting object, or omits it if a directory has its name.
func (c *collation) settle(i int, hidden bool) {
	object := c.waiting[i]
	if c.waiting = slices.Delete(c.waiting, i, i+1); !hidden {
		c.yield(object)
		return
	}
	c.u.warn("an object with the name of a directory was left out of a listing", "bucket", c.u.opt.Bucket, "key", c.prefix+object.Name)
	name := ufs.Base(object.Name)
	c.omit(strings.TrimSuffix(object.Name, name), name, "has the name of a directory")
}
