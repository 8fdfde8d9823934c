package cosn

import (
	"fmt"
	"hash/crc32"
	"html"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"goosefs/test/costest"
	"goosefs/test/objecttest"
	"goosefs/test/ufstest"
	"goosefs/ufs"
	"goosefs/ufs/object"
)

// lister answers ListObjectsV2 in a store's own way. It ignores start-after, and its tokens say nothing of keys.
type lister struct {
	rank    func(key string) string // keys come in the order of their ranks
	most    int                     // keys of a page
	sparse  bool                    // each page comes after an empty one
	repeats bool                    // each page has the common prefixes of the first one, too
}

func byKey(key string) string  { return key }
func byTree(key string) string { return strings.ReplaceAll(key, "/", "\x00") }
func byHash(key string) string { return fmt.Sprintf("%08x%s", crc32.ChecksumIEEE([]byte(key)), key) }

func (l lister) start(t *testing.T) *other {
	s := startOther(t, func(opt *object.Options) { opt.ListV1 = false })
	s.on(func(w http.ResponseWriter, r *http.Request) bool {
		if objecttest.Listing(r) {
			l.answer(w, r.URL.Query(), s.Entries())
		}
		return objecttest.Listing(r)
	})
	return s
}

func (l lister) answer(w http.ResponseWriter, q url.Values, entries []costest.Entry) {
	prefix, token := q.Get("prefix"), q.Get("continuation-token")
	after, _ := url.QueryUnescape(token[min(1, len(token)):])
	items := map[string]string{} // by rank
	for _, e := range entries {
		rest, inside := strings.CutPrefix(e.Key, prefix)
		if name, _, below := strings.Cut(rest, "/"); inside && below && q.Get("delimiter") != "" {
			items[l.rank(prefix+name+"/")] = "<CommonPrefixes><Prefix>" + html.EscapeString(prefix+name) + "/</Prefix></CommonPrefixes>"
		} else if inside {
			items[l.rank(e.Key)] = fmt.Sprintf("<Contents><Key>%s</Key><ETag>%s</ETag><Size>%d</Size><LastModified>%s</LastModified></Contents>",
				html.EscapeString(e.Key), e.ETag, e.Size, e.Modified.Format(time.RFC3339))
		}
	}
	most, _ := strconv.Atoi(q.Get("max-keys"))
	most, next := min(most, l.most), "p"
	if l.sparse && !strings.HasPrefix(token, "e") {
		most, next = 0, "e"
	}
	fmt.Fprint(w, "<ListBucketResult>")
	for i, rank := range slices.Sorted(maps.Keys(items)) {
		if rank <= after {
			if l.repeats && i < l.most && strings.HasPrefix(items[rank], "<Common") {
				fmt.Fprint(w, items[rank])
			}
		} else if most--; most >= 0 {
			fmt.Fprint(w, items[rank])
			after = rank
		} else {
			fmt.Fprintf(w, "<IsTruncated>true</IsTruncated><NextContinuationToken>%s%s</NextContinuationToken>", next, url.QueryEscape(after))
			break
		}
	}
	fmt.Fprint(w, "</ListBucketResult>")
}

// shown is what a tree shows: directories end in a slash. The listings of its directories and Stat must agree.
func shown(t *testing.T, u *object.UFS) (names []string) {
	t.Helper()
	tree, listed := ufstest.Tree(t, u, ""), 0
	dirs := []string{""}
	for name, info := range tree {
		if info.Dir {
			dirs, name = append(dirs, name+"/"), name+"/"
		}
		names = append(names, name)
	}
	for _, dir := range dirs {
		for info, err := range u.List(t.Context(), dir) {
			succeed(t, err)
			if ufs.Errno(info.Omitted) == syscall.EILSEQ { // a key that is not shown
				continue
			}
			if listed++; len(tree) < 200 {
				if now, err := u.Stat(t.Context(), dir+info.Name); err != nil || now != info {
					t.Errorf("%s is listed as %+v, Stat says %+v, %v", dir+info.Name, info, now, err)
				}
			}
			if info.Name = dir + info.Name; tree[info.Name] != info {
				t.Errorf("%+v is %+v in the tree", info, tree[info.Name])
			}
		}
	}
	if listed != len(tree) {
		t.Errorf("the directories have %d entries, the tree %d", listed, len(tree))
	}
	return slices.Sorted(slices.Values(names))
}

func wantShown(t *testing.T, u *object.UFS, want ...string) {
	t.Helper()
	if got := shown(t, u); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		t.Errorf("%d names are shown, want %d: %.400s", len(got), len(want), fmt.Sprint(got))
	}
}

