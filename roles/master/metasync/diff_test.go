package metasync

import (
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/metastore"
	"goosefs/ufs"
)

// stored is a namespace of one directory.
type stored struct {
	names []string // sorted
	err   error
}

func (s stored) Resolve(p string) (r metastore.Resolution, err error) {
	if slices.Contains(s.names, path.Base(p)) {
		r.Inode = &metastore.Inode{Name: path.Base(p)}
	}
	return r, s.err
}

func (s stored) List(_ int64, after string, limit int) (page []metastore.Inode, err error) {
	for _, name := range s.names {
		if name > after && len(page) < limit {
			page = append(page, metastore.Inode{Name: name})
		}
	}
	return page, s.err
}

func (s stored) directory(sorted bool) *dirDiff {
	return newDirDiff(s, metastore.Resolution{Path: "/d", Inode: &metastore.Inode{Children: int64(len(s.names))}}, sorted, "")
}

func pageOf(last bool, names ...string) ufs.ListPage {
	page := ufs.ListPage{Last: last}
	for _, name := range names {
		page.Entries = append(page.Entries, ufs.Info{Name: name})
	}
	return page
}

// Whatever the pages, each name is paired once and rightly. One that is not listed is paired only after the listing has passed its keys.
func TestPairsOfAnyPages(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for round := range 500 {
		want, keys, ns := map[string]string{}, map[string]string{}, stored{}
		for range 40 {
			name := ""
			for range 1 + random.IntN(4) {
				name += []string{"a", "-", "b", "0"}[random.IntN(4)]
			}
			want[name] = []string{"true true", "true false", "false true"}[random.IntN(3)]
		}
		for _, name := range slices.Sorted(maps.Keys(want)) {
			if strings.HasSuffix(want[name], "true") {
				ns.names = append(ns.names, name)
			}
			if strings.HasPrefix(want[name], "true") {
				keys[name] = name + []string{"", "/", "_$folder$"}[random.IntN(3)]
			}
		}
		names, sorted := slices.SortedFunc(maps.Keys(keys), func(a, b string) int { return strings.Compare(keys[a], keys[b]) }), round%2 == 0
		if !sorted {
			random.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
		}
		got, d := map[string]string{}, ns.directory(sorted)
		for last := false; !last; {
			n := random.IntN(min(6, len(names)) + 1)
			last = len(names) == 0
			for p, err := range d.Pairs(pageOf(last, names[:n]...)) {
				if err != nil || got[p.Name()] != "" {
					t.Fatalf("round %d: %+v, %v", round, p, err)
				}
				got[p.Name()] = fmt.Sprint(p.Listed != nil, p.Stored != nil)
			}
			names = names[n:]
			upTo, except := d.Compared()
			for _, name := range ns.names {
				if paired := got[name] != ""; sorted && !last && paired != (name <= upTo && !slices.Contains(except, name)) {
					t.Fatalf("round %d: %q is paired: %v, up to %q except %q", round, name, paired, upTo, except)
				}
			}
		}
		if !maps.Equal(got, want) {
			t.Fatalf("round %d:\n%v\nwant\n%v", round, got, want)
		}
	}
}

func TestPairsFail(t *testing.T) {
	lastError := func(d *dirDiff, pages ...ufs.ListPage) (err error) {
		for _, page := range pages {
			for _, err = range d.Pairs(page) {
			}
		}
		return err
	}
	if err := lastError(stored{}.directory(true), pageOf(false, "b", "c"), pageOf(true, "a")); err != errOrder {
		t.Errorf("out of order: %v", err)
	}
	for _, sorted := range []bool{true, false} {
		if err := lastError(stored{[]string{"a"}, syscall.EIO}.directory(sorted), pageOf(false, "b")); err != syscall.EIO {
			t.Errorf("sorted %v: %v", sorted, err)
		}
	}
}

