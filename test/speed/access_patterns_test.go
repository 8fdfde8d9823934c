package speed

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"goosefs/test/need"
	"goosefs/test/program"
	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

const (
	kiB = 1 << 10
	miB = 1 << 20
)

// accessPattern is what a kind of program reads, and what that may cost. Readers divide the files among them, or all read the only one.
type accessPattern struct {
	name           string
	quick          bool // make test runs it
	readers, files int
	size, cache    int64
	read           func(f *patternFile)

	bytes, requests int64 // at most, from the bucket
	inFlight        int   // at least, of the requests for bytes behind gateOffset
}

func accessPatterns() []accessPattern {
	const roomy = 1024 * miB
	return []accessPattern{
		{"a whole file", true, 1, 1, 96 * miB, roomy, stream(miB, 0), 96 * miB, 60, 12},
		{"whole files", false, 8, 16, 24 * miB, roomy, stream(128*kiB, 0), 384 * miB, 16 * 24, 32},
		{"whole files that do not fit", false, 8, 8, 48 * miB, 128 * miB, stream(miB, 0), 384 * miB * 12 / 10, 500, 0},
		{"whole files that do not fit", false, 96, 96, 4 * miB, 128 * miB, stream(miB, 0), 384 * miB * 12 / 10, 96 * 9, 0},
		{"slow streams that do not fit", false, 8, 8, 32 * miB, 128 * miB, stream(miB, 4*time.Second), 256 * miB * 12 / 10, 350, 0},
		{"small files", true, 96, 480, 100 * kiB, roomy, stream(miB, 0), 480 * 100 * kiB, 480, 0},
		{"headers", false, 8, 64, 32 * miB, roomy, ranges(4*kiB, 0), 64 * 128 * kiB, 2 * 64, 0},
		{"footers", true, 1, 40, 3 * miB, roomy, ranges(64*kiB, 3*miB-64*kiB), 40 * 128 * kiB, 2 * 40, 0},
		{"columns", true, 8, 8, 32 * miB, roomy, ranges(1600*kiB, 4800*kiB, 20800*kiB), 3 * 16 * 1600 * kiB, 16 * 16, 0},
		{"one sample of each file", true, 96, 96, 16 * miB, roomy, ranges(64*kiB, 12*miB), 96 * 128 * kiB, 2 * 96, 96},
		{"buffered seeks", true, 1, 1, 1024 * miB, 256 * miB, bufferedSeeks, 60 * 512 * kiB, 3 * 60, 0},
		{"rows", false, 8, 1, 2048 * miB, 8 * roomy, sampled(6, 602112, false), 48 * 2 * miB, 48 * 10, 0},
		{"rows that do not fit", false, 1, 1, 2048 * miB, 512 * miB, sampled(48, 602112, false), 48 * 2 * miB, 48 * 10, 0},
		{"mapped samples", false, 96, 1, 2048 * miB, 8 * roomy, sampled(1, 2*kiB, true), 96 * 2 * miB, 96 * 3, 64},
		{"mapped samples that do not fit", true, 1, 1, 2048 * miB, 512 * miB, sampled(48, 2*kiB, true), 48 * 2 * miB, 48 * 3, 0},
		{"a mapped model", false, 1, 1, 256 * miB, roomy, shuffledTensors, 256 * miB, 160, 0},
		{"ranks that share a model", false, 8, 1, 256 * miB, roomy, shareOfEachTensor, 256 * miB, 160, 0},
	}
}

// stream reads in order. A slow one pauses for longer than the cache takes a block to be in use.
func stream(piece int64, pause time.Duration) func(*patternFile) {
	return func(f *patternFile) {
		for at := int64(0); at < f.size; at += piece {
			if f.read(at, min(piece, f.size-at), false); at == 4*miB && f.reader%2 == 0 {
				time.Sleep(pause)
			}
		}
	}
}

func ranges(n int64, offsets ...int64) func(*patternFile) {
	return func(f *patternFile) {
		for _, off := range offsets {
			f.read(off, n, false)
		}
	}
}

func sampled(count int, n int64, mapped bool) func(*patternFile) {
	return func(f *patternFile) {
		for range count {
			f.read(f.random.Int64N(f.size/n)*n, n, mapped)
		}
	}
}

// bufferedSeeks is Python's seek and read, which fills a buffer of st_blksize.
func bufferedSeeks(f *patternFile) {
	var stat unix.Stat_t
	f.err = unix.Fstat(int(f.file.Fd()), &stat)
	for range 60 {
		f.read(f.random.Int64N(f.size-miB), int64(stat.Blksize), false)
	}
}

const tensor = 4 * miB

func shuffledTensors(f *patternFile) {
	for _, i := range f.random.Perm(int(f.size / tensor)) {
		f.read(int64(i)*tensor, tensor, true)
	}
}

func shareOfEachTensor(f *patternFile) {
	share := tensor / int64(f.readers)
	for at := int64(f.reader) * share; at < f.size; at += tensor {
		f.read(at, share, true)
	}
}

// patternFile is an open file whose bytes are compared.
type patternFile struct {
	span
	pattern         pattern
	reader, readers int
	random          *rand.Rand
	file            *os.File
	mapping, buffer []byte
	err             error
}

// open opens and maps the file for as long as read runs.
func (f *patternFile) open(path string, read func(*patternFile)) error {
	return f.openAs(path, true, read)
}

