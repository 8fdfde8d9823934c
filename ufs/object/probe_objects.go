package object

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sort"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// writeRate writes one key in a row, without the pauses and repetitions of the mount.
func (t *trial) writeRate() ufs.Finding {
	t.put("f", "")
	for range 3 {
		_, err := t.Store.Put(t.ctx, t.dir+"f", withMD5(nil), store.Properties{}, store.Condition{})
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

const (
	otherETag     = "00000000000000000000000000000000"
	comparesFirst = "goosefs compares first, so what another program writes to the same name within that round trip is lost"
	oneWriter     = "let only one cluster or program write each file"
)

func (t *trial) conditionalPut() ufs.Finding {
	return t.conditions(func(name string, c store.Condition) error {
		_, err := t.putIf(name, "new", store.Properties{}, c)
		return err
	})
}

func (t *trial) conditionalCopy() ufs.Finding {
	t.put("source", "new")
	return t.conditions(func(name string, c store.Condition) error {
		_, err := t.copy(store.Ref{Key: t.dir + "source"}, name, c)
		return err
	})
}

func (t *trial) conditionalUpload() ufs.Finding {
	return t.conditions(func(name string, c store.Condition) error {
		upload := t.begin(name)
		_, err := t.commit(upload, []store.Part{t.putPart(upload, 1, []byte("new"))}, c)
		return err
	})
}

// conditions judges a request that writes "new" to a name, under each condition that the mount sends: where it holds, and where it does not.
func (t *trial) conditions(send func(name string, c store.Condition) error) ufs.Finding {
	var faults []string
	for _, test := range []struct {
		name, text string
		sent       bool
	}{{"free", "that the name is free", t.Absent}, {"same", "that the object is unchanged", t.ETags}} {
		if !test.sent {
			faults = append(faults, "has no condition "+test.text)
			continue
		}
		unmet, met, target := store.Condition{Absent: true}, store.Condition{Absent: true}, "other"
		if old := t.put(test.name, "old"); test.name == "same" {
			unmet, met, target = store.Condition{ETag: otherETag}, store.Condition{ETag: old.ETag}, test.name
		}
		switch refusal := send(test.name, unmet); {
		case refusal != nil && t.get(test.name) != "old":
			return failed("it refuses a write, and makes it all the same", "another program's file can be lost", "mount it read-only")
		case refusal == nil:
			faults = append(faults, "ignores the condition "+test.text)
		case ufs.Errno(refusal) == syscall.EOPNOTSUPP:
			faults = append(faults, "does not take the condition "+test.text)
		case ufs.Errno(refusal) != syscall.ESTALE:
			t.must(refusal)
		default:
			if err := send(target, met); ufs.Errno(err) == syscall.ESTALE {
				faults = append(faults, fmt.Sprintf("fails the condition %s, although it holds", test.text))
			} else if t.must(err); test.name == "free" && t.AbsentLapses {
				faults = append(faults, "honors the condition "+test.text+" only without versioning")
			}
		}
	}
	if len(faults) > 0 {
		return warning("it "+strings.Join(faults, ", and "), comparesFirst, oneWriter)
	}
	return passed("")
}

func (t *trial) conditionalDelete() ufs.Finding {
	if !t.ETags {
		return warning("it has no condition for a removal", comparesFirst, oneWriter)
	}
	remove := func(etag string) error {
		return t.try(func(ctx context.Context) error {
			return t.Store.RemoveMany(ctx, []store.Ref{{Key: t.dir + "f", ETag: etag}})[0]
		})
	}
	etag := t.put("f", "old").ETag
	switch refusal := remove(otherETag); {
	case t.head("f").Key == "":
		return warning("it ignores the ETag of a removal", comparesFirst, oneWriter)
	case ufs.Errno(refusal) != syscall.ESTALE:
		return warning("it does not take the ETag of a removal", comparesFirst, oneWriter)
	}
	if err := remove(etag); err != nil || t.head("f").Key != "" {
		return failed("it does not remove an object that has the given ETag", "removed files stay in the bucket", "mount it read-only")
	}
	return passed("")
}

func (t *trial) batchDelete() ufs.Finding {
	if t.SingleRemovals {
		return warning("each key takes a request", "removing many files is slower", "")
	}
	t.put("a", "")
	t.put("b &<", "")
	err := t.try(func(ctx context.Context) error {
		return t.Store.RemoveMany(ctx, []store.Ref{{Key: t.dir + "a"}, {Key: t.dir + "b &<"}, {Key: t.dir + "missing"}})[0]
	})
	if ufs.Errno(err) == syscall.EACCES {
		t.must(err)
	}
	if t.head("a").Key+t.head("b &<").Key != "" {
		return failed("it does not remove several keys in one request", "removed and renamed files stay in the bucket", "for Google use gs://; else mount it read-only")
	}
	return passed("")
}
