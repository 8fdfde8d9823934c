package mount

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/test/need"
	"goosefs/test/rolestest"
	"goosefs/test/wait"

	"golang.org/x/sync/errgroup"
)

var (
	seeds     = flag.Int("seeds", 16, "how many seeds each seeded test runs")
	firstSeed = flag.Uint64("first", 1, "the first seed")
)

func check(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// hosts is a cluster with two writable mounts, and a process that maps their files. The first has a worker on its host.
type hosts struct {
	*rolestest.Cluster
	mapper
	dirs   [2]string
	mounts [2]*fuse.Mounted
	admin  *client.FS
}

func twoHosts(t *testing.T, o rolestest.Options) hosts {
	t.Helper()
	need.Mount(t)
	h := hosts{Cluster: rolestest.Start(t, o)}
	for i, f := range []*client.FS{h.ClientOn(0), h.Client()} {
		h.dirs[i], h.mounts[i] = showAs(t, f, fuse.Options{Writable: true, UID: -1, GID: -1, DraftDir: t.TempDir(), LastCloseWait: rolestest.Patience})
		wait.Until(t, "the mount has a session", func() bool { return h.mounts[i].Stats().Watched })
	}
	h.admin, h.mapper = h.Client(), startMapper(t)
	return h
}

func (h hosts) flush(ctx context.Context, path string) error {
	return h.admin.Flush(ctx, path, func(client.Backlog) {})
}

// scene is what the programs of one seed share: a directory.
type scene struct {
	hosts
	path string

	mu   sync.Mutex
	want map[string][]byte // by name, when all programs have ended
}

// on is a name of the scene on one of the two hosts.
func (s *scene) on(host int, name string) string { return s.dirs[host%2] + s.path + "/" + name }

func (s *scene) expect(name string, content []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.want[name] = content
}

// sizeOf chooses how long a file is: its bytes are with the masters, on workers, or partly in the store only.
func sizeOf(random *rand.Rand) int {
	return []int{0, 300, 20_000, 90_000, 1_200_000}[random.IntN(5)] + random.IntN(3)*4097
}

// begin makes a file, through one of the mounts or in the store.
func (s *scene) begin(random *rand.Rand, name string, content []byte) error {
	if random.IntN(2) == 0 {
		return os.WriteFile(s.on(random.IntN(2), name), content, 0o644)
	}
	if err := os.WriteFile(s.Root+s.path+"/"+name, content, 0o644); err != nil {
		return err
	}
	_, err := s.admin.Stat(context.Background(), s.path+"/"+name, client.StatOptions{Sync: true})
	return err
}

// Programs work side by side on two mounts, with descriptors, mappings and locks, while the store follows and the cache loses what the store
// has. Each checks the promises of docs/reference/guarantees.md as it goes. In the end both mounts and the store have the same files.
func TestSharedMounts(t *testing.T) {
	need.Long(t, "uses much processor time")
	playSeeds(t, appendRecords, writeRanges, countInTurns, replaceWhileRead, changeNames, growFile, writeByTwoNames, rotateCheckpoints,
		churnOneName, readBusyLog)
}

// sceneProgram works in a scene, and checks what it sees.
type sceneProgram func(*scene, *rand.Rand) error

// playSeeds runs up to three of the programs for each seed, and four seeds at once. In every fourth seed, calls wait for the store.
func playSeeds(t *testing.T, programs ...sceneProgram) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 2, BlockSize: 1 << 20, Quota: 256 << 20})
	var all errgroup.Group
	all.SetLimit(4)
	for seed := *firstSeed; seed < *firstSeed+uint64(*seeds) && !t.Failed(); seed++ {
		all.Go(func() error {
			if err := playSeed(t.Context(), h, seed, programs); err != nil {
				t.Errorf("seed %d: %v", seed, err)
			}
			return nil
		})
	}
	check(t, all.Wait(), h.flush(t.Context(), "/"))
	if !t.Failed() {
		wait.Until(t, "the workers have dropped all that was removed", func() bool { return cachedBlocks(t, h.admin) == 0 })
	}
}

func cachedBlocks(t *testing.T, f *client.FS) (blocks int64) {
	t.Helper()
	workers, err := f.Workers(t.Context())
	check(t, err)
	for _, w := range workers {
		blocks += w.Blocks
	}
	return blocks
}

func playSeed(ctx context.Context, h hosts, seed uint64, programs []sceneProgram) error {
	s := &scene{hosts: h, path: fmt.Sprint("/", seed), want: map[string][]byte{}}
	if err := errors.Join(os.Mkdir(s.on(int(seed), ""), 0o755), h.flush(ctx, s.path)); err != nil {
		return err
	}
	if seed%4 == 0 {
		through := map[string]string{"goosefs.user.file.writetype.default": "CACHE_THROUGH"}
		if err := h.admin.ChangeSettings(ctx, s.path, client.SettingsChange{Properties: through}); err != nil {
			return err
		}
	}
	random := rand.New(rand.NewPCG(seed, 0))
	var running errgroup.Group
	for _, i := range random.Perm(len(programs))[:min(3, len(programs))] {
		running.Go(func() error { return programs[i](s, rand.New(rand.NewPCG(seed, uint64(i+1)))) })
	}
	hurrying, stop := context.WithCancel(ctx)
	var hurry sync.WaitGroup
	hurry.Go(func() { s.hurry(hurrying, random) })
	err := running.Wait()
	stop()
	hurry.Wait()
	if err == nil {
		err = s.compare(ctx)
	}
	return errors.Join(err, os.RemoveAll(s.on(int(seed)+1, "")))
}

// hurry has the store follow at random moments, and the cache drop what the store has.
func (s *scene) hurry(ctx context.Context, random *rand.Rand) {
	for pause := time.Duration(random.IntN(80)) * time.Millisecond; ctx.Err() == nil; time.Sleep(pause) {
		soon, stop := context.WithTimeout(ctx, 50*time.Millisecond)
		if s.flush(soon, s.path) == nil && random.IntN(2) == 0 {
			_ = s.admin.Free(soon, s.path, true) // it refuses what only the cache has
		}
		stop()
	}
}

// compare checks both mounts and the store against what the programs expect.
func (s *scene) compare(ctx context.Context) error {
	for i, root := range []string{s.on(0, ""), s.on(1, ""), s.Root + s.path + "/"} {
		if i == 2 {
			if err := s.flush(ctx, s.path); err != nil {
				return err
			}
		}
		count := 0
		err := filepath.WalkDir(root, func(p string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			got, err := os.ReadFile(p)
			count++
			if want, known := s.want[strings.TrimPrefix(p, root)]; err == nil && (!known || !bytes.Equal(got, want)) {
				err = fmt.Errorf("%s has other bytes in the end: %s", p, difference(got, want))
			}
			return err
		})
		if err != nil || count != len(s.want) {
			return errors.Join(err, fmt.Errorf("%s has %d of %d files", root, count, len(s.want)))
		}
	}
	return nil
}

func difference(got, want []byte) string {
	at := 0
	for at < min(len(got), len(want)) && got[at] == want[at] {
		at++
	}
	return fmt.Sprintf("%d bytes, want %d; at %d %q, want %q", len(got), len(want), at, got[at:min(len(got), at+24)], want[at:min(len(want), at+24)])
}
