package mount

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"syscall"
	"testing"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/test/need"
	"goosefs/test/rolestest"
	"goosefs/test/wait"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

const smallCache = 16 << 20

// smallFolder is a temporary folder with room for so much.
func smallFolder(t *testing.T, size string) string {
	need.Root(t)
	small := t.TempDir()
	check(t, unix.Mount("tmpfs", small, "tmpfs", 0, "size="+size))
	t.Cleanup(func() { check(t, unix.Unmount(small, unix.MNT_DETACH)) })
	return small
}

// littleRoom is a cluster with a small cache. The second mount has an even smaller folder for temporary files.
func littleRoom(t *testing.T) hosts {
	need.Root(t)
	h := hosts{Cluster: rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, Quota: smallCache, BlockSize: 1 << 20})}
	for i, drafts := range []string{t.TempDir(), smallFolder(t, "6m")} {
		h.dirs[i], h.mounts[i] = showAs(t, h.Client(), fuse.Options{Writable: true, UID: -1, GID: -1, DraftDir: drafts})
	}
	h.admin = h.Client()
	return h
}

// A file may be larger than the cache and than the folder for temporary files, however it is written.
func TestLargerThanCacheAndFolder(t *testing.T) {
	need.Root(t)
	const size, part = 30 << 20, 256 << 10
	for name, c := range map[string]struct {
		sized bool                    // before it is written, as by safetensors
		order func(parts []int) []int // those that are left out are holes
	}{
		"in order":   {false, slices.Clone[[]int]},
		"sized":      {true, slices.Clone[[]int]},
		"with holes": {false, func(p []int) []int { return slices.DeleteFunc(p, func(i int) bool { return i%9 == 4 }) }},
		"shuffled": {true, func(p []int) []int {
			rand.New(rand.NewPCG(1, 2)).Shuffle(len(p), func(i, j int) { p[i], p[j] = p[j], p[i] })
			return p
		}},
	} {
		t.Run(name, func(t *testing.T) {
			h, source := littleRoom(t), randomBytes(1, size)
			for host, dir := range h.dirs {
				path, want, parts := fmt.Sprint("/f", host), make([]byte, size), make([]int, size/part)
				for i := range parts {
					parts[i] = i
				}
				f, err := os.Create(dir + path)
				if check(t, err); c.sized {
					check(t, f.Truncate(size))
				}
				for _, i := range c.order(parts) {
					copy(want[i*part:], source[i*part:][:part])
					if _, err = f.WriteAt(want[i*part:][:part], int64(i*part)); err != nil {
						break
					}
				}
				check(t, err, f.Close())
				stored(t, h, path, want)
			}
		})
	}
}

// Writers wait for room, while the store takes what they and others have written.
func TestWritersShareASmallCache(t *testing.T) {
	need.Root(t)
	for name, c := range map[string]struct{ writers, files, size int }{
		"large files at once": {3, 1, 20 << 20},
		"many files":          {2, 5, 4 << 20},
	} {
		t.Run(name, func(t *testing.T) {
			h := littleRoom(t)
			var writers errgroup.Group
			for w := range c.writers {
				writers.Go(func() (err error) {
					for i := w * c.files; i < (w+1)*c.files && err == nil; i++ {
						err = os.WriteFile(fmt.Sprint(h.dirs[w%2], "/", i), randomBytes(uint64(i), c.size), 0o644)
					}
					return err
				})
			}
			check(t, writers.Wait())
			for i := range c.writers * c.files {
				stored(t, h, fmt.Sprint("/", i), randomBytes(uint64(i), c.size))
			}
		})
	}
}

// A file that every worker has to keep has only the room of one.
func TestCopiesCountAgainstTheCache(t *testing.T) {
	const quota, size = 8 << 20, 10 << 20
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 4, Quota: quota, BlockSize: 1 << 20})
	f := c.ClientOn(0, func(o *client.Config) { o.DurableCopies = 4 })
	dir, _ := showAs(t, f, fuse.Options{Writable: true, UID: -1, GID: -1, DraftDir: t.TempDir()})
	check(t, os.WriteFile(dir+"/f", randomBytes(1, size), 0o644))
	stored(t, hosts{Cluster: c, admin: f}, "/f", randomBytes(1, size))
}

// Records stay whole if both hosts append more than the cache holds.
func TestPiecesEndWithRecords(t *testing.T) {
	const size, records = 100_003, 250
	h := littleRoom(t)
	check(t, os.WriteFile(h.dirs[0]+"/log", nil, 0o644))
	var writers errgroup.Group
	for host, dir := range h.dirs {
		f := openAs(t, dir+"/log", os.O_WRONLY|os.O_APPEND)
		writers.Go(func() (err error) {
			for i := 0; i < records && err == nil; i++ {
				_, err = f.Write(bytes.Repeat([]byte{byte(2*i + host)}, size))
			}
			return errors.Join(err, f.Close())
		})
	}
	check(t, writers.Wait(), h.flush(t.Context(), "/"))
	log, err := os.ReadFile(h.Root + "/log")
	if check(t, err); len(log) != 2*records*size {
		t.Fatalf("the log has %d bytes", len(log))
	}
	var next [2]int
	for record := range slices.Chunk(log, size) {
		host := int(record[0] % 2)
		if want := bytes.Repeat([]byte{byte(2*next[host] + host)}, size); !bytes.Equal(record, want) {
			t.Fatalf("record %d of host %d: %s", next[host], host, difference(record, want))
		}
		next[host]++
	}
}

// A hard link is a copy, which waits for room like any other file.
func TestLinksWaitForRoom(t *testing.T) {
	h, want := littleRoom(t), randomBytes(1, 5<<20)
	check(t, os.WriteFile(h.dirs[0]+"/f", want, 0o644))
	for i := range 4 {
		check(t, os.Link(h.dirs[0]+"/f", fmt.Sprint(h.dirs[0], "/", i)))
	}
	stored(t, h, "/3", want)
}

// occupy fills so many bytes of the cache with what cannot be evicted.
func (h hosts) occupy(t *testing.T, size int) {
	t.Helper()
	w, err := h.admin.CreateFile(t.Context(), "/only-cached", client.CreateOptions{Type: client.MustCache})
	check(t, err)
	_, err = w.Write(randomBytes(1, size))
	check(t, err, w.Close())
}

// A new file has no version to lose, so it goes through the little room that is left in pieces.
func TestNewFileBesideWhatStaysCached(t *testing.T) {
	h, want := littleRoom(t), randomBytes(2, 5<<20)
	h.occupy(t, smallCache-3<<20)
	check(t, os.WriteFile(h.dirs[0]+"/f", want, 0o644))
	stored(t, h, "/f", want)
}

// No wait helps if the cache is full of what no store is to get. The old version stays, in the store too.
func TestCacheWithoutRoom(t *testing.T) {
	h := littleRoom(t)
	check(t, os.WriteFile(h.dirs[0]+"/f", []byte("good"), 0o644))
	h.occupy(t, smallCache-3<<20)
	if err := os.WriteFile(h.dirs[0]+"/f", randomBytes(2, 5<<20), 0o644); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("the write gives %v", err)
	}
	readOnce(t, h.dirs[1]+"/f", []byte("good"))
	stored(t, h, "/f", []byte("good"))
	wait.Until(t, "the writer's host shows the old version", func() bool {
		got, _ := os.ReadFile(h.dirs[0] + "/f")
		return string(got) == "good"
	})
}
