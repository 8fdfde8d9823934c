package writeback

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
	"goosefs/test/need"
	"goosefs/test/rolestest"
	"goosefs/ufs"
	"goosefs/ufs/file"
)

// fatalFolder is a real folder, in which the leader stops at one point: before or after a request that gives a file its name.
type fatalFolder struct {
	*file.UFS
	points  *atomic.Int32 // that are left until then
	reached chan string
}

func (f fatalFolder) pass(ctx context.Context, point string) error {
	if f.points.Add(-1) != 0 {
		return nil
	}
	f.reached <- point
	<-ctx.Done()
	return ctx.Err()
}

func (f fatalFolder) around(ctx context.Context, request string, do func() (ufs.Info, error)) (ufs.Info, error) {
	if err := f.pass(ctx, "before "+request); err != nil {
		return ufs.Info{}, err
	}
	info, err := do()
	if err != nil {
		return info, err
	}
	return info, f.pass(ctx, "after "+request)
}

func (f fatalFolder) PutFile(ctx context.Context, d ufs.Draft, content []byte) (ufs.Info, error) {
	return f.around(ctx, "put", func() (ufs.Info, error) { return f.UFS.PutFile(ctx, d, content) })
}

func (f fatalFolder) Complete(ctx context.Context, d ufs.Draft, upload, receipt string) (ufs.Info, error) {
	return f.around(ctx, "complete", func() (ufs.Info, error) { return f.UFS.Complete(ctx, d, upload, receipt) })
}

func (f fatalFolder) MoveFile(ctx context.Context, from, to ufs.Object) (ufs.Info, error) {
	return f.around(ctx, "move", func() (ufs.Info, error) { return f.UFS.MoveFile(ctx, from, to) })
}

// folderCase is what a mount does with d/f before its leader dies.
type folderCase struct {
	length int
	write  string // one of folderWrites
	rename string // to e/g: "never", "merged" with the put, or "later"
	goesOn bool   // the directory is listed and the file written again, right after the restart
}

// folderWrites are the ways in which a file gets its bytes. One that has grown is appended to before the folder has it.
var folderWrites = []string{"new", "grown", "appended", "rewritten"}

func TestNewLeaderKnowsItsOwnFileInAFolder(t *testing.T) {
	for _, write := range folderWrites {
		t.Run(write, folderCase{length: medium, write: write, rename: "merged"}.runAllPoints)
	}
}

func TestLeaderDiesAtEachPointInAFolder(t *testing.T) {
	need.Long(t, "uses much processor time")
	for _, length := range []int{small, medium, large} {
		for _, write := range folderWrites {
			for _, rename := range []string{"never", "merged", "later"} {
				for _, goesOn := range []bool{false, true} {
					c := folderCase{length, write, rename, goesOn}
					t.Run(fmt.Sprint(c), c.runAllPoints)
				}
			}
		}
	}
}

func (c folderCase) runAllPoints(t *testing.T) {
	points := int32(2)
	if c.rename == "later" {
		points = 4
	}
	for point := range points {
		synctest.Test(t, func(t *testing.T) { c.run(newFolderRun(t, point+1)) })
	}
}

// fill writes the file, and returns its bytes.
func (c folderCase) fill(r *folderRun, name string) []byte {
	old := bytesOf(1, c.length)
	if c.write == "new" || c.write == "grown" {
		r.write(name, 0, old)
	} else {
		r.must(os.WriteFile(filepath.Join(r.dir, name), old, 0o644))
	}
	switch c.write {
	case "new":
		return old
	case "rewritten":
		r.write(name, 0, bytesOf(2, c.length))
		return bytesOf(2, c.length)
	}
	r.write(name, c.length, []byte("more"))
	return append(old, "more"...)
}

func (c folderCase) run(r *folderRun) {
	name := "d/f"
	want := c.fill(r, name)
	if c.rename == "later" {
		time.Sleep(1500 * time.Millisecond)
	}
	if c.rename != "never" {
		name = "e/g"
		r.must(r.fs.Rename(r.ctx, "/d/f", "/"+name))
	}
	r.t.Log("the leader dies", <-r.reached)
	r.restart()
	if c.goesOn {
		for _, err := range r.fs.List(r.ctx, "/"+ufs.Parent(name), client.StatOptions{Sync: true}) {
			r.must(err)
		}
		r.write(name, len(want), []byte("again"))
		want = append(want, "again"...)
	}
	r.must(r.fs.Drain(r.ctx, "/", time.Minute, nil))
	got := r.stored()
	if len(got) != 1 || !bytes.Equal(got[name], want) {
		r.t.Errorf("the folder has %v, and %d bytes of %s; want %d", slices.Collect(maps.Keys(got)), len(got[name]), name, len(want))
	}
}

// folderRun is a cluster over a folder with the directories d and e.
type folderRun struct {
	t       *testing.T
	ctx     context.Context
	dir     string
	reached chan string
	cluster *rolestest.Cluster
	fs      *client.FS
}

// newFolderRun starts one over a fatalFolder.
func newFolderRun(t *testing.T, point int32) *folderRun {
	var points atomic.Int32
	points.Store(point)
	reached := make(chan string, 1)
	r := newFolderRunOver(t, func(u *file.UFS) ufs.UFS { return fatalFolder{u, &points, reached} })
	r.reached = reached
	return r
}

func newFolderRunOver(t *testing.T, wrap func(*file.UFS) ufs.UFS) *folderRun {
	r := &folderRun{t: t, ctx: client.WithDefaultWriteType(t.Context(), client.AsyncThrough), dir: t.TempDir()}
	r.must(os.Mkdir(filepath.Join(r.dir, "d"), 0o755))
	r.must(os.Mkdir(filepath.Join(r.dir, "e"), 0o755))
	r.cluster = rolestest.Start(t, rolestest.Options{
		Simulated: true, Masters: 1, Workers: 1, Root: r.dir, BlockSize: 1 << 20,
		OpenUFS: func(string, map[string]string) (ufs.UFS, string, error) {
			u, err := file.New(r.dir, file.Options{})
			return wrap(u), "local", err
		},
	})
	r.fs = r.cluster.ClientOn(0, func(c *client.Config) { c.Node, c.NoShortCircuit, c.RetryFor = "", true, time.Minute })
	return r
}

func (r *folderRun) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// write has a file end with data from an offset on, as a mount does.
func (r *folderRun) write(name string, at int, data []byte) {
	files := draft.New(r.fs, draft.Options{Dir: r.t.TempDir(), Type: client.AsyncThrough})
	var f *draft.File
	info, err := r.fs.Stat(r.ctx, "/"+name, client.StatOptions{})
	if err == nil {
		f = files.Open(info)
		r.must(f.Truncate(int64(at)))
	} else {
		f, err = files.Create(r.ctx, "/"+name, 0o644)
		r.must(err)
		r.must(f.Share(r.ctx, ""))
	}
	_, err = f.WriteAt(data, int64(at))
	r.must(err)
	r.must(f.Flush(r.ctx, "", nil))
	f.Close()
	files.Forget(f.Number())
}

// restart replaces the leader.
func (r *folderRun) restart() {
	host := rolestest.MasterName(0)
	r.cluster.Isolate(host)
	r.cluster.StopMaster(0)
	r.cluster.Join(host)
	r.cluster.StartMaster(0)
}

// stored returns all files of the folder, also hidden ones.
func (r *folderRun) stored() map[string][]byte {
	all, root := map[string][]byte{}, os.DirFS(r.dir)
	r.must(fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			all[name], err = fs.ReadFile(root, name)
		}
		return err
	}))
	return all
}
