package object

import (
	"fmt"
	"iter"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/test/standin"
	"goosefs/ufs"
)

func everyEntry(ufs.Info) bool { return true }

// describeTree lists a directory or a tree as the leader does, and returns its entries by their paths.
func describeTree(t *testing.T, u *UFS, list iter.Seq2[ufs.Info, error], top string) map[string]ufs.Info {
	t.Helper()
	began, byDir := time.Now(), map[string][]ufs.Info{}
	for info, err := range list {
		noError(t, err)
		dir := strings.Trim(top+"/"+ufs.Parent(info.Name), "/")
		info.Name = ufs.Base(info.Name)
		byDir[dir] = append(byDir[dir], info)
	}
	all := map[string]ufs.Info{}
	for dir, entries := range byDir {
		noError(t, u.Describe(t.Context(), dir, entries, began, everyEntry))
		for _, info := range entries {
			all[strings.TrimPrefix(dir+"/"+info.Name, "/")] = info
		}
	}
	return all
}

func describeOne(t *testing.T, u *UFS, name string) (ufs.Info, error) {
	t.Helper()
	began := time.Now()
	info, err := u.Stat(t.Context(), name)
	noError(t, err)
	entries := []ufs.Info{info}
	err = u.Describe(t.Context(), ufs.Parent(name), entries, began, everyEntry)
	return entries[0], err
}

func putWith(t *testing.T, u *UFS, name string, a ufs.Attributes) ufs.Info {
	t.Helper()
	content := a.Link
	if content == "" {
		content = "bytes of " + name
	}
	info, err := u.PutFile(t.Context(), ufs.Draft{Name: name, Token: "t", Attributes: &a}, []byte(content))
	noError(t, err)
	return info
}

func wantAttributes(t *testing.T, name string, got ufs.Info, want ufs.Attributes) {
	t.Helper()
	if got.Attributes == nil || !reflect.DeepEqual(*got.Attributes, want) {
		t.Errorf("%s has %+v, want %+v", name, got.Attributes, want)
	}
}

func script() ufs.Attributes {
	return ufs.Attributes{Mode: 0o755, HasMode: true, ModTime: time.Unix(5, 6), Xattr: map[string][]byte{"k": []byte("v")}}
}

func linkTo(target string) ufs.Attributes {
	return ufs.Attributes{Mode: 0o777, HasMode: true, Link: target}
}

func TestAnotherMountReadsAttributes(t *testing.T) {
	t.Parallel()
	for _, profile := range slices.DeleteFunc(Profiles(), func(p Profile) bool { return p.Hub }) {
		t.Run(profile.Name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				ctx, b := t.Context(), standin.New(standin.Store(profile.Name))
				u := mountStandIn(t, b, profile.Name)
				b.Put("theirs/old", []byte("old"))
				for i := range 2 * marksPage { // so that the mark is not on the first page
					b.Put(fmt.Sprint("theirs/-", i), nil)
				}
				time.Sleep(time.Hour)
				_, err := u.PutDirWith(ctx, "theirs/made", script())
				noError(t, err)
				putWith(t, u, "theirs/made/link", linkTo("../\xff"))
				putWith(t, u, "top", script())
				old, err := u.Stat(ctx, "theirs/old")
				noError(t, err)
				_, err = u.ReplaceAttributes(ctx, ufs.Object{Name: "theirs/old", Version: old.Version}, script())
				noError(t, err, u.MoveDir(ctx, "theirs/made", "else/moved", nil))
				_, err = u.RemoveMoved(ctx, "theirs/made", "else/moved", nil)
				noError(t, err)
				large := ufs.Draft{Name: "new/large", Token: "t", Size: 1, Attributes: new(script())}
				upload, err := u.Begin(ctx, large)
				noError(t, err)
				to, err := u.Fill(ctx, large.Name, upload)
				noError(t, err)
				_, err = to.Write([]byte("x"))
				noError(t, err)
				receipt, err := to.Finish(ctx)
				noError(t, err)
				_, err = u.Complete(ctx, large, upload, receipt)
				noError(t, err)
				time.Sleep(time.Minute)

				want := map[string]ufs.Attributes{
					"top": script(), "theirs/old": script(), "new/large": script(), "else/moved": script(), "else/moved/link": linkTo("../\xff"),
				}
				other := mountStandIn(t, b, profile.Name)
				tree := describeTree(t, other, other.ListAll(ctx, ""), "")
				for name, a := range want {
					wantAttributes(t, name+" in the tree", tree[name], a)
					other = mountStandIn(t, b, profile.Name)
					dir := ufs.Parent(name)
					wantAttributes(t, name+" in its directory", describeTree(t, other, other.List(ctx, dir), dir)[name], a)
					info, err := describeOne(t, mountStandIn(t, b, profile.Name), name)
					noError(t, err)
					wantAttributes(t, name+" alone", info, a)
				}
				info, err := describeOne(t, mountStandIn(t, b, profile.Name, func(o *Options) { o.Prefix = "else/moved" }), "link")
				noError(t, err)
				wantAttributes(t, "the link at the root of a mount", info, linkTo("../\xff"))
				if len(tree) != len(want)+3+2*marksPage {
					t.Errorf("the tree has %d entries", len(tree))
				}
			})
		})
	}
}

