package azstore

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// Tags implements [store.Tagger], by index tags.
func (s *Store) Tags(ctx context.Context, name, versionID string) (map[string]string, error) {
	set, err := s.blob(name, versionID).GetTags(ctx, nil)
	if err != nil {
		return nil, s.classify(err)
	}
	tags := map[string]string{}
	for _, tag := range set.BlobTagSet {
		tags[value(tag.Key)] = value(tag.Value)
	}
	return tags, nil
}

// CheckTags implements [store.Tagger].
func (s *Store) CheckTags(tags map[string]string) error {
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789 +-./:=_"
	if len(tags) > 10 {
		return errors.New("a blob has at most 10 tags")
	}
	for name, text := range tags {
		if name == "" || len(name) > 128 || len(text) > 256 || strings.Trim(name+text, allowed) != "" {
			return fmt.Errorf("the tag %q is too long, or has other characters than letters, digits, spaces and +-./:=_", name)
		}
	}
	return nil
}

// SetTags implements [store.Tagger].
func (s *Store) SetTags(ctx context.Context, key, versionID string, tags map[string]string) error {
	_, err := s.blob(key, versionID).SetTags(ctx, tags, nil)
	return s.classify(err)
}
