package speed

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

const trainingReaders = 8

// The jobs of [TestTraining]. The label of a row is the dataset's title and one of these.
const (
	listing   = ", listing"
	firstRead = ", first read"
	fromDisk  = ", from the cache's disk"
	warm      = ", warm"
)

// dataset is files of one size below bench/NAME, 100 to a directory.
type dataset struct {
	name, title string
	files       int
	size        int64
	jobs        []string
}

func datasets(quick bool) []dataset {
	small, large, shard := 30_000, int64(2<<30), int64(64<<20)
	if quick {
		small, large, shard = 200, 16<<20, 1<<20
	}
	return []dataset{
		{"small", whole(float64(small)) + " files of 100 KiB", small, 100 << 10, []string{listing, firstRead, fromDisk, warm}},
		{"large", fmt.Sprintf("a file of %.2g GiB", float64(large)/(1<<30)), 1, large, []string{firstRead, fromDisk}},
		{"shards", fmt.Sprintf("32 shards of %d MiB", shard>>20), 32, shard, []string{firstRead}},
	}
}

// TestTraining is the part of `make bench` about what a training job reads from a distant bucket. In each round every side gets a new mount
// with an empty cache for each dataset.
func TestTraining(t *testing.T) {
	s := said(t)
	if s.program == "" {
		t.Skip("make bench runs it")
	}
	if os.Geteuid() != 0 && !s.quick {
		t.Skip("only root can drop the kernel's caches")
	}
	rounds := cmp.Or(s.rounds, 3)
	if s.quick {
		rounds = cmp.Or(s.rounds, 1)
	}
	// The bucket is in this process, and must not wait for the runtime to notice that the readers are blocked in the kernel.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(runtime.NumCPU() + trainingReaders))

	sets := datasets(s.quick)
	run := &training{pattern: newPattern(), files: make(map[string]span), dropCaches: !s.quick}
	for _, d := range sets {
		for i := range d.files {
			run.files[fmt.Sprintf("bench/%s/c%05d/%07d.bin", d.name, i/100, i)] = span{int64(len(run.files)) * 4099 % period, d.size}
		}
	}
	bucket := startDistantBucket(t, run.pattern, run.files)
	sides := s.trainingSides(t, bucket, run.files)
	if len(sides) == 0 {
		t.Fatalf("there is no side %q", s.only)
	}
	var open []func(*testing.T) served
	for _, side := range sides {
		open = append(open, side.prepare(t))
	}
	for round := range rounds {
		for _, d := range sets {
			for i, side := range sides {
				if t.Failed() {
					return
				}
				t.Run(fmt.Sprintf("round %d, %s, %s", round+1, d.name, side.name), func(t *testing.T) { run.measure(t, side.name, open[i](t), d) })
			}
		}
	}
	s.report(t, "training", captioned(mediansOf(rounds)+onRedis, run.table(sets)))
}

// training is a run of [TestTraining].
type training struct {
	pattern       pattern
	files         map[string]span // of all datasets, by path
	dropCaches    bool
	seconds, busy samples
}

