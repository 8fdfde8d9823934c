package object

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// lagPatience is how long a check waits for listings to catch up.
const lagPatience = 30 * time.Second

// awkwardNames are sorted. Each would lead elsewhere as a marker that is escaped once too often, or once too seldom.
func awkwardNames() []string {
	return []string{"a 1", "a 2", "a%201", "a%3A1", "a%3A2", "a&<1", "a+1", "a+2", "a-b/x", "a/x", "a/y", "a:1", "a=1/x", "a?#1", "aé1", "a中1"}
}

// names returns the distinct keys of the trial's files and common prefixes, without its directory.
func (t *trial) names(all []store.Object, flat bool) (names []string) {
	for _, o := range all {
		if name := strings.TrimPrefix(o.Key, t.dir); name != "" && !(flat && strings.HasSuffix(name, "/")) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

func (t *trial) listNames(q store.Query) []string {
	q.Prefix = t.dir
	all, err := t.list(t.Store.List, q)
	t.must(err)
	return t.names(all, q.Flat)
}

func (t *trial) paging() ufs.Finding {
	files := awkwardNames()
	var entries []string
	for _, name := range files {
		t.put(name, "x")
		entries = append(entries, strings.SplitAfter(name, "/")[0])
	}
	entries = slices.Compact(entries)
	for end := time.Now().Add(lagPatience); len(t.listNames(store.Query{Flat: true})) < len(files) && t.broken == nil && time.Now().Before(end); {
		ufs.Sleep(t.ctx, time.Second)
	}
	const missed = "files would be missing in large directories"
	lacks := func(kind string, got, want []string) string {
		if slices.Equal(slices.Sorted(slices.Values(got)), want) {
			return ""
		}
		return fmt.Sprintf("pages of %s show %q, not %q", kind, got, want)
	}
	flat := t.listNames(store.Query{Flat: true, Limit: 2})
	if fault := lacks("a tree", flat, files) + lacks("a directory", t.listNames(store.Query{Limit: 2}), entries); fault != "" {
		return failed(fault, missed, "try the option goosefs.underfs.s3.list.objects.v1=true")
	}
	if t.keepsVersions() {
		all, err := t.list(t.Store.ListVersions, store.Query{Prefix: t.dir, Flat: true, Limit: 2})
		if fault := lacks("versions", t.names(all, true), files); fault != "" && !ufs.Refused(err) {
			return failed(fault, "snapshots of the past would lack files", "do not use --at")
		}
	}
	switch after := len(files) / 4; {
	case !slices.IsSorted(flat):
		return warning("it does not list in the order of keys", "long listings are read in one stream, and may have to be sorted first", "")
	case t.OpaqueMarkers:
		return passed("in one stream")
	case !slices.Equal(t.listNames(store.Query{Flat: true, StartAfter: t.dir + files[after]}), files[after+1:]):
		return failed("a listing does not begin after the given key", missed, "try the option goosefs.underfs.s3.list.objects.v1=true")
	case t.ListV1:
		return passed("by ListObjects V1")
	}
	return passed("")
}

func (t *trial) listAfterWrite() ufs.Finding {
	for i := range 4 {
		name := fmt.Sprint(i)
		shows := func(size int64) bool { // -1: nothing
			all, err := t.list(t.Store.List, store.Query{Prefix: t.dir + name})
			t.must(err)
			return len(all) == 0 && size < 0 || len(all) == 1 && all[0].Size == size
		}
		t.put(name, "1")
		current := shows(1)
		t.put(name, "22")
		current = current && shows(2)
		if t.remove(name); current && shows(-1) {
			continue
		}
		if t.CurrentListings {
			return failed("listings lag behind writes", "goosefs expects none at this kind of store: new files can vanish from view, or stay behind in a rename", "mount it as s3:// with its endpoint")
		}
		return warning("listings lag behind writes", "files of other programs show late, and stay behind if their directory is renamed before", "")
	}
	return passed("")
}
