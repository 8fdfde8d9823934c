package chaos

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"goosefs/test/workload"

	"github.com/minio/minio-go/v7"
)

const (
	roundLasts = 30 * time.Second
	catchesUp  = 5 * time.Minute // when the faults have ended
)

// TestWrites has programs write through a mount, to a folder and to a bucket, while processes are killed or paused and power is cut.
// After each round the mount and the stores must have what the programs have left, and nothing else. In the end no upload has parts,
// and no worker keeps a block. For half of the time, some files are larger than the cache and the mount's folder.
func TestWrites(t *testing.T) {
	if said.writes == 0 {
		t.Skip("only with -writes: see go doc")
	}
	seed := said.seed
	if seed == 0 {
		seed = rand.Uint64() >> 16
	}
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	t.Run("roomy", func(t *testing.T) { newSite(t, false).write(t, said.writes/2, rng) })
	t.Run("tight", func(t *testing.T) { newSite(t, true).write(t, said.writes/2, rng) })
}

func (s *site) write(t *testing.T, lasts time.Duration, rng *rand.Rand) {
	counts := map[string]int{}
	for round, end := 0, time.Now().Add(lasts); time.Now().Before(end); round++ {
		if err := s.round(fmt.Sprint("round-", round), min(roundLasts, lasts), rng, counts); err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
		counts["rounds"]++
	}
	if err := s.endEmpty(); err != nil {
		t.Error(err)
	}
	for _, what := range slices.Sorted(maps.Keys(counts)) {
		t.Logf("%8d %s", counts[what], what)
	}
}

func (s *site) round(name string, lasts time.Duration, rng *rand.Rand, counts map[string]int) error {
	programs := map[string]*workload.Program{} // by directory
	for _, store := range slices.Sorted(maps.Keys(s.stores)) {
		for i := range 2 {
			dir := fmt.Sprintf("%s/%s-%d", store, name, i)
			p, err := workload.Start(filepath.Join(s.point, dir), rng.Uint64())
			if err == nil {
				err = p.WriteCheckpoints()
			}
			switch {
			case err != nil || store != "bucket" || i > 0:
			case s.tight:
				err = p.WriteHuge()
			default:
				err = p.WriteLarge()
			}
			if err != nil {
				return err
			}
			programs[dir] = p
		}
	}
	for end := time.Now().Add(lasts); time.Now().Before(end); {
		time.Sleep(time.Duration(1000+rng.IntN(3000)) * time.Millisecond)
		all := s.faults()
		f := all[rng.IntN(len(all))]
		if s.awaitParts(time.Duration(rng.IntN(2)) * 8 * time.Second) {
			counts["faults during an upload with parts"]++
		}
		fmt.Println(time.Now().Format("15:04:05.000"), f.name)
		err := f.inject(rng)
		if s.mount.running() == nil {
			err = errors.Join(err, s.remount())
		}
		if err := errors.Join(err, s.heal()); err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
		counts[f.name]++
	}
	left := map[string]workload.Tree{}
	for dir, p := range programs {
		report, err := p.Stop()
		if err != nil {
			return err
		}
		if report.Steps == 0 {
			return fmt.Errorf("the program in %s has made no step", dir)
		}
		left[dir] = report.Left
		counts["steps of programs"] += report.Steps
		counts["large files"] += report.Large
		counts["calls that failed and were made again"] += report.Failed
	}
	if err := s.flush(); err != nil {
		return err
	}
	for dir, tree := range left {
		stored := filepath.Join(s.stores[filepath.Dir(dir)], filepath.Base(dir))
		if err := errors.Join(tree.Compare(filepath.Join(s.point, dir)), tree.Compare(stored)); err != nil {
			return err
		}
		counts["names compared"] += len(tree)
		if err := os.RemoveAll(filepath.Join(s.point, dir)); err != nil { // the next round's faults meet these removals
			return err
		}
	}
	return nil
}

func (s *site) flush() error {
	ctx, cancel := context.WithTimeout(context.Background(), catchesUp)
	defer cancel()
	if err := s.fs.Flush(ctx, "/", nil); err != nil {
		left, _ := s.fs.Backlog(context.Background(), "/", 10)
		return fmt.Errorf("%w: %+v", err, left)
	}
	return nil
}

// endEmpty checks that nothing stays in the stores when all files are removed.
func (s *site) endEmpty() error {
	if err := s.flush(); err != nil {
		return err
	}
	var wrong []error
	for _, dir := range s.stores {
		entries, err := os.ReadDir(dir)
		wrong = append(wrong, err)
		for _, e := range entries {
			if e.Name() != ".sgwtmp" && !strings.HasPrefix(e.Name(), ".goosefs-attrs-") { // the server's own, and the root's mark
				wrong = append(wrong, fmt.Errorf("%s is left over in %s", e.Name(), dir))
			}
		}
	}
	keys, err := s.uploadsWithParts()
	for until := time.Now().Add(catchesUp); (len(keys) > 0 || err != nil) && time.Now().Before(until); keys, err = s.uploadsWithParts() {
		time.Sleep(time.Second) // a flush does not wait for the uploads of a dead mount
	}
	if len(keys) > 0 {
		wrong = append(wrong, fmt.Errorf("uploads with parts are left over: %q", keys))
	}
	return errors.Join(append(wrong, err, s.awaitFreeCache())...)
}

