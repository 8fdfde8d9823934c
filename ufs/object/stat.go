package object

import (
	"context"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// Stat describes an object or a directory by listing what begins with its name: that tells both apart, and the same as
// List, in one request. Where many names continue this one, it takes more.
func (ls *lister) Stat(ctx context.Context, name string) (ufs.Info, error) {
	const op = "stat"
	name, err := ls.enter(ctx, op, name)
	if err != nil {
		return ufs.Info{}, err
	}
	if name == "" {
		err := ls.checkTop(ctx)
		return ufs.Info{Dir: err == nil}, err
	}
	if ufs.IsStaged(ufs.Base(name)) {
		o, err := ls.head(ctx, op, name) // no listing shows it
		return ls.info(name, o), err
	}
	found, ok, err := ls.findWithMarks(ctx, op, name)
	if err == nil && !ok {
		err = ls.failed(op, name, syscall.ENOENT, "")
	}
	return found, err
}

// checkTop proves by one page that the mount can be listed, and learns from it the marks that lookups in the top will need. After an empty
// page it leaves that to them: many more may follow.
func (ls *lister) checkTop(ctx context.Context) error {
	_, _, err := ls.firstPage(ctx, "", query{most: marksPage, mayBeEmpty: true})
	return err
}

// findWithMarks is find that also learns the marks of the directory, if it was never listed. Its first page mostly shows both.
func (ls *lister) findWithMarks(ctx context.Context, op, name string) (ufs.Info, bool, error) {
	dir, key := ufs.Parent(name), ls.key(name)
	if !ls.KeepsAttributes() || !ls.markings.update(ls.folder(dir), nil).listed.IsZero() {
		return ls.find(ctx, op, name)
	}
	keys, more, err := ls.firstPage(ctx, dir, query{})
	if err != nil && !ufs.Refused(err) { // a policy may allow only longer prefixes
		return ufs.Info{}, false, err
	}
	passed := slices.ContainsFunc(keys, func(o store.Object) bool { return o.Key > key && !strings.HasPrefix(o.Key, key) })
	if err != nil || more && (!passed || ls.keeps(byKey) == 0) {
		return ls.find(ctx, op, name)
	}
	return ls.findAmong(ctx, op, name, slices.DeleteFunc(keys, func(o store.Object) bool { return !strings.HasPrefix(o.Key, key) }), false)
}

// find is Stat for a clean name that may be free.
func (ls *lister) find(ctx context.Context, op, name string) (info ufs.Info, ok bool, err error) {
	keys, _, more, err := ls.page(ctx, op, name, query{prefix: ls.key(name), most: 16})
	if err != nil {
		return info, false, err
	}
	return ls.findAmong(ctx, op, name, keys, more)
}

// findAmong is find with the first entries that begin with the name. more says that there are others.
func (ls *lister) findAmong(ctx context.Context, op, name string, keys []store.Object, more bool) (info ufs.Info, ok bool, err error) {
	key, dir := ls.key(name), ufs.Info{Name: ufs.Base(name), Dir: true}
	ls.broken.Or(uint32(new(sequence).add(keys)))
	passed, marked := false, false // the place of the directory; a folder marker
	for _, o := range keys {
		switch folder, marks := folderOf(o); {
		case marks:
			marked = marked || folder == key
		case o.Key == key+"/":
			return dir, true, nil
		case o.Key == key:
			info, ok = ls.info(name, o), true
		}
		passed = passed || o.Key > key+"/"
	}
	if more && !(ok && passed && ls.keeps(byKey|byTree) != 0) {
		if there, err := ls.holdsKeys(ctx, op, name, key+"/"); there || err != nil {
			return dir, there, err
		}
	}
	// Only a HEAD tells the id of a version, that the key is not on a later page, and what a late listing does not show yet.
	if needed := ok && ls.opt.Versioned || !ok && more; needed || ls.ListsLate() && ls.CheckName(op, name) == nil {
		o, err := ls.head(ctx, op, name)
		if !needed && ok && ufs.Errno(err) == syscall.EACCES { // it may be listed, though not read
			return info, true, nil
		}
		if _, marks := folderOf(o); ufs.Errno(err) != syscall.ENOENT && !marks {
			return ls.info(name, o), err == nil, err
		}
		info, ok = ufs.Info{}, false
	}
	if !ok && !marked && more {
		o, err := ls.folderMarker(ctx, op, name)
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
func (ls *lister) StatKey(ctx context.Context, name string) (info ufs.Info, attributed bool, err error) {
	const op = "stat"
	plain, marker := strings.CutSuffix(name, "/")
	if !listable(name) || ls.CheckName(op, name) != nil {
		return info, false, ls.failed(op, name, syscall.EINVAL, "")
	}
	if ls.ListsLate() { // or the next listing would undo what the caller learns
		ls.Recheck(name)
	}
	o, err := ls.head(ctx, op, name)
	switch {
	case err != nil:
		return info, false, err
	case marker:
		return ufs.Info{Name: ufs.Base(plain), Dir: true}, false, nil
	case o.ETag == "" || o.Size < 0 || o.Content.Encoding != "": // a listing may show another version
		return info, false, ls.failed(op, name, syscall.ENOTSUP, "")
	}
	// Many programs store a time alone. That is not worth a listing of marks.
	a := store.DecodeAttributes(o.Metadata)
	_, unmarked := ls.store.(store.MetadataLister)
	attributed = a != nil && (a.HasMode || unmarked || ls.markings.update(ls.folder(ufs.Parent(name)), nil).since() != never)
	return ls.info(name, o), attributed, nil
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

// listMarks asks the store for the marker and the marks of a directory.
func (ls *lister) listMarks(ctx context.Context, dir string) (marking, error) {
	_, _, err := ls.firstPage(ctx, dir, query{most: marksPage})
	return ls.markings.update(ls.folder(dir), nil), err
}

// firstPage returns the first entries of a directory, and learns its marks. That takes a second request if they come later.
func (ls *lister) firstPage(ctx context.Context, dir string, q query) (keys []store.Object, more bool, err error) {
	const op = "stat"
	folder, scan := ls.folder(dir), &markScan{lister: ls, began: time.Now()}
	q.prefix = folder
	if keys, _, more, err = ls.page(ctx, op, dir, q); err != nil || more && len(keys) == 0 {
		return nil, more, err
	}
	ls.broken.Or(uint32(new(sequence).add(keys)))
	var marks []store.Object
	passed := slices.ContainsFunc(keys, func(o store.Object) bool { return o.Key > folder+markPrefix+"~" })
	if _, unmarked := ls.store.(store.MetadataLister); more && !unmarked && (!passed || ls.keeps(byKey|byTree) == 0) {
		if marks, _, _, err = ls.page(ctx, op, dir, query{prefix: folder + markPrefix}); err != nil {
			return nil, false, err
		}
	}
	scan.enter(folder)
	for _, o := range slices.Concat(keys, marks) {
		scan.add(o)
	}
	scan.pass("")
	return keys, more, nil
}
