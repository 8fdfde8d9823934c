package s3store

import (
	"context"
	"encoding/xml"
	"io"
	"net/http"
	"strings"
	"syscall"

	"goosefs/ufs"

	"github.com/minio/minio-go/v7"
)

// largestSubresource is far above 100 grants or 10 tags. A store that ignores the query sends the object.
const largestSubresource = 256 << 10

// subresource reads the XML of an object's "tagging" or "acl", and returns the name of its root. That is empty if the answer is no XML.
//
// The library refuses tags that are not ASCII, and reads no ACL of a version. So it always asks for the tags, [amending] changes the query,
// and the library gets an empty document.
func (s *Store) subresource(ctx context.Context, name, key, versionID string, into any) (root string, header http.Header, err error) {
	ctx, c := newCall(ctx)
	c.subresource = name
	if _, err := s.core.GetObjectTagging(ctx, s.cfg.Bucket, key, minio.GetObjectTaggingOptions{VersionID: versionID}); err != nil {
		return "", nil, s.classify(c, err)
	}
	var document struct{ XMLName xml.Name }
	if xml.Unmarshal(c.body, &document) != nil || xml.Unmarshal(c.body, into) != nil {
		return "", c.header, nil
	}
	return document.XMLName.Local, c.header, nil
}

// takeBody keeps the body of a success for the method, and leaves the library an empty document.
func (c *call) takeBody(answer *http.Response, most int64, empty string) (err error) {
	defer answer.Body.Close()
	c.body, err = io.ReadAll(io.LimitReader(answer.Body, most))
	answer.Body = io.NopCloser(strings.NewReader(empty))
	return err
}

func (s *Store) lacks(what string) error {
	return s.classify(&call{}, &ufs.Reason{Errno: syscall.EOPNOTSUPP, Text: "the store has no " + what})
}
