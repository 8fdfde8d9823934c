package shell

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire/auth"
	"goosefs/roles/daemon/metrics"
	"goosefs/roles/doctor"
	"goosefs/test/rolestest"

	"github.com/urfave/cli/v2"
)

// realStage is the commands on a real cluster, which has a folder as its namespace /m.
type realStage struct {
	*stage
	t      *testing.T
	c      *rolestest.Cluster
	fs     *client.FS
	folder string
}

func newRealStage(t *testing.T, o rolestest.Options) *realStage {
	t.Parallel()
	folder := t.TempDir()
	o.Masters, o.Workers = 1, max(1, o.Workers)
	c := rolestest.Start(t, o)
	r := &realStage{stage: newStage(), t: t, c: c, fs: c.Client(), folder: folder}
	r.env.open = func(*cli.Context) (cluster, error) { return clientCluster{c.Client()}, nil }
	r.env.failingFor = time.Minute
	r.says(0, "ns create m "+folder)
	return r
}

// says runs a command line, and wants its exit code and parts of what it prints.
func (r *realStage) says(code int, line string, parts ...string) {
	r.t.Helper()
	stdout, stderr, got := r.run(strings.Fields(line)...)
	said := stdout + stderr
	if got != code || strings.Contains(said, "fs mv") {
		r.t.Fatalf("%s: exit %d, want %d:\n%s", line, got, code, said)
	}
	for _, part := range parts {
		if !strings.Contains(said, part) {
			r.t.Errorf("%s does not say %q:\n%s", line, part, said)
		}
	}
}

// write writes a file with ASYNC_THROUGH. meanwhile, if any, runs before the file is closed.
func (r *realStage) write(name, text string, meanwhile func() error) {
	r.t.Helper()
	w, err := r.fs.CreateFile(r.t.Context(), "/m/"+name, client.CreateOptions{Type: client.AsyncThrough})
	if err == nil {
		_, err = w.Write([]byte(text))
	}
	if err == nil && meanwhile != nil {
		err = meanwhile()
	}
	if err == nil {
		err = w.Close()
	}
	if err != nil {
		r.t.Fatal(err)
	}
}

// conflict has a second writer take a name in the store while goosefs writes it, and returns when that is parked.
func (r *realStage) conflict(name string) {
	r.t.Helper()
	r.write(name, "ours", func() error { return os.WriteFile(filepath.Join(r.folder, name), []byte("the other's"), 0o644) })
	r.says(1, "fs flush /m/"+name, "parked", "goosefs fs resolve /m/"+name)
}

// stored wants the store itself to have a text under a name; none is no file.
func (r *realStage) stored(name, want string) {
	r.t.Helper()
	got, err := os.ReadFile(filepath.Join(r.folder, name))
	if string(got) != want || err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.t.Errorf("the store has %.40q as %s, want %.40q: %v", got, name, want, err)
	}
}

func TestCommandsWaitUntilFilesAreStored(t *testing.T) {
	for _, line := range []string{"fs flush", "fs flush /m", "fs unmount /m", "ns delete m"} {
		t.Run(line, func(t *testing.T) {
			r := newRealStage(t, rolestest.Options{})
			large := strings.Repeat("0123456789", 200_000)
			r.write("large", large, nil)
			for i := range 5 {
				r.write(fmt.Sprint("f", i), fmt.Sprint("result ", i), nil)
			}
			r.says(0, line)
			r.stored("large", large)
			for i := range 5 {
				r.stored(fmt.Sprint("f", i), fmt.Sprint("result ", i))
			}
		})
	}
}

func TestConflictIsShownAndResolvedEitherWay(t *testing.T) {
	r := newRealStage(t, rolestest.Options{})
	r.conflict("a")
	r.conflict("b")
	r.says(0, "fsadmin report", "Pending Changes: 2", "Size: 8B", "Parked: 2", "Reason: ")
	r.says(0, "fsadmin report ufs", "put /m/a (4B): parked (conflict)")
	r.says(0, "fsadmin report ufs --json", `"pending":{"changes":2,"bytes":8,`)
	r.says(1, "fsadmin doctor writes", "goosefs fs resolve /m")
	r.says(0, "fs resolve", "put /m/a", "put /m/b", "--keep store")
	r.says(255, "fs unmount /m", "--discard")
	r.says(255, "ns delete m", "--discard")
	r.stored("a", "the other's")

	// The way to keep both versions that the commands advise.
	r.says(0, "fs cp /m/a /m/a.mine")
	r.says(0, "fs resolve --keep store /m/a", "Dropped 1")
	r.says(0, "fs cat /m/a", "the other's")
	r.stored("b", "the other's")
	r.says(0, "fs resolve --keep goosefs /m/b", "Released 1")
	r.says(0, "fs flush")
	r.stored("a", "the other's")
	r.stored("a.mine", "ours")
	r.stored("b", "ours")
	r.says(0, "fsadmin doctor writes")
}

