package s3store

import (
	"context"
	"encoding/xml"
	"errors"
	"io"
	"net/http"
	"syscall"

	"goosefs/ufs"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/tags"
)

// Tags implements [store.Tagger].
func (s *Store) Tags(ctx context.Context, key, versionID string) (map[string]string, error) {
	ctx, c := newCall(ctx)
	set, err := s.core.GetObjectTagging(ctx, s.cfg.Bucket, key, minio.GetObjectTaggingOptions{VersionID: versionID})
	switch {
	case err == nil:
		return set.ToMap(), nil
	case minio.ToErrorResponse(err).Code == "NoSuchTagSet":
		return nil, nil
	case c.status == http.StatusOK && isOtherThanXML(err): // it has ignored the query, and sent the object
		err = &ufs.Reason{Errno: syscall.EOPNOTSUPP, Text: "the store has no tags"}
	}
	return nil, s.classify(c, err)
}

// CheckTags implements [store.Tagger].
func (s *Store) CheckTags(wanted map[string]string) error {
	_, err := tags.NewTags(wanted, true)
	return err
}

// SetTags implements [store.Tagger].
func (s *Store) SetTags(ctx context.Context, key, versionID string, wanted map[string]string) error {
	ctx, c := newCall(ctx)
	set, err := tags.NewTags(wanted, true)
	switch {
	case err != nil:
		err = &ufs.Reason{Errno: syscall.EINVAL, Text: err.Error()}
	case len(wanted) == 0:
		err = s.core.RemoveObjectTagging(ctx, s.cfg.Bucket, key, minio.RemoveObjectTaggingOptions{VersionID: versionID})
	default:
		err = s.core.PutObjectTagging(ctx, s.cfg.Bucket, key, set, minio.PutObjectTaggingOptions{VersionID: versionID})
	}
	return s.classify(c, err)
}

func isOtherThanXML(err error) bool {
	return err == io.EOF || errors.As(err, new(*xml.SyntaxError)) || errors.As(err, new(xml.UnmarshalError))
}
