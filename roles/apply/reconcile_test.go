package apply

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/manifest"
)

// fakeCluster is a mount table, and what was asked of it.
type fakeCluster struct {
	mounts []client.MountPoint
	calls  []string
}

func (f *fakeCluster) Mounts(context.Context) ([]client.MountPoint, error) {
	return slices.Clone(f.mounts), nil
}

func (f *fakeCluster) Mkdir(_ context.Context, path string, o client.MkdirOptions) error {
	if !o.Recursive || !o.AllowExists {
		return &fs.PathError{Op: "mkdir", Path: path, Err: syscall.EEXIST}
	}
	f.calls = append(f.calls, "mkdir "+path)
	return nil
}

func (f *fakeCluster) Mount(_ context.Context, path, ufs string, o client.MountOptions) error {
	f.calls = append(f.calls, fmt.Sprintf("mount %s %s", path, ufs))
	if slices.ContainsFunc(f.mounts, func(m client.MountPoint) bool { return m.Path == path }) {
		return &fs.PathError{Op: "mount", Path: path, Err: syscall.EEXIST}
	}
	f.mounts = append(f.mounts, client.MountPoint{Path: path, UFS: ufs, ReadOnly: o.ReadOnly, Shared: o.Shared, Options: o.Options})
	return nil
}

func (f *fakeCluster) UpdateMount(_ context.Context, path string, _ client.MountOptions) error {
	f.calls = append(f.calls, "update "+path)
	return nil
}

func (f *fakeCluster) Unmount(_ context.Context, path string) error {
	f.calls = append(f.calls, "unmount "+path)
	n := len(f.mounts)
	f.mounts = slices.DeleteFunc(f.mounts, func(m client.MountPoint) bool { return m.Path == path })
	if len(f.mounts) == n {
		return &fs.PathError{Op: "unmount", Path: path, Err: syscall.ENOENT}
	}
	return nil
}

