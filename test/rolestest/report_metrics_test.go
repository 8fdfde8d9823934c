package rolestest

import (
	"bytes"
	"context"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/roles/shell"
	"goosefs/test/wait"

	"github.com/urfave/cli/v2"
)

const mib = 1 << 20

// ledger is a cluster whose numbers are compared with what happened.
type ledger struct {
	*Cluster
	t      *testing.T
	client *client.FS // reads by streams
}

// fsadmin runs a command of administrators.
func (c *ledger) fsadmin(args ...string) string {
	c.t.Helper()
	var out bytes.Buffer
	app := &cli.App{Name: "goosefs", Writer: &out, ErrWriter: &out, ExitErrHandler: func(*cli.Context, error) {}, Commands: shell.Commands(shell.Deps{
		Open: func(*cli.Context) (*client.FS, error) {
			return client.New(client.Config{Masters: c.Addresses(), Network: c.Net.Host("client"), Login: c.Login("")})
		},
	})}
	if err := app.RunContext(c.t.Context(), append([]string{"goosefs", "fsadmin"}, args...)); err != nil {
		c.t.Fatalf("%v: %v, %s", args, err, &out)
	}
	return out.String()
}

var metricLine = regexp.MustCompile(`^([A-Z]\w+\.\w+)  \(Type: (COUNTER|GAUGE), Value: (.*)\)$`)

// report is what `fsadmin report metrics` prints, by name.
func (c *ledger) report() map[string]string {
	c.t.Helper()
	values := make(map[string]string)
	for line := range strings.Lines(c.fsadmin("report", "metrics")) {
		parts := metricLine.FindStringSubmatch(strings.TrimSuffix(line, "\n"))
		if parts == nil {
			c.t.Fatalf("no metric: %q", line)
		}
		values[parts[1]] = parts[3]
	}
	return values
}

// expect waits until the report has these values: workers report a moment later.
func (c *ledger) expect(when string, want map[string]string) {
	c.t.Helper()
	var got map[string]string
	for end := time.Now().Add(Patience); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		got = c.report()
		right := true
		for name, value := range want {
			right = right && got[name] == value
		}
		if right {
			return
		}
	}
	for name, value := range want {
		if got[name] != value {
			c.t.Errorf("%s: %s is %q, want %q", when, name, got[name], value)
		}
	}
}

func (c *ledger) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *ledger) read(name string, size int) {
	c.t.Helper()
	f, err := c.client.Open(c.t.Context(), name)
	c.must(err)
	defer f.Close()
	data := make([]byte, size)
	if n, err := f.ReadAt(c.t.Context(), data, 0); n != size || err != nil && err != io.EOF {
		c.t.Fatalf("%s: %d bytes, %v", name, n, err)
	}
}

// Each number that `fsadmin report metrics` prints is what happened.
func TestReportMetrics(t *testing.T) {
	c := &ledger{Cluster: Start(t, Options{Masters: 1, Workers: 2, Quota: 24 * mib, High: 0.9, Low: 0.5}), t: t}
	var err error
	c.client, err = client.New(client.Config{Masters: c.Addresses(), Network: c.Net.Host("client"), Login: c.Login(""), NoShortCircuit: true, ReadAhead: -1})
	c.must(err)
	defer c.client.Close()
	ctx := t.Context()
	c.must(os.WriteFile(filepath.Join(c.Root, "f"), make([]byte, 6*mib), 0o644))

	c.expect("new", map[string]string{
		"Cluster.Workers": "2", "Cluster.LostWorkers": "0", "Cluster.CapacityTotal": "50,331,648", "Cluster.CapacityUsed": "0", "Cluster.CapacityFree": "50,331,648",
		"Cluster.BlocksCached": "0", "Cluster.BytesReadUfsAll": "0B", "Cluster.BytesReadRemote": "0B", "Cluster.BytesReadLocal": "0B", "Master.MountOps": "0",
	})
	c.read("/f", 6*mib)
	cold := map[string]string{"Cluster.BlocksCached": "1", "Cluster.BytesReadUfsAll": "6.00MB", "Cluster.BytesReadUfsThroughput": "6.00MB/MIN", "Cluster.BytesReadRemote": "0B"}
	c.expect("read first", cold)
	wait.Until(t, "the cache has stored the last piece", func() bool { // or a read gets that from its fetch, which is no hit
		info, err := c.client.Stat(ctx, "/f", client.StatOptions{})
		return err == nil && info.Percent == 100
	})
	c.read("/f", 6*mib)
	c.read("/f", 2*mib)
	warm := maps.Clone(cold)
	warm["Cluster.BytesReadRemote"], warm["Cluster.BytesReadRemoteThroughput"] = "8.00MB", "8.00MB/MIN"
	c.expect("read again", warm)

	local := c.Client()
	local.CountLocalRead(7 * mib)
	over, end := context.WithCancel(ctx)
	end()
	local.ReportLocalReads(over)
	c.expect("read locally", map[string]string{"Cluster.BytesReadLocal": "7.00MB", "Cluster.BytesReadLocalThroughput": "7.00MB/MIN"})

	c.operations(ctx)
	c.evictions()
	c.fsadmin("metrics", "clear")
	c.expect("cleared", map[string]string{
		"Cluster.BytesReadUfsAll": "0B", "Cluster.BytesReadRemote": "0B", "Cluster.BytesReadLocal": "0B", "Cluster.BlocksEvicted": "0", "Master.CreateDirectoryOps": "0",
	})
	c.damage()
	c.StopWorker(1)
	c.expect("a worker is gone", map[string]string{"Cluster.Workers": "1", "Cluster.LostWorkers": "1", "Cluster.CapacityTotal": "25,165,824"})
}

