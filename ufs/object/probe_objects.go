package object

import (
	"errors"
	"fmt"
	"maps"
	"sort"
	"strings"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// writeRate writes one key in a row, without the pauses and repetitions of the mount.
func (t *trial) writeRate() ufs.Finding {
	t.put("f", "")
	for range 3 {
		_, err := t.Store.Put(t.ctx, t.dir+"f", payloadOf(nil), store.Properties{}, store.Condition{})
		if reason, ok := errors.AsType[*ufs.Reason](err); ok && reason.Busy {
			return warning("it throttles writes of one key", "a file that changes often reaches the bucket about once a second", "")
		}
	}
	return passed("")
}

// usualKey is the length of the longest key at Amazon.
const usualKey = 1024

func (t *trial) longKeys() ufs.Finding {
	takes := func(length int) bool {
		rest := length - len(t.dir)
		name := strings.Repeat(strings.Repeat("k", 199)+"/", (rest-1)/200) + strings.Repeat("f", (rest-1)%200+1)
		_, err := t.putIf(name, "", store.Properties{}, store.Condition{})
		if err != nil { // its removal would be refused, too
			t.mu.Lock()
			defer t.mu.Unlock()
			delete(t.mu.written, t.dir+name)
		}
		return err == nil
	}
	switch shortest := len(t.dir) + 1; {
	case shortest > t.LongestKey:
		return skipped("the source's own path is too long")
	case !takes(t.LongestKey):
		longest := shortest - 1 + sort.Search(t.LongestKey-shortest, func(i int) bool { return !takes(shortest + i) })
		return warning(fmt.Sprintf("a key has at most %d bytes", longest), "a file with a longer path can be created, but does not reach the bucket", "keep paths shorter")
	case t.LongestKey < usualKey:
		return warning(fmt.Sprintf("a key has at most %d bytes", t.LongestKey), "longer paths are refused", "")
	}
	return passed("")
}

func (t *trial) metadata() ufs.Finding {
	if t.NoMetadata {
		return warning("the store keeps no metadata", "links, modes and times are not stored", "")
	}
	want := map[string]string{"Mode": "33188", "Goosefs-Was": "e1:a b|v2:c", "Xattr": strings.Repeat("%7B", 512)}
	keeps := func(name string) bool {
		_, err := t.putIf(name, "", store.Properties{Metadata: want}, store.Condition{})
		t.must(err)
		got := t.head(name).Metadata
		maps.DeleteFunc(got, func(key, _ string) bool { return want[key] == "" })
		return maps.Equal(got, want)
	}
	if !keeps("f") {
		return failed("an object does not keep its metadata", "links become files, modes are lost, and a repeated write is taken for a conflict", "mount it read-only")
	}
	if !keeps("d/") {
		return warning("the marker of a directory does not keep its metadata", "other clusters do not see the modes and times of directories", "")
	}
	return passed("")
}
