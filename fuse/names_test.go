package fuse

import (
	"context"
	"fmt"
	"io"
	"iter"
	"os"
	"os/exec"
	"path"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/client"

	"golang.org/x/sys/unix"
)

// wideTree has one directory of so many files, and takes no memory for them.
type wideTree struct{ files int }

func (t wideTree) file(i int) client.Info {
	name := fmt.Sprintf("file-%08d", i)
	return client.Info{
		Path: "/d/" + name, Name: name, ID: int64(i+1) << 24, Length: 100 + int64(i%1000), BlockSize: 64 << 20,
		Mode: 0o644, Modified: somewhen, Completed: true, Percent: 100,
	}
}

func (t wideTree) Stat(_ context.Context, at string, _ client.StatOptions) (client.Info, error) {
	if i, err := strconv.Atoi(strings.TrimPrefix(path.Base(at), "file-")); err == nil && i < t.files {
		return t.file(i), nil
	}
	if at != "/" && at != "/d" {
		return client.Info{}, syscall.ENOENT
	}
	return client.Info{Path: at, Name: path.Base(at), ID: int64(len(at)) + 1, Dir: true, Mode: 0o755, Modified: somewhen}, nil
}

func (t wideTree) List(_ context.Context, at string, _ client.StatOptions) iter.Seq2[client.Info, error] {
	return func(yield func(client.Info, error) bool) {
		for i := 0; i < t.files && yield(t.file(i), nil); i++ {
		}
	}
}

func (wideTree) OpenInfo(info client.Info) File                   { return xFile(info.Length) }
func (wideTree) Workers(context.Context) ([]client.Worker, error) { return nil, nil }

func (t wideTree) Find(ctx context.Context, number int64) (client.Info, error) {
	switch number {
	case 2:
		return t.Stat(ctx, "/", client.StatOptions{})
	case 3:
		return t.Stat(ctx, "/d", client.StatOptions{})
	}
	return t.file(int(number>>24) - 1), nil
}

func (wideTree) NewSession(id uint64, o client.Observer) Session {
	return newMemSession(id, o, func(ctx context.Context, changed func([]string, bool)) error {
		changed(nil, false)
		<-ctx.Done()
		return nil
	})
}

// xFile is a file of so many times the letter x.
type xFile int64

func (f xFile) ReadAt(_ context.Context, p []byte, off int64) (int, error) {
	n := max(0, min(len(p), int(int64(f)-off)))
	for i := range p[:n] {
		p[i] = 'x'
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

func (xFile) Close() error { return nil }

// ownMemory is what this process takes, without the pages of its program: its heap and what it shares with others.
func ownMemory(t testing.TB) (heap, shared int64) {
	t.Helper()
	text, err := os.ReadFile("/proc/self/status")
	if err != nil {
		t.Fatal(err)
	}
	of := make(map[string]int64)
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) == 3 {
			n, _ := strconv.ParseInt(f[1], 10, 64)
			of[f[0]] = n << 10
		}
	}
	return of["RssAnon:"], of["RssShmem:"]
}

// BenchmarkManyNames does what ls -l does to a large directory, of which 10,000 files are open.
func BenchmarkManyNames(b *testing.B) {
	for _, files := range []int{100_000, 1_000_000} {
		b.Run(fmt.Sprint(files), func(b *testing.B) {
			dir, m := mounted(b, wideTree{files}, Options{})
			for i := range 10_000 {
				fd, err := unix.Open(fmt.Sprintf("%s/d/file-%08d", dir, i), unix.O_RDONLY|unix.O_CLOEXEC, 0)
				if err != nil {
					b.Fatal(err)
				}
				defer unix.Close(fd)
			}
			runtime.GC()
			debug.FreeOSMemory()
			var most, mostShared int64
			go func() {
				for m.serving.Err() == nil {
					heap, shared := ownMemory(b)
					most, mostShared = max(most, heap+shared), max(mostShared, shared)
					time.Sleep(10 * time.Millisecond)
				}
			}()
			for b.Loop() {
				out, err := exec.Command("sh", "-c", "LC_ALL=C ls -l "+dir+"/d | wc -l").Output()
				if string(out) != fmt.Sprintln(files+1) {
					b.Fatalf("%s lines, %v", out, err)
				}
			}
			b.ReportMetric(float64(most)/1e6, "MB")
			b.ReportMetric(float64(mostShared)/1e6, "MB-shared")
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/float64(files), "ns/name")
		})
	}
}