// operations does what a master counts.
func (c *ledger) operations(ctx context.Context) {
	c.t.Helper()
	f := c.client
	files := c.report()["Master.FileInfosGot"]
	c.must(f.Mkdir(ctx, "/d", client.MkdirOptions{}))
	if err := f.Mkdir(ctx, "/d", client.MkdirOptions{}); err == nil {
		c.t.Error("a directory was created twice")
	}
	w, err := f.CreateFile(ctx, "/d/new", client.CreateOptions{})
	c.must(err)
	c.must(w.Close())
	c.must(f.Rename(ctx, "/d/new", "/d/old"))
	c.must(f.Mount(ctx, "/m", "file://"+c.t.TempDir(), client.MountOptions{}))
	c.must(f.Unmount(ctx, "/m"))
	c.must(f.Free(ctx, "/f", false))
	c.must(f.Remove(ctx, "/d/old", client.RemoveOptions{}))
	_, err = f.Stat(ctx, "/d", client.StatOptions{})
	c.must(err)
	c.expect("after some operations", map[string]string{
		"Master.CreateDirectoryOps": "2", "Master.DirectoriesCreated": "1", "Master.CreateFileOps": "1", "Master.CompleteFileOps": "1", "Master.RenamePathOps": "1",
		"Master.MountOps": "1", "Master.UnmountOps": "1", "Master.FilesFreed": "1", "Master.DeletePathOps": "1",
		"Master.FilesCompleted": "1", "Master.TotalPaths": "3", // /, /d and /f
		"Cluster.BlocksCached": "0", "Cluster.CapacityUsed": "0",
	})
	if c.report()["Master.FileInfosGot"] == files {
		c.t.Errorf("still %s file infos", files)
	}
}

// evictions reads more than the cache takes: each file is a block, so what is not cached any more was evicted.
func (c *ledger) evictions() {
	c.t.Helper()
	const files = 12
	for i := range files {
		name := string(rune('a'+i)) + ".big"
		c.must(os.WriteFile(filepath.Join(c.Root, name), make([]byte, 6*mib), 0o644))
		c.read("/"+name, 6*mib)
	}
	for end := time.Now().Add(Patience); ; time.Sleep(10 * time.Millisecond) {
		r := c.report()
		if cached, evicted := number(r["Cluster.BlocksCached"]), number(r["Cluster.BlocksEvicted"]); evicted > 0 && cached+evicted == files {
			return
		} else if time.Now().After(end) {
			c.t.Fatalf("%d blocks were read, %d are cached, %d evicted", files, cached, evicted)
		}
	}
}

func number(text string) (n int) {
	for _, digit := range text {
		n = n*10 + int(digit-'0')
	}
	return n
}

// damage changes a byte of a cached file: the chunk that it is in is dropped, and fetched again.
func (c *ledger) damage() {
	c.t.Helper()
	c.must(os.WriteFile(filepath.Join(c.Root, "damaged"), make([]byte, mib), 0o644))
	c.StopWorker(1)
	c.WaitForWorkers(1)
	c.read("/damaged", mib)
	c.StopWorker(0) // when it starts again it trusts no chunk
	changed := 0
	c.must(filepath.WalkDir(filepath.Join(c.Dir(), WorkerName(0)), func(path string, d os.DirEntry, err error) error {
		info, infoErr := os.Stat(path)
		if err != nil || infoErr != nil || d.IsDir() || info.Size() != mib {
			return err
		}
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		defer f.Close()
		changed++
		_, err = f.WriteAt([]byte{1}, 100)
		os.Chtimes(path, info.ModTime(), info.ModTime())
		return err
	}))
	if changed != 1 {
		c.t.Fatalf("changed %d files", changed)
	}
	c.StartWorker(0) // alone: until the master knows its blocks, another worker could serve the read
	c.WaitForWorkers(1)
	c.read("/damaged", mib)
	c.expect("damaged", map[string]string{"Cluster.ChunksDamaged": "1"})
	c.StartWorker(1)
	c.WaitForWorkers(2)
}