func TestJudge(t *testing.T) {
	now := time.Now()
	rules := diffRules{Began: now.Add(-time.Minute).UnixMilli(), Now: now}
	file := func(loaded time.Duration) *metastore.Inode {
		at := now.Add(loaded).UnixMilli()
		return &metastore.Inode{Persistence: metastore.Persisted, CreateTime: at, SyncTime: at, Version: "1"}
	}
	for name, c := range map[string]struct {
		entryPair
		want verdict
	}{
		"unchanged":                {entryPair{&ufs.Info{Version: "1"}, file(-time.Hour)}, entrySame},
		"another version":          {entryPair{&ufs.Info{Version: "2"}, file(-time.Hour)}, entryChanged},
		"archived":                 {entryPair{&ufs.Info{Version: "1", Archived: true}, file(-time.Hour)}, entryChanged},
		"a directory now":          {entryPair{&ufs.Info{Dir: true}, file(-time.Hour)}, entryChanged},
		"new":                      {entryPair{&ufs.Info{}, nil}, entryAdded},
		"gone":                     {entryPair{nil, file(-time.Hour)}, entryGone},
		"loaded with the listing":  {entryPair{nil, file(-time.Minute)}, entrySame},
		"loaded since":             {entryPair{nil, file(0)}, entrySame},
		"by a clock that is ahead": {entryPair{nil, file(24 * time.Hour)}, entryGone},
		"not stored yet":           {entryPair{nil, &metastore.Inode{Persistence: metastore.ToBePersisted}}, entrySame},
		"a mount point":            {entryPair{&ufs.Info{}, &metastore.Inode{Dir: true, MountID: 7, Persistence: metastore.Persisted}}, entrySame},
		"unreadable":               {entryPair{&ufs.Info{Omitted: syscall.EACCES}, file(-time.Hour)}, entrySame},
		"leads nowhere":            {entryPair{&ufs.Info{Omitted: syscall.ENOENT}, file(-time.Hour)}, entryGone},
	} {
		if got := rules.Judge(c.entryPair); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

func TestTreeParts(t *testing.T) {
	var tree flatTree[struct{}]
	add := func(last bool, paths ...string) (parts []string) {
		page := ufs.ListPage{Last: last}
		for _, p := range paths {
			name, dir := strings.CutSuffix(p, "/")
			page.Entries = append(page.Entries, ufs.Info{Name: name, Dir: dir})
		}
		for _, part := range tree.Add(page) {
			parts = append(parts, fmt.Sprintf("%s:%d:%v", part.Folder.Rel, len(part.Page.Entries), part.Page.Last))
		}
		return parts
	}
	got := fmt.Sprint(add(false, "a/", "a/e/", "a/x", "b/", "b/c/", "b/c/y"), add(true, "b/c/z", "f"))
	if want := "[:2:false a:2:true b:1:false a/e:0:true b/c:1:false] [:1:true b:0:true b/c:1:true]"; got != want {
		t.Errorf("%s\nwant\n%s", got, want)
	}
}

func TestFollowedTop(t *testing.T) {
	taken := map[string][]byte{TopXattr: []byte(TopRights{0o700, "bob", "domain users"}.String())}
	for name, c := range map[string]struct {
		n    metastore.Inode
		want TopRights
	}{
		"new":        {metastore.Inode{Mode: 0o755, Owner: "admin", Group: "admin"}, TopRights{0o2750, "ann", "payroll"}},
		"touched":    {metastore.Inode{Mode: 0o755, Owner: "root", Group: "root", ChangeTime: 1}, TopRights{0o2750, "ann", "payroll"}},
		"followed":   {metastore.Inode{Mode: 0o700, Owner: "bob", Group: "domain users", Xattr: taken}, TopRights{0o2750, "ann", "payroll"}},
		"chown":      {metastore.Inode{Mode: 0o755, Owner: "bob", Group: "root", ChangeTime: 1}, TopRights{0o2750, "bob", "payroll"}},
		"chmod":      {metastore.Inode{Mode: 0o700, Owner: "root", Group: "root", ChangeTime: 1}, TopRights{0o2700, "ann", "payroll"}},
		"wide chmod": {metastore.Inode{Mode: 0o777, Owner: "root", Group: "root", ChangeTime: 1}, TopRights{0o2770, "ann", "payroll"}},
	} {
		folder := ufs.Info{Dir: true, Mode: 0o750 | fs.ModeSetgid, Owner: "ann", Group: "payroll"}
		if got, _ := followedTop(RightsOfTop(&c.n), unchangedTop(&c.n, "root", "root"), folder); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
