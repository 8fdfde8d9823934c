package speed

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

const (
	storedWriters = 8
	storedWithin  = 5 * time.Minute
)

// storedJob is a row of [TestStored]. It leaves files of one size below out/, 100 to a directory.
type storedJob struct {
	name    string
	files   int
	size    int64
	synced  bool
	renamed bool // each file is written under another name
	moved   bool // nothing is written: the bucket has the files below in/
}

func storedJobs(quick bool) []storedJob {
	jobs := []storedJob{
		{name: "checkpoint", files: 1, size: 2 << 30, synced: true, renamed: true},
		{name: "photos", files: 300, size: 3 << 20},
		{name: "move", files: 5000, size: 1 << 10, moved: true},
		{name: "ranks", files: 8, size: 256 << 20, synced: true},
		{name: "outputs", files: 8000, size: 30 << 10},
		{name: "images", files: 3000, size: 300 << 10},
	}
	for i, j := range jobs {
		if quick && j.synced {
			jobs[i].size /= 16
		} else if quick {
			jobs[i].files /= 25
		}
	}
	return jobs
}

func (j storedJob) title() string {
	size, unit := j.size>>10, 0
	for ; size%1024 == 0; size >>= 10 {
		unit++
	}
	return fmt.Sprintf("%s: %s × %d %ciB", j.name, whole(float64(j.files)), size, "KMG"[unit])
}

func (j storedJob) below(dir string) map[string]span {
	files := make(map[string]span)
	for i := range j.files {
		files[fmt.Sprintf("%s/c%05d/%07d.bin", dir, i/100, i)] = span{int64(i) * 4099 % period, j.size}
	}
	return files
}

// run does the job in a folder.
func (j storedJob) run(t *testing.T, p pattern, dir string) {
	if j.moved {
		must(t, unix.Rename(dir+"/in", dir+"/out"))
		return
	}
	files := j.below(dir + "/out")
	names := slices.Sorted(maps.Keys(files))
	perSecond(t, storedWriters, storedWriters, func(writer int) error {
		for _, name := range names[writer*len(names)/storedWriters : (writer+1)*len(names)/storedWriters] {
			if err := j.write(p, name, files[name]); err != nil {
				return err
			}
		}
		return nil
	})
}

func (j storedJob) write(p pattern, name string, s span) error {
	finish := (*os.File).Close
	if j.synced {
		finish = func(f *os.File) error { return errors.Join(f.Sync(), f.Close()) }
	}
	if !j.renamed {
		return p.writeAnd(name, s, finish)
	}
	return cmp.Or(p.writeAnd(name+".tmp", s, finish), unix.Rename(name+".tmp", name))
}

// storer is a column of [TestStored]. Only what prepare returns is measured.
type storer struct {
	name    string
	prepare func(t *testing.T, b *outputBucket, j storedJob) (run func())
}

func (s settings) storers() []storer {
	const bucket = "s3://" + datasetBucket + "/"
	all := []storer{{"goosefs", func(t *testing.T, b *outputBucket, j storedJob) func() {
		dir, cache := mountPoint(t)
		pid := serve(t, mountedAt(dir), s.program, "mount", "--foreground", "--cache", cache, "--size", "16G", "-o", "rw", bucket, dir)
		served{dir, []string{pid}}.settle(t)
		return func() { j.run(t, b.pattern, dir) }
	}}}
	all = append(all, storer{"s5cmd", func(t *testing.T, b *outputBucket, j storedJob) func() {
		s5cmd, args := installed(t, s5cmdProgram), []string{"mv", bucket + "in/*"}
		if !j.moved {
			dir := publicDir(t)
			j.run(t, b.pattern, dir)
			args = []string{"cp", "--concurrency", "64", "--part-size", "16", filepath.Join(dir, "out") + "/"}
		}
		return func() {
			command(t, s5cmd, slices.Concat([]string{"--endpoint-url", b.url}, args, []string{bucket + "out/"})...)
		}
	}})
	return slices.DeleteFunc(all, func(d storer) bool { return s.only != "" && d.name != s.only })
}

// TestStored is the part of `make bench` about the time until a distant bucket has what a job writes. Each run has a new bucket and mount.
func TestStored(t *testing.T) {
	s := said(t)
	if s.program == "" {
		t.Skip("make bench runs it")
	}
	rounds, sides := cmp.Or(s.rounds, 3), s.storers()
	if s.quick {
		rounds = cmp.Or(s.rounds, 1)
	}
	if len(sides) == 0 {
		t.Fatalf("there is no side %q", s.only)
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(runtime.NumCPU() + storedWriters)) // see TestTraining
	run := &storing{pattern: newPattern(), sync: !s.quick}
	for round := range rounds {
		for _, j := range storedJobs(s.quick) {
			for _, side := range sides {
				if !t.Run(fmt.Sprintf("round %d, %s, %s", round+1, j.name, side.name), func(t *testing.T) { run.measure(t, side, j) }) {
					return
				}
			}
		}
	}
	s.report(t, "stored", captioned(mediansOf(rounds), run.table()))
}

// storing is a run of [TestStored].
type storing struct {
	pattern         pattern
	sync            bool // the disks, before each job
	seconds, flying samples
}

func (r *storing) measure(t *testing.T, side storer, j storedJob) {
	var before map[string]span
	if j.moved {
		before = j.below("in")
	}
	b, want := startOutputBucket(t, r.pattern, before, time.Sleep), j.below("out")
	exportBucket(t, b.url)
	run := side.prepare(t, b, j)
	if r.sync {
		unix.Sync()
	}
	began := time.Now()
	run()
	returned := time.Since(began)
	for err := b.compare(want); err != nil; err = b.compare(want) {
		if time.Sleep(50 * time.Millisecond); time.Since(began) > storedWithin {
			t.Fatal(err)
		}
	}
	stored := time.Since(began)
	t.Logf("returned after %.2f s, stored after %.2f s", returned.Seconds(), stored.Seconds())
	r.seconds.add(j.title(), side.name, stored.Seconds())
	r.flying.add(j.title(), side.name, float64(b.fly(0)))
}

func (r *storing) table() table {
	all := table{{"seconds until stored (most requests in flight)"}}
	for _, cell := range r.seconds.cells {
		all.set(cell[0], cell[1], fmt.Sprintf("%.1f (%.0f)", middle(r.seconds.values[cell]), middle(r.flying.values[cell])))
	}
	return all
}