func TestReconcile(t *testing.T) {
	want := func(name, ufs string) manifest.Mount { return manifest.Mount{Name: name, MountPoint: ufs} }
	have := func(path, ufs string) client.MountPoint { return client.MountPoint{Path: path, UFS: ufs} }
	withOption := func(name, value string) client.MountPoint {
		return client.MountPoint{Path: "/a", UFS: "x", Options: map[string]string{name: value}}
	}
	wantOption := func(name, value string) manifest.Mount {
		return manifest.Mount{Name: "a", MountPoint: "x", Options: map[string]string{name: value}}
	}
	for _, test := range []struct {
		name string
		have []client.MountPoint
		want []manifest.Mount
		ours []Record
		get  string
	}{
		{"nothing yet", nil, []manifest.Mount{want("a", "http://x/a/")}, nil, "mount /a: mounted"},
		{"the same, but for a slash", []client.MountPoint{have("/a", "http://x/a")}, []manifest.Mount{want("a", "http://x/a/")}, nil, "/a: mounted already"},
		{"another source", []client.MountPoint{have("/a", "http://u:secret@y/")}, []manifest.Mount{want("a", "http://x/a/")}, nil,
			"unmount mount /a: was http://u:xxxxx@y/: mounted anew, what was cached of it is dropped"},
		{"the master calls a web directory read-only", []client.MountPoint{{Path: "/a", UFS: "http://x/", ReadOnly: true}}, []manifest.Mount{want("a", "http://x/")},
			[]Record{{Path: "/a", UFS: "http://x/"}}, "/a: mounted already"},
		{"read-only now", []client.MountPoint{have("/a", "x")}, []manifest.Mount{{Name: "a", MountPoint: "x", ReadOnly: true}}, nil,
			"update /a: readOnly was false: taken over while it is used"},
		{"read-only no more", []client.MountPoint{{Path: "/a", UFS: "x", ReadOnly: true}}, []manifest.Mount{want("a", "x")}, []Record{{Path: "/a", UFS: "x", ReadOnly: true}},
			"update /a: readOnly was true: taken over while it is used"},
		{"shared now", []client.MountPoint{have("/a", "x")}, []manifest.Mount{{Name: "a", MountPoint: "x", Shared: true}}, nil,
			"update /a: shared was false: taken over while it is used"},
		{"an option changed", []client.MountPoint{{Path: "/a", UFS: "x", Options: map[string]string{"k": "1"}}}, []manifest.Mount{{Name: "a", MountPoint: "x", Options: map[string]string{"k": "2"}}}, nil,
			"update /a: option k changed: taken over while it is used"},
		{"a secret cannot be compared", []client.MountPoint{{Path: "/a", UFS: "x", Options: map[string]string{"k": "******"}}}, []manifest.Mount{{Name: "a", MountPoint: "x", Options: map[string]string{"k": "2"}}}, nil,
			"update /a: mounted already"},
		{"an option went", []client.MountPoint{{Path: "/a", UFS: "x", Options: map[string]string{"k": "1"}}}, []manifest.Mount{want("a", "x")}, []Record{{Path: "/a", UFS: "x", Options: map[string]string{"k": "1"}}},
			"update /a: option k went: taken over while it is used"},
		{"an option that the master added", []client.MountPoint{{Path: "/a", UFS: "x", Options: map[string]string{"k": "1"}}}, []manifest.Mount{want("a", "x")}, nil, "/a: mounted already"},
		{"gone from the manifest; one by hand stays", []client.MountPoint{have("/", "f"), have("/a", "x"), have("/hand", "y")}, nil, []Record{{Path: "/a", UFS: "x"}, {Path: "/never", UFS: "z"}},
			"unmount /a: no longer in the manifest: unmounted"},
		{"ours was replaced by hand", []client.MountPoint{have("/a", "other")}, nil, []Record{{Path: "/a", UFS: "x"}}, ""},
		{"another store", []client.MountPoint{withOption("fs.s3a.endpoint", "one")}, []manifest.Mount{wantOption("fs.s3a.endpoint", "two")}, nil,
			"unmount mount /a: option fs.s3a.endpoint changed: mounted anew, what was cached of it is dropped"},
		{"a store instead of the default", []client.MountPoint{have("/a", "x")}, []manifest.Mount{wantOption("fs.oss.endpoint", "two")}, nil,
			"unmount mount /a: option fs.oss.endpoint changed: mounted anew, what was cached of it is dropped"},
		{"the default store again", []client.MountPoint{withOption("fs.s3a.endpoint", "one")}, []manifest.Mount{want("a", "x")}, Records([]manifest.Mount{wantOption("fs.s3a.endpoint", "one")}),
			"unmount mount /a: option fs.s3a.endpoint went: mounted anew, what was cached of it is dropped"},
		{"a store that is secret", []client.MountPoint{withOption("fs.s3a.endpoint", "******")}, []manifest.Mount{wantOption("fs.s3a.endpoint", "one")}, nil, "update /a: mounted already"},
		{"another issuer of keys", []client.MountPoint{withOption("goosefs.underfs.s3.sts.endpoint", "one")}, []manifest.Mount{wantOption("goosefs.underfs.s3.sts.endpoint", "two")}, nil,
			"update /a: option goosefs.underfs.s3.sts.endpoint changed: taken over while it is used"},
		{"another volume", []client.MountPoint{withOption(SourceOption, "pvc://one")}, []manifest.Mount{wantOption(SourceOption, "pvc://two")}, nil,
			"unmount mount /a: option goosefs.mount.source changed: mounted anew, what was cached of it is dropped"},
		{"mounted by an earlier version", []client.MountPoint{have("/a", "x")}, []manifest.Mount{wantOption(SourceOption, "pvc://one")}, nil,
			"update /a: option goosefs.mount.source changed: taken over while it is used"},
		{"an option is secret now", []client.MountPoint{withOption("k", "1")}, []manifest.Mount{{Name: "a", MountPoint: "x", Options: map[string]string{"k": "1"}, Secrets: []string{"k"}}}, nil,
			"update /a: mounted already"},
		{"settings of the root", []client.MountPoint{have("/", "x")}, []manifest.Mount{{Path: "/", MountPoint: "x", Shared: true}}, nil,
			"update /: shared was false: taken over while it is used"},
		{"another root", []client.MountPoint{have("/", "x")}, []manifest.Mount{{Path: "/", MountPoint: "y"}}, nil,
			"/: was x; the root of a cluster stays as it was first mounted: for another start a new cluster"},
		{"the outer one changes", []client.MountPoint{have("/a", "old"), have("/a/b", "y"), have("/ab", "z")}, []manifest.Mount{want("a", "x"), want("a/b", "y"), want("ab", "z")}, nil,
			"unmount mount /a: was old: mounted anew, what was cached of it is dropped; unmount mount /a/b: the mount around it changed: mounted anew; /ab: mounted already"},
		{"the outer one goes", []client.MountPoint{have("/a", "x"), have("/a/b", "y")}, []manifest.Mount{want("a/b", "y"), want("a/c", "z")}, []Record{{Path: "/a", UFS: "x"}},
			"unmount /a: no longer in the manifest: unmounted; unmount mount /a/b: the mount around it changed: mounted anew; mount /a/c: mounted"},
		{"nested ones in order", nil, []manifest.Mount{want("a/b", "y"), want("a", "x")}, nil, "mount /a: mounted; mount /a/b: mounted"},
	} {
		var got []string
		for _, s := range Decide(test.have, test.want, test.ours) {
			text := s.path + ": " + s.why
			if s.mount {
				text = "mount " + text
			}
			if s.update {
				text = "update " + text
			}
			if s.unmount {
				text = "unmount " + text
			}
			got = append(got, text)
		}
		if strings.Join(got, "; ") != test.get {
			t.Errorf("%s:\ngot  %s\nwant %s", test.name, strings.Join(got, "; "), test.get)
		}
	}
}

