package object

import (
	"context"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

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
