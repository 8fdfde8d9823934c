package metastore

import (
	"encoding/binary"
	"strings"
	"time"
)

// RecentKey is a name that a request has changed in a UFS whose listings lag. The store remembers it for a while, because the next leader
// must not take a listing as proof of it either.
type RecentKey struct {
	Mount int64
	Name  string // that of a directory ends in a slash
}

// recentFor is how long a [RecentKey] is remembered. Commands are applied by it, so it must not change.
const recentFor = 5 * time.Minute

func recentKey(ms int64, k RecentKey) string {
	return numberKey(recent, uint64(ms), string(binary.BigEndian.AppendUint64(nil, uint64(k.Mount)))+k.Name)
}

// rememberKeys adds keys, and forgets more old ones than that.
func (t *tree) rememberKeys(keys []RecentKey) {
	if len(keys) == 0 {
		return
	}
	var old []string
	for key := range t.scan(string(rune(recent)), string(rune(recent))) {
		if at, _ := splitNumber(key); int64(at) >= t.header.Time-recentFor.Milliseconds() || len(old) == len(keys)+loadPage {
			break
		}
		old = append(old, key)
	}
	for _, key := range old {
		t.put(key, nil)
	}
	for _, k := range keys {
		t.put(recentKey(t.header.Time, k), []byte{1})
	}
}

// RecentKeys returns the names that were changed in the UFS of a mount shortly before now.
func (s *Store) RecentKeys(mount int64, now time.Time) (names []string, err error) {
	_, ofMount := splitNumber(recentKey(0, RecentKey{Mount: mount}))
	err = s.read(func(t *tree) error {
		for key := range t.scan(string(rune(recent)), recentKey(now.Add(-recentFor).UnixMilli(), RecentKey{})) {
			if _, rest := splitNumber(key); strings.HasPrefix(rest, ofMount) {
				names = append(names, rest[len(ofMount):])
			}
		}
		return nil
	})
	return names, err
}
