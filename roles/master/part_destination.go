package master

import (
	"path"
	"strconv"
	"strings"

	"goosefs/metastore"
	"goosefs/secrets"
	"goosefs/ufs"
	"goosefs/wire/clusterpb"
)

// PlaceOfPart is what a client tells a worker, as the path in the under file system, to write a part there. No file can have that path.
func (objectsLeader) PlaceOfPart(m metastore.Mount, id int64) string {
	return trimSlash(secrets.MaskURI(m.UFS)) + "/" + ufs.Staged(strconv.FormatInt(id, 10)+"/part", id)
}

// partDestination is [workersService.Destination] for such a place, given by its name in the mount; nil if no part is awaited there.
func (m *Master) partDestination(mount metastore.Mount, name string) *clusterpb.FileSource {
	number, _, _ := strings.Cut(name, "/")
	id, err := strconv.ParseInt(number, 10, 64)
	if err != nil || name != ufs.Staged(number+"/part", id) || m.readOnly(mount) {
		return nil
	}
	r := m.store.RecordOf(id, metastore.Upload)
	if r == nil || r.Multipart == 0 || r.Mount != mount.ID || r.Receipt != "" || !m.store.Reserved(id) {
		return nil
	}
	source := m.sourceOf(&metastore.Inode{ID: id, Persistence: metastore.ToBePersisted}, path.Join(mount.Path, r.Name), mount, r.Name)
	source.Upload = r.Upload
	return source
}