func TestForeignObjectsCostOnlyProbes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := standin.New(standin.Store("amazon"))
		for i := range 30 {
			b.Put(fmt.Sprintf("d%d/", i), nil)
			b.Put(fmt.Sprintf("d%d/.hidden/f", i), nil)
			b.Put(fmt.Sprintf("d%d/f", i), nil, "X-Amz-Meta-Mtime", "5")
		}
		cost := func(list func(*UFS)) [2]int {
			lists, heads := b.Asked(standin.List), b.Asked(standin.Head)
			list(mountStandIn(t, b, "amazon"))
			return [2]int{b.Asked(standin.List) - lists, b.Asked(standin.Head) - heads}
		}
		tree := func(u *UFS) { describeTree(t, u, u.ListAll(t.Context(), ""), "") }
		if got := cost(tree); got != [2]int{1, vainProbes} {
			t.Errorf("the tree takes %v listings and HEADs", got)
		}
		time.Sleep(time.Hour)
		if got := cost(func(u *UFS) {
			for name := range describeTree(t, u, u.List(t.Context(), ""), "") {
				describeTree(t, u, u.List(t.Context(), name), name)
			}
		}); got != [2]int{31, vainProbes} {
			t.Errorf("31 directories take %v listings and HEADs", got)
		}
		putWith(t, mountStandIn(t, b, "amazon"), "d0/ours", script())
		if got := cost(tree); got != [2]int{1, 2 + vainProbes} { // the file, and the directory beside it
			t.Errorf("with one file of goosefs the tree takes %v listings and HEADs", got)
		}
	})
}

func TestTreesOfRclone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, old := standin.New(standin.Store("amazon")), time.Unix(5, 0)
		var names []string
		for i := range 6 * vainProbes {
			names = append(names, fmt.Sprintf("modes/d%d/f%d", i/2, i))
			b.Put(names[i], nil, "X-Amz-Meta-Mode", "100600", "X-Amz-Meta-Mtime", "5")
		}
		b.Put("times/f", nil, "X-Amz-Meta-Mtime", "5")
		time.Sleep(time.Hour)
		putWith(t, mountStandIn(t, b, "amazon"), "modes/d0/ours", script()) // whose mark says that older files have no attributes
		for all, want := range map[bool]*ufs.Attributes{false: nil, true: {ModTime: old}} {
			u := mountStandIn(t, b, "amazon", func(o *Options) { o.AllAttributes = all })
			tree := describeTree(t, u, u.ListAll(t.Context(), ""), "")
			for _, name := range names {
				wantAttributes(t, name, tree[name], ufs.Attributes{Mode: 0o600, HasMode: true, ModTime: old})
			}
			if got := tree["times/f"].Attributes; !reflect.DeepEqual(got, want) {
				t.Errorf("all=%t: a file with only a time has %+v", all, got)
			}
		}
	})
}

func TestFailedProbeDoesNotFailTheListing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, failing := standin.New(standin.Store("amazon")), true
		b.Put("f", nil, "X-Amz-Meta-Mode", "100600")
		u := mountStandIn(t, roundTripper(func(r *http.Request) (*http.Response, error) {
			if failing && r.Method == http.MethodHead {
				return &http.Response{StatusCode: http.StatusNotFound, Header: http.Header{}, Body: http.NoBody, Request: r}, nil // of a gateway
			}
			return b.RoundTrip(r)
		}), "amazon")
		if f, listed := describeTree(t, u, u.List(t.Context(), ""), "")["f"]; !listed || f.Attributes != nil {
			t.Errorf("listed=%t, with %+v", listed, f.Attributes)
		}
		failing = false
		wantAttributes(t, "f", describeTree(t, u, u.List(t.Context(), ""), "")["f"], ufs.Attributes{Mode: 0o600, HasMode: true})
	})
}

func TestOwnTreeHasOneMark(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, b := t.Context(), standin.New(standin.Store("amazon"))
		u := mountStandIn(t, b, "amazon")
		b.Put("theirs/f", nil)
		for _, dir := range []string{"theirs/a", "theirs/a/b"} {
			_, err := u.PutDirWith(ctx, dir, script())
			noError(t, err)
			time.Sleep(2 * markedFor)
		}
		file := putWith(t, mountStandIn(t, b, "amazon"), "theirs/a/b/link", linkTo("x"))
		if marks := slices.DeleteFunc(b.Keys(), func(key string) bool { return !isMark(key) }); len(marks) != 1 {
			t.Errorf("the marks are %q", marks)
		}
		theirs, err := u.Stat(ctx, "theirs/f")
		noError(t, err)
		noError(t, u.RemoveFiles(ctx, []ufs.Object{{Name: "theirs/a/b/link", Version: file.Version}, {Name: "theirs/f", Version: theirs.Version}})...)
		noError(t, u.RemoveDirs(ctx, []string{"theirs/a/b", "theirs/a", "theirs"})...)
		if left := b.Keys(); len(left) > 0 {
			t.Errorf("%q are left", left)
		}
	})
}

