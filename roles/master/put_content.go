package master

import (
	"bytes"
	"context"
	"io"
	"syscall"

	"goosefs/metastore"
	"goosefs/ufs"
)

// To stage an object in a bucket and give it its name takes about five times the requests of a put. The leader has the bytes of a small
// new file, so it puts that itself. A later try knows what an earlier one has put by its bytes.

// putsContent says whether a file needs no staging.
func (m *Master) putsContent(file int64) bool {
	n, _, err := m.store.Get(file)
	return err == nil && n.Outdated == "" && n.Version == "" && m.store.Content(file) != nil
}

// putContent writes a file to r's under file system, never over something else.
func (m *Master) putContent(ctx context.Context, r metastore.Resolution, content []byte) (info ufs.Info, err error) {
	src, err := m.sources.get(r.Mount)
	if err != nil {
		return info, err
	}
	var put ufs.Info
	err = src.call(ctx, func(ctx context.Context, u ufs.UFS) (err error) {
		put, err = putOnce(ctx, u, r.Rel, content)
		return err
	})
	if err != nil {
		return info, err
	}
	return put, nil
}

func putOnce(ctx context.Context, u ufs.UFS, name string, content []byte) (ufs.Info, error) {
	putter, able := u.(ufs.Putter)
	if !able {
		return ufs.Info{}, pathErr("persist", name, syscall.ENOTSUP)
	}
	info, taken := putter.PutNew(ctx, name, content)
	if errnoOf(taken) != syscall.EEXIST {
		return info, taken
	}
	info, err := u.Stat(ctx, name)
	if err != nil || info.Dir || info.Size != int64(len(content)) {
		return ufs.Info{}, taken
	}
	object, err := u.Open(ctx, name, info.Version, 0, info.Size)
	if err != nil {
		return ufs.Info{}, err
	}
	defer object.Close()
	there, err := io.ReadAll(object)
	if err == nil && !bytes.Equal(there, content) {
		err = taken
	}
	return info, err
}
