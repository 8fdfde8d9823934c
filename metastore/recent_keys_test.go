package metastore

import (
	"slices"
	"testing"
	"time"
)

func TestRecentKeysAreKeptForAWhile(t *testing.T) {
	s, began := newLogScene(t), time.UnixMilli(1e12)
	remember := func(after time.Duration, keys ...RecentKey) {
		s.must(Advance{Header: Header{Time: began.Add(after).UnixMilli()}, Recent: keys})
	}
	want := func(after time.Duration, names ...string) {
		t.Helper()
		if got, err := s.RecentKeys(1, began.Add(after)); err != nil || !slices.Equal(got, names) {
			t.Errorf("after %v: %q, want %q: %v", after, got, names, err)
		}
	}
	remember(0, RecentKey{1, "old"}, RecentKey{2, "of another mount"})
	remember(time.Minute, RecentKey{1, "d/"})
	want(time.Minute, "old", "d/")
	want(recentFor+time.Second, "d/")
	remember(recentFor+time.Second, RecentKey{1, "new"})
	want(0, "d/", "new")
}
