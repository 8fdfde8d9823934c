package master_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/roles/master"
	"goosefs/test/s3test"
	"goosefs/ufs"
)

// What others change in a bucket is found as the sync interval says, by one listing: not by a question for each object.
func TestBucketKeptInStep(t *testing.T) {
	t.Parallel()
	const files = 200
	objects := func(version int) (list s3test.Sorted) {
		for i := range files {
			list = append(list, s3test.Object{Key: fmt.Sprintf("top/d/%03d", i), ETag: fmt.Sprintf("%032x", i+version*files), Size: 1})
		}
		return list
	}
	for name, c := range map[string]struct {
		interval time.Duration
		policy   client.ReadPolicy
		call     client.StatOptions
		lists    int // of a listing, and whether it finds what has changed
	}{
		"never":                         {interval: -1},
		"always":                        {interval: 0, lists: 1},
		"after an hour":                 {interval: time.Hour},
		"after a moment":                {interval: time.Millisecond, lists: 1},
		"never, but always here":        {interval: -1, call: client.StatOptions{Sync: true}, lists: 1},
		"never, but after a moment":     {interval: -1, call: client.StatOptions{MaxAge: time.Millisecond}, lists: 1},
		"always, but not here":          {interval: 0, call: known},
		"never, but a consistent mount": {interval: -1, policy: client.CacheConsistent, lists: 1},
	} {
		t.Run(name, func(t *testing.T) {
			bucket := s3test.List(t, objects(0))
			m := alone(t, func(o *master.Options) { o.SyncInterval = c.interval }, map[string]ufs.UFS{"mem://bucket": bucketOf(t, bucket)})
			must(t, m.CreateNamespace(t.Context(), "n", "mem://bucket", client.NamespaceOptions{}))
			if c.policy != 0 {
				must(t, m.SetNamespacePolicy(t.Context(), "n", client.NamespacePolicy{Read: &c.policy}))
			}
			list := func() (prints []string) {
				for info, err := range m.List(t.Context(), "/n/d", c.call) {
					must(t, err)
					prints = append(prints, info.Name+info.Fingerprint)
				}
				return prints
			}
			before := list()
			bucket.Set(objects(1)[1:])
			bucket.Asked("LIST")
			bucket.Asked("HEAD")
			time.Sleep(2 * time.Millisecond) // so that what is known is older than a millisecond, the least that can be said
			after := list()
			lists, heads := bucket.Asked("LIST"), bucket.Asked("HEAD")
			if lists != c.lists || heads > 8 {
				t.Errorf("%d LIST and %d HEAD, want %d LIST and 8 HEAD at most", lists, heads, c.lists)
			}
			kept := 0
			for _, f := range after {
				if slices.Contains(before, f) {
					kept++
				}
			}
			if want := files * (1 - c.lists); len(before) != files || len(after) != files-c.lists || kept != want {
				t.Errorf("%d files, then %d, of which %d are as before; want %d", len(before), len(after), kept, want)
			}
		})
	}
}