func (f *patternFile) openAs(path string, mapped bool, read func(*patternFile)) (err error) {
	if f.file, err = os.Open(path); err != nil {
		return err
	}
	defer f.file.Close()
	if !mapped {
		read(f)
		return f.err
	}
	if f.mapping, err = unix.Mmap(int(f.file.Fd()), 0, int(f.size), unix.PROT_READ, unix.MAP_SHARED); err != nil {
		return err
	}
	read(f)
	return errors.Join(f.err, unix.Munmap(f.mapping))
}

func (f *patternFile) read(off, n int64, mapped bool) {
	if int64(len(f.buffer)) < n {
		f.buffer = make([]byte, n)
	}
	got := f.buffer[:n]
	switch {
	case f.err != nil:
	case mapped:
		f.err = copyMapped(got, f.mapping[off:off+n])
	default:
		_, f.err = f.file.ReadAt(got, off)
	}
	for at := int64(0); at < n && f.err == nil; at += maxPiece {
		if !bytes.HasPrefix(f.pattern.piece(f.span, off+at), got[at:min(n, at+maxPiece)]) {
			f.err = fmt.Errorf("%s has wrong bytes from %d on", f.file.Name(), off+at)
		}
	}
}

// copyMapped has the kernel touch a mapping. A page fault of Go code would hold up the garbage collector, and with it the bucket.
func copyMapped(to, from []byte) error {
	fd, err := unix.MemfdCreate("copy", unix.MFD_CLOEXEC)
	if err != nil {
		return err
	}
	scratch := os.NewFile(uintptr(fd), "copy")
	defer scratch.Close()
	if _, err = scratch.Write(from); err == nil {
		_, err = scratch.ReadAt(to, 0)
	}
	return err
}

// The table of access patterns is judged by what the bucket counts, through a real mount with default settings. A remote mount reads as on
// a host without a worker.
func TestAccessPatterns(t *testing.T) { runPatterns(t, true) }

func TestMoreAccessPatterns(t *testing.T) {
	need.Long(t, "reads some gigabytes")
	runPatterns(t, false)
}

func runPatterns(t *testing.T, quick bool) {
	need.Mount(t)
	for _, p := range accessPatterns() {
		for _, side := range []string{"local", "remote"} {
			if p.quick == quick {
				t.Run(fmt.Sprintf("%s, %d readers, %s", p.name, p.readers, side), func(t *testing.T) { p.run(t, side == "local") })
			}
		}
	}
}

func (p accessPattern) run(t *testing.T, local bool) {
	files := map[string]span{"hot/file": {1, 2 * miB}}
	for i := range p.files {
		files[fmt.Sprint("data/", i)] = span{int64(i) * 4099, p.size}
	}
	b := startDistantBucket(t, newPattern(), files)
	exportBucket(t, b.url)
	dir, cache := mountPoint(t)
	serve(t, mountedAt(dir), program.Path(t, ""), "mount", "--foreground", "--cache", cache, "--size", fmt.Sprint(p.cache),
		fmt.Sprint("-Dgoosefs.user.short.circuit.enabled=", local), "-Dgoosefs.fuse.umount.timeout=1s", // the namespace of another test may keep the mount
		"s3://"+datasetBucket+"/", dir)
	listFiles(t, dir, "data")
	open := func(name string, reader int, read func(*patternFile)) error {
		f := &patternFile{span: files[name], pattern: b.pattern, reader: reader, readers: p.readers, random: rand.New(rand.NewPCG(1, uint64(reader)))}
		return f.open(dir+"/"+name, read)
	}
	readHot := func(f *patternFile) {
		f.err = unix.Fadvise(int(f.file.Fd()), 0, 0, unix.FADV_DONTNEED)
		f.read(0, f.size, false)
	}
	if p.inFlight > 0 {
		must(t, open("hot/file", 0, readHot))
		b.gate.Lock()
	}
	b.gets.Store(0)
	hot := b.asked.Swap(0)
	var readers sync.WaitGroup
	for reader := range p.readers {
		readers.Go(func() {
			for i := reader % p.files; i < p.files; i += p.readers {
				if err := open(fmt.Sprint("data/", i), reader, p.read); err != nil {
					t.Error(err)
				}
			}
		})
	}
	if p.inFlight > 0 {
		if !wait.For(wait.Limit, func() bool { return b.gated.Load() >= int64(p.inFlight) }) {
			t.Errorf("%d requests are in flight, want %d", b.gated.Load(), p.inFlight)
		}
		if err := open("hot/file", 0, readHot); err != nil { // if it waited for the misses, they would fail
			t.Error(err)
		}
		b.gate.Unlock()
	}
	readers.Wait()
	var status struct {
		Cache struct{ ReadFromSourceBytes int64 }
	}
	if !wait.For(wait.Limit, func() bool {
		time.Sleep(200 * time.Millisecond)                                                  // the worker reports once a second
		out, failing := exec.Command(program.Path(t, ""), "status", "--json", dir).Output() // after a long wait at the gate, until that report
		must(t, json.Unmarshal(out, &status))
		return failing == nil && math.Abs(float64(status.Cache.ReadFromSourceBytes-hot)/float64(b.asked.Load())-1) <= 0.02
	}) {
		t.Errorf("status reports %d bytes from the source, which has sent %d", status.Cache.ReadFromSourceBytes-hot, b.asked.Load())
	}
	command(t, program.Path(t, ""), "umount", dir)
	t.Logf("%.1f MiB of %d in %d requests of %d", float64(b.asked.Load())/miB, p.bytes/miB, b.gets.Load(), p.requests)
	if b.asked.Load() > p.bytes || b.gets.Load() > p.requests {
		t.Error("too much was fetched")
	}
}