// measure runs the jobs of a dataset on a new mount.
func (r *training) measure(t *testing.T, side string, at served, d dataset) {
	timed := func(job string, do func()) {
		before, began := at.busy(t), time.Now()
		do()
		took := time.Since(began)
		if job != listing { // a pause after it would let a mount prefetch for free
			at.settle(t)
		}
		busy := at.busy(t) - before
		t.Logf("%s%s: %.2f s, %.2f s of processor time", d.title, job, took.Seconds(), busy.Seconds())
		if slices.Contains(d.jobs, job) {
			r.seconds.add(d.title+job, side, took.Seconds())
			r.busy.add(d.title+job, side, busy.Seconds())
		}
	}
	var names []string
	random := rand.New(rand.NewPCG(1, 2))
	var buffers [trainingReaders][]byte
	for i := range buffers {
		buffers[i] = make([]byte, min(maxPiece, d.size))
	}
	epoch := func() {
		random.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
		perSecond(t, len(names), trainingReaders, func(i int) error {
			return r.pattern.check(at.dir+"/"+names[i], r.files[names[i]], buffers[i%trainingReaders])
		})
	}

	at.settle(t)
	r.forget(t)
	timed(listing, func() { names = listFiles(t, at.dir, "bench/"+d.name) })
	if len(names) != d.files {
		t.Fatalf("listed %d files of %d", len(names), d.files)
	}
	timed(firstRead, epoch)
	if slices.Contains(d.jobs, fromDisk) {
		r.forget(t)
		timed(fromDisk, epoch)
	}
	if slices.Contains(d.jobs, warm) {
		epoch()
		at.settle(t)
		timed(warm, epoch)
	}
}

// forget drops the kernel's pages and names.
func (r *training) forget(t *testing.T) {
	if r.dropCaches {
		unix.Sync()
		must(t, os.WriteFile("/proc/sys/vm/drop_caches", []byte("3"), 0))
	}
}

// table has the median seconds of each job, and the median processor time for each small file or GB.
func (r *training) table(sets []dataset) table {
	all := table{{"seconds (processor time)"}}
	for _, d := range sets {
		for _, cell := range r.seconds.cells {
			if !slices.ContainsFunc(d.jobs, func(job string) bool { return cell[0] == d.title+job }) {
				continue
			}
			text, busy := fmt.Sprintf("%.2f", middle(r.seconds.values[cell])), middle(r.busy.values[cell])/float64(d.files)
			switch {
			case cell[1] == localDisk:
			case d.size < maxPiece:
				text += fmt.Sprintf(" (%s µs/file)", whole(busy*1e6))
			default:
				text += fmt.Sprintf(" (%.2f s/GB)", busy*1e9/float64(d.size))
			}
			all.set(cell[0], cell[1], text)
		}
	}
	return all
}

// listFiles returns the files below a folder of root, relative to root.
func listFiles(t *testing.T, root, folder string) (names []string) {
	must(t, fs.WalkDir(os.DirFS(root), folder, func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			names = append(names, name)
		}
		return err
	}))
	return names
}

func layFiles(t *testing.T, p pattern, dir string, files map[string]span) {
	names := slices.Sorted(maps.Keys(files))
	perSecond(t, len(names), trainingReaders, func(i int) error { return p.write(filepath.Join(dir, names[i]), files[names[i]]) })
}

// madeUpTraining is the table of a run in which each job of a side took so long, and twice as much processor time.
func madeUpTraining(seconds float64, sides ...string) table {
	var run training
	for _, d := range datasets(false) {
		for _, job := range d.jobs {
			for _, side := range sides {
				run.seconds.add(d.title+job, side, seconds)
				run.busy.add(d.title+job, side, 2*seconds)
			}
		}
	}
	return run.table(datasets(false))
}

func TestTrainingTable(t *testing.T) {
	const want = `| seconds (processor time) | local disk | goosefs |
|---|--:|--:|
| 30,000 files of 100 KiB, listing | 30.00 | 30.00 (2,000 µs/file) |
| 30,000 files of 100 KiB, first read | 30.00 | 30.00 (2,000 µs/file) |
| 30,000 files of 100 KiB, from the cache's disk | 30.00 | 30.00 (2,000 µs/file) |
| 30,000 files of 100 KiB, warm | 30.00 | 30.00 (2,000 µs/file) |
| a file of 2 GiB, first read | 30.00 | 30.00 (27.94 s/GB) |
| a file of 2 GiB, from the cache's disk | 30.00 | 30.00 (27.94 s/GB) |
| 32 shards of 64 MiB, first read | 30.00 | 30.00 (27.94 s/GB) |
`
	if got := madeUpTraining(30, localDisk, "goosefs").String(); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
