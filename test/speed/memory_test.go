package speed

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// TestMemory is the part of `make bench` about the memory of a mount: many names are listed with their attributes, while files are open.
func TestMemory(t *testing.T) {
	s := said(t)
	if s.program == "" {
		t.Skip("make bench runs it")
	}
	names, opened := 1_000_000, 10_000
	if s.quick {
		names = 150_000
	}
	raiseFileLimit(t, opened+100)
	source := publicDir(t)
	must(t, os.MkdirAll(filepath.Join(source, "bench", "names"), 0o755))
	must(t, os.WriteFile(filepath.Join(source, "bench", "large"), []byte("x"), 0o644))
	for i := range names {
		f, err := os.Create(filepath.Join(source, "bench", "names", fmt.Sprintf("part-%08d", i)))
		must(t, err)
		if i < opened {
			_, err = f.WriteString("some bytes")
			must(t, err)
		}
		must(t, f.Close())
	}
	c := startCluster(t, s.program, source)
	c.worker(t, "worker", "host")
	dir, pid := c.mount(t, "host")
	var files []*os.File
	defer func() {
		for _, f := range files {
			f.Close()
		}
	}()
	for i := range opened {
		f, err := os.Open(filepath.Join(dir, "bench", "names", fmt.Sprintf("part-%08d", i)))
		must(t, err)
		files = append(files, f)
	}
	open := anonymous(t, pid)
	most := 0
	for range 2 { // the first time, the masters learn of them
		most = max(most, mostMemory(t, pid, func() {
			out := command(t, "sh", "-c", "LC_ALL=C ls -lU "+filepath.Join(dir, "bench", "names")+" | wc -l")
			if strings.TrimSpace(string(out)) != strconv.Itoa(names+1) {
				t.Errorf("%d names, and ls shows %s lines", names, out)
			}
		}))
	}
	t.Logf("%d MB when the files were open", open*1024/1e6)
	all := table{{"", "MB"}, {fmt.Sprintf("%s names listed, %s files open", whole(float64(names)), whole(float64(opened))), fmt.Sprint(most * 1024 / 1e6)}}
	s.report(t, "memory", captioned("one round", all))
}

// mostMemory is the most that a mount's processes take while something is done, in kB.
func mostMemory(t *testing.T, pid string, do func()) (most int) {
	var watching sync.WaitGroup
	done := make(chan struct{})
	watching.Go(func() {
		for {
			most = max(most, anonymous(t, pid))
			select {
			case <-done:
				return
			case <-time.After(20 * time.Millisecond):
			}
		}
	})
	do()
	close(done)
	watching.Wait()
	return most
}

// anonymous is the memory that no file backs, in kB, of a process and its children.
func anonymous(t *testing.T, pid string) (kB int) {
	for _, child := range withChildren(pid)[1:] {
		kB += anonymous(t, child)
	}
	status, err := os.ReadFile(filepath.Join("/proc", pid, "status"))
	if err != nil {
		t.Error(err)
	}
	for line := range strings.Lines(string(status)) {
		if f := strings.Fields(line); len(f) == 3 && (f[0] == "RssAnon:" || f[0] == "RssShmem:") {
			n, _ := strconv.Atoi(f[1])
			kB += n
		}
	}
	return kB
}

func raiseFileLimit(t *testing.T, files int) {
	var limit unix.Rlimit
	must(t, unix.Getrlimit(unix.RLIMIT_NOFILE, &limit))
	if limit.Cur = max(limit.Cur, uint64(files)); limit.Cur > limit.Max {
		t.Skipf("this test opens %d files, and may open %d", files, limit.Max)
	}
	must(t, unix.Setrlimit(unix.RLIMIT_NOFILE, &limit))
}
