package mount

import (
	"bytes"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"goosefs/internal/client"
	"goosefs/roles/daemon/metrics"
	"goosefs/test/need"
	"goosefs/test/rolestest"
	"goosefs/test/wait"

	"golang.org/x/sync/errgroup"
)

// socketRequests is how many requests the first worker has had over its socket.
func socketRequests(t *testing.T, c *rolestest.Cluster) int {
	t.Helper()
	page := httptest.NewRecorder()
	metrics.Handler(slog.Default(), c.Workers[0].Metrics).ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
	found := regexp.MustCompile(`(?m)^goosefs_worker_short_circuit_requests_total (\d+)$`).FindStringSubmatch(page.Body.String())
	if found == nil {
		t.Fatalf("no such metric in %s", page.Body)
	}
	n, _ := strconv.Atoi(found[1])
	return n
}

func packedContent(i int) []byte {
	if i%100 == 0 {
		return randomBytes(uint64(i), 100<<10+i)
	}
	return fmt.Appendf(nil, "file %d", i)
}

// readPackedFiles reads the files of a new mount, eight at a time.
func readPackedFiles(t *testing.T, f *client.FS, files int) {
	t.Helper()
	dir, _ := show(t, f)
	if _, err := os.ReadDir(dir); err != nil {
		t.Fatal(err)
	}
	var readers errgroup.Group
	readers.SetLimit(8)
	for i := range files {
		readers.Go(func() error {
			if got, err := os.ReadFile(fmt.Sprint(dir, "/", i)); err != nil || !bytes.Equal(got, packedContent(i)) {
				return fmt.Errorf("file %d: %d bytes, %v", i, len(got), err)
			}
			return nil
		})
	}
	if err := readers.Wait(); err != nil {
		t.Fatal(err)
	}
}

func TestCachedSmallFilesCostNoCalls(t *testing.T) {
	need.Long(t, "uses much processor time")
	const files = 10000
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1, Quota: 256 << 20})
	for i := range files {
		write(t, c, fmt.Sprint(i), packedContent(i))
	}
	readPackedFiles(t, c.Client(), files)
	c.StopWorker(0)
	if err := os.Rename(filepath.Join(c.Root, "0"), filepath.Join(t.TempDir(), "0")); err != nil { // only the cache has it now
		t.Fatal(err)
	}
	c.StartWorker(0)
	c.WaitForWorkers(1)
	f := c.Client()
	readPackedFiles(t, f, files)
	f.Close() // it reports the last uses
	calls := socketRequests(t, c)
	t.Logf("%d calls for %d files", calls, files)
	if calls >= 100 {
		t.Errorf("%d calls for %d files", calls, files)
	}
	// A file is unpacked if the index grows twice while a reader asks for it.
	if names, _ := filepath.Glob(filepath.Join(c.Dir(), rolestest.WorkerName(0), "blocks", "*", "*")); len(names) > 50 {
		t.Errorf("the cache has %d files", len(names))
	}
}

func TestPackedFilesAreRepairedAndFreed(t *testing.T) {
	const files = 3
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	for i := range files {
		write(t, c, fmt.Sprint(i), packedContent(i))
	}
	f := c.Client()
	readPackedFiles(t, f, files)
	inCache := func(pattern string) []string {
		names, _ := filepath.Glob(filepath.Join(c.Dir(), rolestest.WorkerName(0), "blocks", "*", pattern))
		return names
	}
	path := inCache("0.pack.new")[0]
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	pack, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer pack.Close()
	if _, err := pack.WriteAt([]byte("damaged"), int64(bytes.Index(whole, packedContent(0)))+70000); err != nil {
		t.Fatal(err)
	}
	readPackedFiles(t, f, files)
	for i := range files {
		if err := f.Free(t.Context(), fmt.Sprint("/", i), false); err != nil {
			t.Fatal(err)
		}
	}
	wait.Until(t, "the cache is empty", func() bool { return len(inCache("*")) == 0 && c.Workers[0].Used() == 0 })
}
