package object

import (
	"context"
	"strings"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// Hadoop's older clients and Amazon's EMR mark a directory "d" by an empty object "d_$folder$" beside it. Such a folder marker is shown
// as its directory, and goes with it. goosefs makes one only where a store takes no other marker.

const folderSuffix = store.FolderSuffix

// folderOf is the key of the directory that an object marks, without a slash; ok says whether it is a folder marker.
func folderOf(o store.Object) (key string, ok bool) {
	key, ok = strings.CutSuffix(o.Key, folderSuffix)
	return key, ok && o.Size == 0 && ufs.ValidElement(ufs.Base(key))
}

// folderKey is the key that the folder marker of a directory would have.
func (u *UFS) folderKey(name string) string { return u.key(name) + folderSuffix }

// folderMarker looks for the folder marker of a directory. It has no Key if there is none.
func (u *UFS) folderMarker(ctx context.Context, op, name string) (store.Object, error) {
	keys, _, _, err := u.page(ctx, op, name, query{prefix: u.folderKey(name), most: 16})
	for _, o := range keys {
		if key, ok := folderOf(o); ok && key == u.key(name) {
			return o, nil
		}
	}
	return store.Object{}, err
}

// removeFolderMarker removes the folder marker of a directory, if it has one.
func (u *UFS) removeFolderMarker(ctx context.Context, op, name string) error {
	o, err := u.folderMarker(ctx, op, name)
	if o.Key == "" {
		return err
	}
	return u.removeKeys(ctx, op, []store.Object{o})
}
