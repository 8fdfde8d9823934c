package master

import (
	"context"
	"slices"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/wire/clusterpb"
)

// A small file on its way to an under file system can come with the call that publishes it. One entry of the log then makes name and bytes
// durable, and no worker takes part. Workers get the bytes with the file's source, to serve them.

// PublishContent is Publish of a file whose bytes come along. ENOTSUP says to write them to workers instead.
func (s *writesService) PublishContent(ctx context.Context, req *clusterpb.PublishRequest) (*clusterpb.PublishedFile, error) {
	return s.Publish(ctx, req)
}

// checkContent is why the log does not take bytes for the file at a path.
func (m *Master) checkContent(p string, content []byte, persist bool) error {
	var why string
	switch {
	case len(content) == 0:
		return nil
	case len(content) > metastore.MaxContent:
		why = "it is too long"
	case !persist:
		why = "no under file system will take it over"
	case m.store.ContentBytes()+int64(len(content)) > m.options.ContentBytes:
		why = "too many files wait to be persisted"
	case !m.registry.ReadContent() || !m.knowFormat(metastore.FormatOf(metastore.PublishFile{Content: content})):
		why = "there is no worker, or a master or worker runs an older version"
	default:
		return nil
	}
	return &metastore.Error{Text: "The masters do not keep the bytes of " + p + ": " + why, Err: pathErr("publish", p, syscall.ENOTSUP)}
}

// firstLostBlock finds the first block of a file of which nothing is left anywhere.
func (m *Master) firstLostBlock(n *metastore.Inode, now time.Time) (index int64, found bool) {
	if n.Patched {
		return 0, m.lostPart(n.ID, now)
	}
	index, found = m.registry.FirstLostBlock(n, now)
	if !found || m.store.Content(n.ID) != nil {
		return 0, false
	}
	latest, _, err := m.store.Get(n.ID) // the content goes when the file is persisted
	return index, err == nil && latest.Persistence != metastore.Persisted
}

// lostPart says whether a patched version has bytes of which nothing is left anywhere.
func (m *Master) lostPart(version int64, now time.Time) bool {
	return slices.ContainsFunc(m.store.Parts(version), func(p metastore.Part) bool {
		_, lost := m.registry.FirstLostBlock(inodeOfPart(p), now)
		return lost
	})
}

func inodeOfPart(p metastore.Part) *metastore.Inode {
	n := &metastore.Inode{ID: p.ID, Length: p.Length, BlockSize: p.BlockSize, Completed: true, Persistence: metastore.ToBePersisted}
	if p.Stored {
		n.Persistence = metastore.Persisted
	}
	return n
}
