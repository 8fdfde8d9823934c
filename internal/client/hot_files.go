package client

import (
	"context"

	"goosefs/internal/wire/clusterpb"
)

// HotFiles are the files that streams of the worker at addr, host:port, read most of lately: bytes by file id. What was read a
// minute ago counts half.
func (f *FS) HotFiles(ctx context.Context, addr string) (map[int64]int64, error) {
	list, err := clusterpb.NewProcessClient(f.toProcess("hot files", addr)).HotFiles(ctx, &clusterpb.HotFilesRequest{})
	if err != nil {
		return nil, err
	}
	hot := make(map[int64]int64)
	for _, one := range list.GetFiles() {
		hot[one.GetFileId()] = one.GetBytes()
	}
	return hot, nil
}

// FilePath is where the file with an id is.
func (f *FS) FilePath(ctx context.Context, id int64) (string, error) {
	source, err := f.Source(ctx, id)
	return source.GetPath(), err
}