func TestLinkIsNoFileWithItsBytes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, b := t.Context(), standin.New(standin.Store("generic"))
		u := mountStandIn(t, b, "generic")
		b.Put("file", []byte("x"))
		if _, err := u.PutFile(ctx, ufs.Draft{Name: "file", Token: "t", Attributes: new(linkTo("x"))}, []byte("x")); ufs.Errno(err) != syscall.EEXIST {
			t.Errorf("a link over another program's file: %v", err)
		}
		link := putWith(t, u, "link", linkTo("x"))
		if _, err := u.ReplaceAttributes(ctx, ufs.Object{Name: "link", Version: link.Version}, script()); ufs.Errno(err) != syscall.ESTALE {
			t.Errorf("the attributes of a file for a link: %v", err)
		}
		_, err := u.PutFile(ctx, ufs.Draft{Name: "link", Token: "u", Over: link.Version}, []byte("file"))
		noError(t, err)
		if info, err := describeOne(t, u, "link"); err != nil || info.Attributes != nil {
			t.Errorf("a file in the place of a link has %+v: %v", info.Attributes, err)
		}
	})
}

func TestRefusalsOfAttributes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, b := t.Context(), standin.New(standin.Store("amazon"))
		u, denied := mountStandIn(t, b, "amazon"), &standin.Refusal{Status: http.StatusForbidden, Code: "AccessDenied"}
		putWith(t, u, "link", linkTo("x"))
		b.Put("empty", nil, "X-Amz-Meta-Mode", "41471")
		b.Put("full", nil, "X-Amz-Meta-Theirs", strings.Repeat("x", 2020))
		b.Put("content/", []byte("x"))
		refuse := func(op standin.Op, key string, refusal *standin.Refusal) {
			b.Refuse = func(r standin.Request) *standin.Refusal {
				if r.Op == op && strings.Contains(r.Key, key) {
					return refusal
				}
				return nil
			}
		}

		refuse(standin.Put, markPrefix, denied)
		putWith(t, u, "d/file", script())
		if _, err := u.PutFile(ctx, ufs.Draft{Name: "d/link", Attributes: new(linkTo("x"))}, []byte("x")); ufs.Errno(err) != syscall.EACCES {
			t.Errorf("a link where no mark can be put: %v", err)
		}
		refuse(standin.Get, "link", denied)
		if info, err := describeOne(t, u, "link"); err != nil || ufs.Errno(info.Omitted) != syscall.EACCES {
			t.Errorf("a link that cannot be read: %+v, %v", info, err)
		}
		refuse(standin.Head, "link", &standin.Refusal{Status: http.StatusInternalServerError, Code: "InternalError"})
		if _, err := describeOne(t, u, "link"); !ufs.Retryable(err) {
			t.Errorf("a link while the store fails: %v", err)
		}
		if info, err := describeOne(t, u, "empty"); err != nil || info.Attributes != nil {
			t.Errorf("a link without a target: %+v, %v", info, err)
		}
		full, err := u.Stat(ctx, "full")
		noError(t, err)
		for file, want := range map[ufs.Object]syscall.Errno{
			{Name: "full", Version: full.Version}: syscall.EINVAL, {Name: "full", Version: "e0:other"}: syscall.ESTALE,
			{Name: "content"}: syscall.EINVAL, {Name: "gone"}: syscall.ENOENT,
		} {
			if _, err := u.ReplaceAttributes(ctx, file, script()); ufs.Errno(err) != want {
				t.Errorf("attributes for %v: %v, want %v", file, err, want)
			}
		}
	})
}

func TestTreesOfS3FS(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := standin.New(standin.Store("amazon"))
		b.Put("console/", nil)
		const acl = "%7B%22system.acl%22%3A%22eA%3D%3D%22%7D"
		for i := range 3 * vainProbes {
			b.Put(fmt.Sprintf("console/d%d/", i), nil, "X-Amz-Meta-Mode", "493", "X-Amz-Meta-Uid", "0")
			b.Put(fmt.Sprintf("console/d%d/link", i), []byte("x"), "X-Amz-Meta-Mode", "41471")
		}
		b.Put("console/d0/setuid", nil, "X-Amz-Meta-Mode", "35309", "X-Amz-Meta-Xattr", acl)
		u := mountStandIn(t, b, "amazon")
		tree := describeTree(t, u, u.ListAll(t.Context(), ""), "")
		for i := range 3 * vainProbes {
			name := fmt.Sprintf("console/d%d/link", i)
			wantAttributes(t, name, tree[name], linkTo("x"))
		}
		file := ufs.Object{Name: "console/d0/setuid", Version: tree["console/d0/setuid"].Version}
		_, err := u.ReplaceAttributes(t.Context(), file, ufs.Attributes{Mode: 0o755, HasMode: true, ModTime: time.Unix(5, 0)})
		noError(t, err)
		o, err := u.head(t.Context(), "stat", file.Name)
		if m := o.Metadata; err != nil || m["Mode"] != "35309" || m["Xattr"] != acl || m["Mtime"] != "5.000000000" {
			t.Errorf("after a touch the metadata is %v: %v", m, err)
		}
	})
}
