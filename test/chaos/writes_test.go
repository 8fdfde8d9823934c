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
	"testing"
	"time"

	"goosefs/test/workload"
)

const (
	roundLasts = 30 * time.Second
	catchesUp  = 5 * time.Minute // when the faults have ended
)

// TestWrites has programs write through a mount, to a folder and to a bucket, while processes are killed and power is cut. After each
// round the mount and the stores must have what the programs have left, and nothing else.
func TestWrites(t *testing.T) {
	if said.writes == 0 {
		t.Skip("it takes minutes: make write-chaos")
	}
	seed := said.seed
	if seed == 0 {
		seed = rand.Uint64() >> 16
	}
	t.Logf("seed %d", seed)
	s, rng := newSite(t), rand.New(rand.NewPCG(seed, 0))
	counts := map[string]int{}
	for round, end := 0, time.Now().Add(said.writes); time.Now().Before(end); round++ {
		if err := s.round(fmt.Sprint("round-", round), min(roundLasts, said.writes), rng, counts); err != nil {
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
		fmt.Println(time.Now().Format("15:04:05.000"), f.name)
		if err := errors.Join(f.inject(rng), s.heal()); err != nil {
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
			if e.Name() != ".sgwtmp" { // the server's own
				wrong = append(wrong, fmt.Errorf("%s is left over in %s", e.Name(), dir))
			}
		}
	}
	for upload := range s.s3.Owner.ListIncompleteUploads(context.Background(), s.bucket, "", true) {
		wrong = append(wrong, errors.Join(upload.Err, fmt.Errorf("an upload of %s is left over", upload.Key)))
	}
	return errors.Join(wrong...)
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
		{"pause-leader", func(*rand.Rand) error {
			m := s.leader()
			m.pause()
			time.Sleep(3 * time.Second)
			m.resume()
			return nil
		}},
		{"power-cut-leader", func(*rand.Rand) error { return s.blackout(false, s.leader()) }},
		{"power-cut-worker", func(rng *rand.Rand) error { return s.blackout(false, worker(rng)) }},
		{"power-cut-all", func(*rand.Rand) error { return s.blackout(true, slices.Concat(s.masters, s.workers)...) }},
	}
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
