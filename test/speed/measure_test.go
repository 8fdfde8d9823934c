package speed

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"goosefs/roles/bench"
)

// settings are what the command line says.
type settings struct {
	program string // the goosefs to measure; "": nothing is
	docs    string
	earlier string // a goosefs to compare with, in [TestFullDisk]
	quick   bool
	only    string // the mount to measure; "": all
	rounds  int    // of [TestTraining], [TestChores], [TestStored] and [TestListing]; 0: their default
	objects int    // in the bucket of [TestBucket]
}

// said reads the flags, which only a run of the suite has.
func said(t *testing.T) (s settings) {
	t.Helper()
	flags := flag.NewFlagSet("speed", flag.ContinueOnError)
	flags.StringVar(&s.program, "program", "", "")
	flags.StringVar(&s.earlier, "earlier", "", "")
	flags.StringVar(&s.docs, "docs", "", "")
	flags.StringVar(&s.only, "mount", "", "")
	flags.BoolVar(&s.quick, "quick", false, "")
	flags.IntVar(&s.rounds, "rounds", 0, "")
	flags.IntVar(&s.objects, "objects", 0, "")
	if err := flags.Parse(flag.Args()); err != nil {
		t.Fatal(err)
	}
	return s
}

// warmMemory has the kernel use as much memory as a first read through a mount fills with pages, and let it go: on a
// virtual machine whose host takes free memory back, the first to touch it again would be measured instead.
func warmMemory(t *testing.T, dir string, bytes int64) {
	name := filepath.Join(dir, "memory")
	f, err := os.Create(name)
	must(t, err)
	defer os.Remove(name)
	defer f.Close()
	zeros := make([]byte, 1<<20)
	for range 2 * bytes >> 20 { // pages of the cache's file and of the mount's
		_, err := f.Write(zeros)
		must(t, err)
	}
}

// cacheAll reads all small files through a mount once: what is compared is how cached ones are read.
func cacheAll(t *testing.T, dir string) {
	all, err := filepath.Glob(filepath.Join(dir, "bench", "small", "*", "*"))
	must(t, err)
	readFiles(t, "", all, 8)
}

// compare runs `goosefs bench files` on two folders by turns. Both show the files that --lay has made in "bench".
func (s settings) compare(t *testing.T, a, b string, args ...string) *bench.FilesReport {
	var report bench.FilesReport
	must(t, json.Unmarshal(command(t, s.program, append([]string{"bench", "files", a, "--compare", b, "--data", "bench", "--json"}, args...)...), &report))
	return &report
}

// dropCaches is the flag that makes cold runs drop all of the kernel's caches. A small share leaves other work on the host alone.
func (s settings) dropCaches() string {
	return fmt.Sprint("--drop-caches=", os.Geteuid() == 0 && !s.quick)
}

// smallFiles are names of small files, spread over all, below the folder that is served.
func smallFiles(t *testing.T, root string, count int) (names []string) {
	all, err := filepath.Glob(filepath.Join(root, "small", "*", "*"))
	must(t, err)
	for i := range count {
		name, err := filepath.Rel(filepath.Dir(root), all[i*len(all)/count])
		must(t, err)
		names = append(names, filepath.ToSlash(name))
	}
	return names
}

func readAll(name string) (int64, error) {
	f, err := os.Open(name)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	return readToEnd(f)
}

func readToEnd(f *os.File) (int64, error) {
	return io.CopyBuffer(struct{ io.Writer }{io.Discard}, struct{ io.Reader }{f}, make([]byte, 1<<20))
}

// readFiles reads the named files of a folder, so many at once, and returns files a second.
func readFiles(t *testing.T, dir string, names []string, readers int) float64 {
	return perSecond(t, len(names), readers, func(i int) error {
		_, err := readAll(filepath.Join(dir, names[i]))
		return err
	})
}

// rate reads a file, and returns MB a second.
func rate(t *testing.T, name string) float64 {
	began := time.Now()
	n, err := readAll(name)
	must(t, err)
	return float64(n) / time.Since(began).Seconds() / 1e6
}