func TestFlushNamesTheParkedChangeThatItWaitsFor(t *testing.T) {
	r := newRealStage(t, rolestest.Options{})
	r.conflict("part")
	r.write("_SUCCESS", "done", nil)
	r.says(1, "fs flush --timeout 1min /m/_SUCCESS", "parked", "/m/part")
	r.stored("_SUCCESS", "")
	r.says(0, "fs resolve --keep goosefs /m/part")
	r.says(0, "fs flush /m/_SUCCESS")
	r.stored("_SUCCESS", "done")
}

func TestMetricsOfPendingChanges(t *testing.T) {
	r := newRealStage(t, rolestest.Options{})
	r.conflict("a")
	page := httptest.NewRecorder()
	metrics.Handler(slog.New(slog.DiscardHandler), r.c.Masters[0].Metrics).ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
	for _, want := range []string{`changes{path="/"} 0`, `changes{path="/m"} 1`, `bytes{path="/m"} 4`, `held_changes{path="/m",reason="parked"} 1`} {
		if !strings.Contains(page.Body.String(), "goosefs_writeback_"+want+"\n") {
			t.Errorf("the master does not tell %s", want)
		}
	}
}

func TestDiscardNamesWhatIsLost(t *testing.T) {
	for _, line := range []string{"fs unmount --discard /m", "ns delete --discard m"} {
		t.Run(line, func(t *testing.T) {
			r := newRealStage(t, rolestest.Options{})
			r.conflict("a")
			r.says(255, "fs unmount --discard /m/a")
			r.says(0, line, "Discarded 1 change(s), 4B", "put /m/a")
			r.says(0, "fs flush")
			r.says(0, "ns create m "+r.folder)
			r.says(0, "fs cat /m/a", "the other's")
		})
	}
}

func TestFlushOfAMountThatIsNotWritten(t *testing.T) {
	r := newRealStage(t, rolestest.Options{})
	r.conflict("a")
	r.says(0, "fsadmin ufs --mode readOnly /")
	r.says(0, "fs resolve --keep goosefs /m/a")
	r.says(1, "fs flush", "--mode readWrite")
	r.says(1, "fsadmin doctor writes", "--mode readWrite")
	r.stored("a", "the other's")
	r.says(0, "fsadmin ufs --mode readWrite /")
	r.says(0, "fs flush")
	r.stored("a", "ours")
}

func TestDecommissionHandsOnPendingBytes(t *testing.T) {
	r := newRealStage(t, rolestest.Options{Workers: 2})
	ours := strings.Repeat("0123456789", 200_000)
	r.fs = r.c.ClientOn(0)
	r.write("a", ours, func() error { return os.WriteFile(filepath.Join(r.folder, "a"), []byte("the other's"), 0o644) })
	r.says(1, "fs flush", "parked")
	r.says(0, "fsadmin decommission "+rolestest.WorkerName(0), "can be stopped")
	r.c.StopWorker(0)
	r.says(0, "fs resolve --keep goosefs /m")
	r.says(0, "fs flush")
	r.stored("a", ours)
}

func TestUsersFlushButDoNotDecide(t *testing.T) {
	noGroups := auth.NewGroups(func(string) ([]string, error) { return nil, nil }, time.Minute)
	r := newRealStage(t, rolestest.Options{Permissions: true, Auth: auth.Options{Scheme: auth.SIMPLE, Groups: noGroups}})
	r.says(0, "fs chmod 755 /")
	r.conflict("a")
	r.env.open = func(*cli.Context) (cluster, error) { return clientCluster{r.c.ClientOf("alice")}, nil }
	r.says(1, "fs flush", "parked")
	r.says(0, "fsadmin report ufs", "Pending changes")
	r.says(1, "fsadmin doctor writes", "parked")
	r.says(255, "fs resolve --keep store /m")
	r.says(255, "fs unmount --discard /m")
	r.says(0, "fsadmin report", "Parked: 1")
}

// Doctor's own host reaches both workers, so only a process can find this.
func TestDoctorNamesPortThatIsClosedToAnotherHost(t *testing.T) {
	r := newRealStage(t, rolestest.Options{Workers: 2})
	workers, err := r.fs.Workers(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	from, to := workers[0], workers[1]
	r.says(0, "fsadmin doctor workers")
	r.c.Net.Cut(from.Host, to.Host)
	r.says(1, "fsadmin doctor workers", "The RPC port of the worker at "+doctor.AddressOf(to), "is closed to "+from.Host, "firewall of "+to.Host)
	r.c.Net.Heal(from.Host, to.Host)
	r.says(0, "fsadmin doctor workers")
}