// awaitFreeCache returns nil when the workers can evict all that they have.
func (s *site) awaitFreeCache() error {
	for until := time.Now().Add(time.Minute); ; time.Sleep(time.Second) {
		workers, err := s.fs.Workers(context.Background())
		var kept int64
		for _, w := range workers {
			kept += w.Tiers[0].Used - w.Tiers[0].Evictable
		}
		if err == nil && kept == 0 {
			return nil
		}
		if time.Now().After(until) {
			files, _ := command("find", s.workers[0].disk.dir, s.workers[1].disk.dir, "-type", "f", "-size", "+1", "-printf", "%TT %s %P\n")
			return fmt.Errorf("the workers keep %d bytes: %v\n%s", kept, err, files)
		}
	}
}

// awaitParts reports whether an upload has parts, now or within a time.
func (s *site) awaitParts(within time.Duration) bool {
	for until := time.Now().Add(within); ; time.Sleep(100 * time.Millisecond) {
		if keys, _ := s.uploadsWithParts(); len(keys) > 0 || time.Now().After(until) {
			return len(keys) > 0
		}
	}
}

// uploadsWithParts returns the keys of the unfinished uploads. It leaves out empty ones, which a leader may leave if it dies as it starts one.
func (s *site) uploadsWithParts() (keys []string, _ error) {
	ctx, owner := context.Background(), minio.Core{Client: s.s3.Owner}
	all, err := owner.ListMultipartUploads(ctx, s.bucket, "", "", "", "", 1000)
	for _, upload := range all.Uploads {
		parts, failed := owner.ListObjectParts(ctx, s.bucket, upload.Key, upload.UploadID, 0, 1000)
		if err = errors.Join(err, failed); len(parts.ObjectParts) > 0 {
			keys = append(keys, upload.Key)
		}
	}
	return keys, err
}

// siteFault is something that happens to a site. [site.heal] starts what it has ended.
type siteFault struct {
	name   string
	inject func(*rand.Rand) error
}

func (s *site) faults() []siteFault {
	worker := func(rng *rand.Rand) *master { return s.workers[rng.IntN(len(s.workers))] }
	return []siteFault{
		{"kill-leader", func(*rand.Rand) error { return kill(s.leader()) }},
		{"kill-masters", func(*rand.Rand) error { return kill(s.masters...) }},
		{"kill-worker", func(rng *rand.Rand) error { return kill(worker(rng)) }},
		{"kill-mount", func(*rand.Rand) error { return s.killMount() }},
		{"kill-mount-process", func(*rand.Rand) error { killChildren(s.mount.running().Pid()); return nil }},
		{"kill-store", func(rng *rand.Rand) error {
			s.store.kill()
			time.Sleep(time.Duration(rng.IntN(5)) * time.Second)
			s.store.start()
			return nil
		}},
		{"pause-leader", func(*rand.Rand) error { return pauseFor(s.leader(), 3*time.Second) }},
		{"pause-old-leader", func(*rand.Rand) error { return s.pauseUntilReplaced() }},
		{"pause-worker", func(rng *rand.Rand) error { return pauseFor(worker(rng), time.Duration(1+rng.IntN(12))*time.Second) }},
		{"power-cut-leader", func(*rand.Rand) error { return s.blackout(false, s.leader()) }},
		{"power-cut-worker", func(rng *rand.Rand) error { return s.blackout(false, worker(rng)) }},
		{"power-cut-all", func(*rand.Rand) error { return s.blackout(true, slices.Concat(s.masters, s.workers)...) }},
	}
}

func pauseFor(m *master, d time.Duration) error {
	defer m.resume()
	err := m.freeze()
	time.Sleep(d)
	return err
}

// pauseUntilReplaced pauses the leader until another one has had time to repeat its requests, and to go on from there.
func (s *site) pauseUntilReplaced() error {
	old := s.leader()
	defer old.resume()
	if err := old.freeze(); err != nil {
		return err
	}
	for until := time.Now().Add(catchesUp); s.leader() == old; time.Sleep(100 * time.Millisecond) {
		if time.Now().After(until) {
			return errors.New("no other master leads")
		}
	}
	time.Sleep(5 * time.Second)
	return nil
}

func kill(all ...*master) error {
	for _, m := range all {
		if !m.kill() {
			return fmt.Errorf("%s does not run", m.host.name)
		}
	}
	return nil
}

// blackout cuts the power of processes, as [story.blackout] does. The mount goes with its host. whole adds the folder's disk.
func (s *site) blackout(whole bool, all ...*master) error {
	var disks []*disk
	for _, m := range all {
		m.expect()
		if err := m.freeze(); err != nil {
			return err
		}
		disks = append(disks, m.disk)
	}
	if whole {
		disks = append(disks, s.folder)
	}
	if slices.Contains(all, s.workers[0]) {
		if err := s.killMount(); err != nil {
			return err
		}
	}
	var errs []error
	for _, d := range disks {
		errs = append(errs, d.cutPower())
	}
	errs = append(errs, kill(all...))
	for _, d := range disks {
		errs = append(errs, d.restore())
	}
	return errors.Join(errs...)
}
