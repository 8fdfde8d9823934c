package object

import (
	"context"
	"slices"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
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
		err := u.checkTop(ctx)
		return ufs.Info{Dir: err == nil}, err
	}
	if ufs.IsStaged(ufs.Base(name)) {
		o, err := u.head(ctx, op, name) // no listing shows it
		return u.info(name, o), err
	}
	found, ok, err := u.findWithMarks(ctx, op, name)
	if err == nil && !ok {
		err = u.failed(op, name, syscall.ENOENT, "")
	}
	return found, err
}

// checkTop proves by one page that the mount can be listed, and learns from it the marks that lookups in the top will need. After an empty
// page it leaves that to them: many more may follow.
func (u *UFS) checkTop(ctx context.Context) error {
	_, _, err := u.firstPage(ctx, "", query{most: marksPage, mayBeEmpty: true})
	return err
}

// findWithMarks is find that also learns the marks of the directory, if it was never listed. Its first page mostly shows both.
func (u *UFS) findWithMarks(ctx context.Context, op, name string) (ufs.Info, bool, error) {
	dir, key := ufs.Parent(name), u.key(name)
	if !u.KeepsAttributes() || !u.markings.update(u.folder(dir), nil).listed.IsZero() {
		return u.find(ctx, op, name)
	}
	keys, more, err := u.firstPage(ctx, dir, query{})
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

// StatKey implements [ufs.KeyReader] by one HEAD.
func (u *UFS) StatKey(ctx context.Context, name string) (info ufs.Info, attributed bool, err error) {
	const op = "stat"
	plain, marker := strings.CutSuffix(name, "/")
	if !listable(name) || u.CheckName(op, name) != nil {
		return info, false, u.failed(op, name, syscall.EINVAL, "")
	}
	if u.ListsLate() { // or the next listing would undo what the caller learns
		u.Recheck(name)
	}
	o, err := u.head(ctx, op, name)
	switch {
	case err != nil:
		return info, false, err
	case marker:
		return ufs.Info{Name: ufs.Base(plain), Dir: true}, false, nil
	case o.ETag == "" || o.Size < 0 || o.Content.Encoding != "": // a listing may show another version
		return info, false, u.failed(op, name, syscall.ENOTSUP, "")
	}
	// Many programs store a time alone. That is not worth a listing of marks.
	a := store.DecodeAttributes(o.Metadata)
	_, unmarked := u.store.(store.MetadataLister)
	attributed = a != nil && (a.HasMode || unmarked || u.markings.update(u.folder(ufs.Parent(name)), nil).since() != never)
	return u.info(name, o), attributed, nil
}

// listable reports whether listings show a key under its own name.
func listable(key string) bool {
	name, marker := strings.CutSuffix(key, "/")
	for element := range strings.SplitSeq(name, "/") {
		_, mark := parseMark(element)
		if !ufs.ValidElement(element) || ufs.IsStaged(element) || mark {
			return false
		}
	}
	return marker || !strings.HasSuffix(name, folderSuffix)
}
