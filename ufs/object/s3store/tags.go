package s3store

import (
	"context"
	"net/url"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/tags"
)

const taggingHeader = "X-Amz-Tagging"

// Tags implements [store.Tagger].
func (s *Store) Tags(ctx context.Context, key, versionID string) (map[string]string, error) {
	var set struct {
		Tags []struct{ Key, Value string } `xml:"TagSet>Tag"`
	}
	switch root, _, err := s.subresource(ctx, "tagging", key, versionID, &set); {
	case store.Details(err).Code == "NoSuchTagSet":
		return nil, nil
	case err != nil:
		return nil, err
	case root != "Tagging":
		return nil, s.lacks("tags")
	}
	found := map[string]string{}
	for _, tag := range set.Tags {
		found[tag.Key] = tag.Value
	}
	return found, nil
}

func encodeTags(set map[string]string) string {
	query := url.Values{}
	for name, value := range set {
		query.Set(name, value)
	}
	return strings.ReplaceAll(query.Encode(), "+", "%20")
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
