package master

import (
	"context"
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

// checkContent is why the log does not take the bytes of a file.
func (m *Master) checkContent(c metastore.PublishFile) error {
	var why string
	switch {
	case len(c.Content) == 0:
		return nil
	case len(c.Content) > metastore.MaxContent:
		why = "it is too long"
	case !c.Persist:
		why = "no under file system will take it over"
	case m.store.ContentBytes()+c.Length > m.options.ContentBytes:
		why = "too many files wait to be persisted"
	case !m.registry.ReadContent() || !m.knowFormat(metastore.FormatOf(c)):
		why = "there is no worker, or a master or worker runs an older version"
	default:
		return nil
	}
	return &metastore.Error{Text: "The masters do not keep the bytes of " + c.Path + ": " + why, Err: pathErr("publish", c.Path, syscall.ENOTSUP)}
}

// firstLostBlock finds the first block of a file of which nothing is left anywhere.
func (m *Master) firstLostBlock(n *metastore.Inode, now time.Time) (index int64, found bool) {
	index, found = m.registry.FirstLostBlock(n, now)
	if !found || m.store.Content(n.ID) != nil {
		return 0, false
	}
	latest, _, err := m.store.Get(n.ID) // the content goes when the file is persisted
	return index, err == nil && latest.Persistence != metastore.Persisted
}