func TestPerformMountsFromTheTopAndUnmountsFromTheBottom(t *testing.T) {
	f := &fakeCluster{}
	f.mounts = []client.MountPoint{{Path: "/a", UFS: "old"}, {Path: "/a/b", UFS: "old"}}
	steps := Decide(f.mounts, []manifest.Mount{{Path: "/a", MountPoint: "http://u:secret@x/"}, {Path: "/a/b", MountPoint: "y"}}, nil)
	var said []string
	if err := Perform(context.Background(), f, steps, func(format string, a ...any) { said = append(said, fmt.Sprintf(format, a...)) }); err != nil {
		t.Fatal(err)
	}
	want := "unmount /a/b, unmount /a, mkdir /, mount /a http://u:secret@x/, mkdir /a, mount /a/b y"
	if got := strings.Join(f.calls, ", "); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if strings.Contains(strings.Join(said, "\n"), "secret") {
		t.Errorf("a password is shown: %q", said)
	}
}

// lossy loses the answers to changes, or refuses them.
type lossy struct {
	*fakeCluster
	refuse, mkdir error
}

func (l lossy) Mount(ctx context.Context, path, ufs string, o client.MountOptions) error {
	if l.refuse != nil {
		return l.refuse
	}
	if err := l.fakeCluster.Mount(ctx, path, ufs, o); err != nil {
		return err
	}
	return l.fakeCluster.Mount(ctx, path, ufs, o) // as a retry does
}

func (l lossy) Mkdir(ctx context.Context, path string, o client.MkdirOptions) error {
	return errors.Join(l.mkdir, l.fakeCluster.Mkdir(ctx, path, o))
}

func TestMountWhoseAnswerWasLost(t *testing.T) {
	c := lossy{fakeCluster: &fakeCluster{}}
	if err := mountAt(context.Background(), c, Step{path: "/a", ufs: "x"}); err != nil {
		t.Errorf("it is mounted, and yet: %v", err)
	}
	c.refuse = &os.PathError{Op: "mount", Path: "/a", Err: syscall.EEXIST}
	if err := mountAt(context.Background(), c, Step{path: "/a", ufs: "other"}); err == nil {
		t.Error("something else is there, and no error")
	}
	c.refuse = &os.PathError{Op: "mount", Path: "/a", Err: syscall.EIO}
	if err := mountAt(context.Background(), c, Step{path: "/b", ufs: "x"}); !errors.Is(err, syscall.EIO) {
		t.Errorf("got %v", err)
	}
	c.mkdir = &os.PathError{Op: "mkdir", Path: "/deep", Err: syscall.EROFS}
	if err := mountAt(context.Background(), c, Step{path: "/deep/b", ufs: "x"}); !errors.Is(err, syscall.EROFS) {
		t.Errorf("got %v", err)
	}
	gone := Step{path: "/gone", unmount: true}
	if err := Perform(context.Background(), c, []Step{gone}, func(string, ...any) {}); !errors.Is(err, syscall.ENOENT) {
		t.Errorf("unmount of what is gone: %v", err)
	}
}

// An attempt after a failed one takes away what the first would have.
func TestUnion(t *testing.T) {
	have := []client.MountPoint{{Path: "/a", UFS: "old"}, {Path: "/b", UFS: "b", ReadOnly: true}, {Path: "/c", UFS: "c", Options: map[string]string{"k": "1"}}}
	older := []Record{{Path: "/a", UFS: "old"}, {Path: "/b", UFS: "b", ReadOnly: true}, {Path: "/c", UFS: "c", Options: map[string]string{"k": "1"}}}
	want := []manifest.Mount{{Name: "a", MountPoint: "new"}, {Name: "b", MountPoint: "b"}, {Name: "c", MountPoint: "c"}}
	ours := Union(Union(older, Records(want)), Records(want[1:]))
	f := &fakeCluster{mounts: have}
	if err := Perform(t.Context(), f, Decide(have, want[1:], ours), t.Logf); err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(f.calls, ", "); got != "unmount /a, update /b, update /c" {
		t.Errorf("got %s from %+v", got, ours)
	}
}

type stuckCluster struct{ fakeCluster }

func (*stuckCluster) Drain(_ context.Context, path string, _ time.Duration, _ func(client.Backlog)) error {
	return &client.StuckError{Path: path, Left: client.Backlog{Mounts: []client.MountBacklog{{Changes: 1, Parked: 1}}}}
}

func TestMountWithStuckChangesStays(t *testing.T) {
	var _ drainer = (*client.FS)(nil)
	c := &stuckCluster{}
	err := Perform(t.Context(), c, []Step{{unmount: true, mount: true, path: "/data"}}, t.Logf)
	if err == nil || !strings.Contains(err.Error(), "goosefs fs unmount --discard /data") || len(c.calls) > 0 {
		t.Errorf("did %v: %v", c.calls, err)
	}
}
