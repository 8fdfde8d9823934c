package speed

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"goosefs/test/s3test"

	"golang.org/x/sys/unix"
)

// TestChores measures ordinary programs on a real tree of small files, in mounts whose bucket is far. JuiceFS runs only with its fastest
// settings: by default it waits for the bucket once a file, which would take most of an hour.
func TestChores(t *testing.T) {
	s := said(t)
	if s.program == "" {
		t.Skip("make bench runs it")
	}
	files, folders := 3000, 1000
	if s.quick {
		files, folders = 30, 10
	}
	all := smallChores(t, files, folders)
	g := s3test.Start(t, false)
	places := []workplace{
		{&writer{name: localDisk, dir: publicDir(t), busy: func() bool { return false }}, new(atomic.Int64)},
		mountWorkplace(t, "goosefs", s.program, g, "rw"),
		mountWorkplace(t, "goosefs, `lazy_sync`", s.program, g, "rw,lazy_sync"),
		clusterWorkplace(t, "goosefs, cluster", s.program, g),
		juicefsWorkplace(t, juicefsWriteBack, g),
	}
	s.report(t, "chores", s.work(t, all, places, cmp.Or(s.rounds, 1))) // a round takes some six minutes
}

// mountWorkplace is a `goosefs mount` of a new bucket.
func mountWorkplace(t *testing.T, name, program string, g *s3test.Gateway, options string) workplace {
	url, requests := distant(t, g)
	dir, cache := mountPoint(t)
	serve(t, mountedAt(dir), "env", "AWS_ACCESS_KEY_ID="+g.Key, "AWS_SECRET_ACCESS_KEY="+g.Secret, "AWS_EC2_METADATA_DISABLED=true",
		program, "mount", "--foreground", "--cache", cache, "--endpoint-url", url, "--region", "us-east-1", "-o", options, "s3://"+g.Bucket(t), dir)
	return workplace{&writer{name: name, dir: dir, busy: func() bool {
		command(t, program, "fs", "flush", dir)
		return false
	}}, requests}
}

func smallChores(t *testing.T, files, folders int) []chore {
	inputs := goSource(t, files)
	hasTree := func(name string) func(*testing.T, string) {
		return func(t *testing.T, dir string) { command(t, "diff", "-r", "-x", ".git", inputs+"/tree", dir+"/"+name) }
	}
	return []chore{
		{name: fmt.Sprintf("untar %s files", whole(float64(files))), check: hasTree("tree"), do: func(t *testing.T, dir string) {
			command(t, "tar", "-C", dir, "-xf", inputs+"/tree.tar")
		}},
		{name: "`cp -a` of them", check: hasTree("copy"), do: func(t *testing.T, dir string) { command(t, "cp", "-a", dir+"/tree", dir+"/copy") }},
		{name: "`rsync -a` of them", check: hasTree("rsync"), do: func(t *testing.T, dir string) { command(t, "rsync", "-a", inputs+"/tree/", dir+"/rsync") }},
		{name: "`git clone` of them", check: hasTree("clone"), do: func(t *testing.T, dir string) {
			command(t, "git", "clone", "-q", "file://"+inputs+"/repository", dir+"/clone")
		}},
		{name: "`python3 -m venv`", do: func(t *testing.T, dir string) { command(t, "python3", "-m", "venv", "--copies", dir+"/venv") }},
		{name: whole(float64(folders)) + " × mkdir, rename, rmdir", do: func(t *testing.T, dir string) { changeNames(t, dir+"/names", folders) }},
		{name: fmt.Sprintf("`rm -r` of %s files", whole(float64(files))), do: func(t *testing.T, dir string) { command(t, "rm", "-r", dir+"/tree") }},
	}
}

// changeNames makes so many folders in a new directory, then renames each, and then removes each.
func changeNames(t *testing.T, dir string, folders int) {
	must(t, os.Mkdir(dir, 0o755))
	for i := range folders {
		must(t, unix.Mkdir(fmt.Sprint(dir, "/a", i), 0o755))
	}
	for i := range folders {
		must(t, unix.Rename(fmt.Sprint(dir, "/a", i), fmt.Sprint(dir, "/b", i)))
	}
	for i := range folders {
		must(t, unix.Rmdir(fmt.Sprint(dir, "/b", i)))
	}
}

// goSource makes a folder that has the first files of Go's own source three times: in tree, in tree.tar, and in the git repository "repository".
func goSource(t *testing.T, files int) string {
	top, source := publicDir(t), os.DirFS(strings.TrimSpace(string(command(t, "go", "env", "GOROOT")))+"/src")
	var paths []string
	must(t, fs.WalkDir(source, ".", func(path string, e fs.DirEntry, err error) error {
		if err == nil && e.Type().IsRegular() && !strings.HasPrefix(e.Name(), ".") {
			paths = append(paths, path)
		}
		return err
	}))
	if len(paths) < files {
		t.Fatalf("Go's source has only %d files", len(paths))
	}
	slices.Sort(paths)
	for _, path := range paths[:files] {
		data, err := fs.ReadFile(source, path)
		must(t, err)
		must(t, os.MkdirAll(filepath.Dir(top+"/tree/"+path), 0o755))
		must(t, os.WriteFile(top+"/tree/"+path, data, 0o644))
	}
	command(t, "tar", "-C", top, "-cf", top+"/tree.tar", "tree")
	command(t, "git", "init", "-q", "--bare", top+"/repository")
	for _, words := range []string{"add -f .", "-c user.name=goosefs -c user.email=goosefs@example.org commit -q -m tree", "repack -adq"} {
		command(t, "git", append([]string{"-C", top, "--git-dir", "repository", "--work-tree", "tree"}, strings.Fields(words)...)...)
	}
	return top
}