func TestListingsInAnyOrder(t *testing.T) {
	for name, l := range map[string]lister{
		"empty pages": {rank: byKey, most: 5, sparse: true},
		"by tree":     {rank: byTree, most: 3},
		"no order":    {rank: byHash, most: 4, sparse: true},
		"repeated":    {rank: byHash, most: 7, repeats: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := l.start(t)
			keys := []string{"a/", "a/b/", "a/b/x", "a-b/", "a-b/y", "a.txt", "a0", "e/", "f", "z"}
			for i := range 20 {
				keys = append(keys, fmt.Sprint("a-", i), fmt.Sprint("f", i))
			}
			under := func(dir string) []string {
				all := []string{dir}
				for _, key := range keys {
					all = append(all, dir+key)
				}
				return all
			}
			for _, key := range under("d/") {
				if !strings.HasSuffix(key, "/") || key == "d/e/" {
					s.Put(key, nil)
				}
			}
			s.Put("d/a", nil) // the directory is shown
			wantShown(t, s.u, under("d/")...)
			_, err := s.u.Stat(t.Context(), "d/a-")
			ufstest.WantErrno(t, err, syscall.ENOENT)

			succeed(t, s.u.MoveDir(t.Context(), "d", "m", nil), s.u.MoveDir(t.Context(), "d", "m", nil))
			if kept, err := s.u.RemoveMoved(t.Context(), "d", "m", nil); kept != 0 || err != nil {
				t.Errorf("%d objects stay, %v", kept, err)
			}
			wantShown(t, s.u, under("m/")...)
			var files []ufs.Object
			for name, info := range ufstest.Tree(t, s.u, "") {
				if strings.HasPrefix(name, "m/f") {
					files = append(files, ufs.Object{Name: name, Version: info.Version})
				}
			}
			succeed(t, s.u.RemoveFiles(t.Context(), files)...)
			wantShown(t, s.u, slices.DeleteFunc(under("m/"), func(name string) bool { return strings.HasPrefix(name, "m/f") })...)
		})
	}
}

// The first page of a directory is in order, and has been passed on when the second one is not.
func TestDirectoryLeavesItsOrder(t *testing.T) {
	t.Parallel()
	s := lister{most: 1000, repeats: true, rank: func(key string) string { return strings.Replace(key, "f0007", "g", 1) }}.start(t)
	for i := range 1100 {
		s.Put(fmt.Sprintf("f%04d", i), nil)
	}
	s.Put("d/x", nil)
	names := map[string]int{}
	for info, err := range s.u.List(t.Context(), "") {
		succeed(t, err)
		names[info.Name]++
	}
	if len(names) != 1101 || slices.Max(slices.Collect(maps.Values(names))) != 1 {
		t.Errorf("%d names, or one of them twice", len(names))
	}
}

// A page that fails is asked for again, not the listing.
func TestPageIsRepeated(t *testing.T) {
	t.Parallel()
	l := lister{rank: byKey, most: 1}
	s := l.start(t)
	for _, key := range []string{"a", "b", "c"} {
		s.Put(key, nil)
	}
	var failed sync.Map
	s.on(func(w http.ResponseWriter, r *http.Request) bool {
		if _, again := failed.LoadOrStore(r.URL.RawQuery, true); !again {
			return refuse(w, 500, "InternalError")
		}
		l.answer(w, r.URL.Query(), s.Entries())
		return true
	})
	if all, err := ufstest.Collect(t.Context(), s.u, ""); len(all) != 3 || err != nil || s.Asked("LIST") != 6 {
		t.Errorf("%d names by %d requests, %v", len(all), s.Asked("LIST"), err)
	}
}

func TestFolderMarkers(t *testing.T) {
	for name, l := range map[string]lister{"by key": {rank: byKey, most: 1000}, "by tree": {rank: byTree, most: 2}, "no order": {rank: byHash, most: 1}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, ctx := l.start(t), t.Context()
			for _, key := range strings.Fields("p/d/x p/d0/y p/d-1 p/f p/d# p/d/sub# p/e# p/g# p/f# p/_$folder$ q/last# r# s# s/t#") {
				s.Put(strings.Replace(key, "#", "_$folder$", 1), nil)
			}
			s.Put("p/data_$folder$", []byte("no marker"))
			rest := strings.Fields("p/ p/d0/ p/d0/y p/d-1 p/f p/_$folder$ p/data_$folder$ q/")
			wantShown(t, s.u, append(strings.Fields("p/d/ p/d/x p/d/sub/ p/e/ p/g/ q/last/ r/ s/ s/t/"), rest...)...)
			_, err := s.u.Stat(ctx, "p/e_$folder$")
			ufstest.WantErrno(t, err, syscall.ENOENT)
			ufstest.WantErrno(t, s.u.RemoveDirs(ctx, []string{"s"})[0], syscall.ENOTEMPTY)

			for from, to := range map[string]string{"p/d": "m", "p/e": "n"} {
				succeed(t, s.u.MoveDir(ctx, from, to, nil))
				if kept, err := s.u.RemoveMoved(ctx, from, to, nil); kept != 0 || err != nil {
					t.Errorf("%d objects stay, %v", kept, err)
				}
			}
			succeed(t, s.u.RemoveDirs(ctx, []string{"q/last", "s/t", "s"})...)
			succeed(t, s.u.Remove(ctx, "p/g"), ufstest.Rename(ctx, s.u, "r", "o"))
			wantShown(t, s.u, append(strings.Fields("m/ m/x m/sub/ n/ o/"), rest...)...)
			succeed(t, s.u.RemoveTree(ctx, "m", time.Time{}, false, func(int) error { return nil }))
			wantShown(t, s.u, append(rest, "n/", "o/")...)
		})
	}
}
