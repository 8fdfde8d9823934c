package local

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/host"
	"goosefs/internal/proc"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/roles/daemon"
	"goosefs/test/marker"
	"goosefs/test/program"
)

// loadLocal is the configuration that a role of a local cluster has.
func loadLocal(t *testing.T, role conf.Role, properties []string) *conf.Conf {
	t.Helper()
	c, _, err := conf.Load(conf.Input{Args: properties, Role: role, Env: func(string) string { return "" }, EtcDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// The addresses are those that every example of GooseFS's clients has.
func TestLocalIsWhereClientsLookForIt(t *testing.T) {
	dir := t.TempDir()
	l, err := NewPlan(dir, []string{"/srv/data"}, 2, nil)
	if err != nil {
		t.Fatal(err)
	}
	m := loadLocal(t, conf.RoleMaster, l.Master)
	if a := m.MasterAddresses(); len(a) != 1 || a[0] != "127.0.0.1:9200" || m.String("goosefs.master.mount.table.root.ufs") != "/srv/data" {
		t.Errorf("the master is %v, / is %s", a, m.String("goosefs.master.mount.table.root.ufs"))
	}
	for i, properties := range l.workers {
		w := loadLocal(t, conf.RoleWorker, properties)
		address := wire.HostPort(w.String("goosefs.worker.hostname"), w.Int("goosefs.worker.rpc.port"))
		if want := fmt.Sprintf("127.0.0.%d:9203", i+1); address != want {
			t.Errorf("worker %d is %s, not %s", i, address, want)
		}
		tiers, err := w.Tiers()
		if err != nil || len(tiers) != 1 || tiers[0].Dirs[0].Path != filepath.Join(dir, fmt.Sprintf("worker-%d", i), "cache") {
			t.Errorf("worker %d has the tiers %v, %v", i, tiers, err)
		}
	}
}

func TestLocalRefuses(t *testing.T) {
	for name, c := range map[string]struct {
		dir     string
		folders []string
		workers int
		want    string
	}{
		"two roots":     {"d", []string{"a", "b"}, 1, `unexpected "b"; one source is the root`},
		"no worker":     {"d", nil, 0, "--workers 0: write a number from 1 to 16"},
		"many workers":  {"d", nil, 17, "--workers 17: write a number from 1 to 16"},
		"a comma":       {"/a,b", nil, 1, `--dir "/a,b": this path must not contain a comma, a line end or ${; choose another folder`},
		"a reference":   {"d", []string{"/${x}"}, 1, `FOLDER "/${x}": this path must not contain a comma, a line end or ${; choose another folder`},
		"a line's end":  {"/a\nb", nil, 1, `--dir "/a\nb": this path must not contain a comma, a line end or ${; choose another folder`},
		"no worker yet": {"d", nil, -1, "--workers -1: write a number from 1 to 16"},
	} {
		if _, err := NewPlan(c.dir, c.folders, c.workers, nil); err == nil || err.Error() != c.want {
			t.Errorf("%s: %v, want %s", name, err, c.want)
		}
	}
}

// freePorts reserves n ports until the test ends.
func freePorts(t *testing.T, n int) []int {
	t.Helper()
	var reserved []int
	for range n {
		reserved = append(reserved, host.ReservePort(t))
	}
	return reserved
}

// localOn are the properties that put a local cluster on ports.
func localOn(ports []int) []string {
	return []string{
		fmt.Sprintf("goosefs.master.rpc.port=%d", ports[0]),
		fmt.Sprintf("goosefs.master.embedded.journal.port=%d", ports[1]),
		fmt.Sprintf("goosefs.worker.rpc.port=%d", ports[2]),
	}
}

// TestLocal runs two workers over a folder, stops, and finds everything again.
func TestLocal(t *testing.T) {
	t.Setenv("GOOSEFS_CONF_DIR", "")
	root, dir, ports := t.TempDir(), filepath.Join(t.TempDir(), "local"), freePorts(t, 3)
	if err := os.WriteFile(filepath.Join(root, "f"), []byte("hello"), 0o644); err != nil {
		t.Fatal(err)
	}
	l, err := NewPlan(dir, []string{root}, 2, localOn(ports))
	if err != nil {
		t.Fatal(err)
	}
	for life := range 2 {
		stop := serveLocal(t, l)
		masters, err := client.New(client.Config{Masters: []string{fmt.Sprintf("127.0.0.1:%d", ports[0])}, Network: wire.TCP{}, Login: auth.Self()})
		if err != nil {
			t.Fatal(err)
		}
		if info, err := masters.Stat(t.Context(), "/f", client.StatOptions{}); err != nil || info.Length != 5 {
			t.Errorf("life %d: /f: %v, %v", life, info, err)
		}
		err = masters.Mkdir(t.Context(), "/made", client.MkdirOptions{})
		if life == 1 && !errors.Is(err, os.ErrExist) {
			t.Errorf("life %d: /made is forgotten: %v", life, err)
		}
		if workers, err := masters.Workers(t.Context()); err != nil || len(workers) != 2 {
			t.Errorf("life %d: workers %v, %v", life, workers, err)
		}
		options := client.MountOptions{Options: map[string]string{"password": "xylophone"}}
		if err := masters.Mount(t.Context(), fmt.Sprint("/m", life), t.TempDir(), options); err != nil {
			t.Error(err)
		}
		if state, err := masters.ClusterOf(t.Context(), fmt.Sprintf("127.0.0.1:%d", ports[0])); err != nil || len(state.Problems) > 0 {
			t.Errorf("life %d: %q, %v", life, state.Problems, err)
		}
		masters.Close()
		stop()
	}
	if found := marker.Find(t, "xylophone", dir); len(found) > 0 {
		t.Errorf("a password is in %v", found)
	}
}

// serveLocal returns when the cluster serves; stop ends it.
func serveLocal(t *testing.T, l Plan) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	var stdout, stderr program.Output
	go func() { ended <- runLocal(ctx, daemon.Env{Version: "test"}, l, &stdout, &stderr) }()
	for end := time.Now().Add(time.Minute); !strings.Contains(stdout.String(), "It runs until Ctrl-C"); time.Sleep(time.Millisecond) {
		select {
		case err := <-ended:
			t.Fatalf("ended: %v\n%s", err, stderr.String())
		default:
		}
		if time.Now().After(end) {
			t.Fatalf("does not serve:\n%s", stderr.String())
		}
	}
	if want := "goosefs serves 2 workers"; !strings.HasPrefix(stdout.String(), want) {
		t.Errorf("it says %q", stdout.String())
	}
	return func() {
		t.Helper()
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("stopped with %v", err)
		}
	}
}

// What is in the way is named, with the property that goes around it.
func TestLocalPortInUse(t *testing.T) {
	t.Setenv("GOOSEFS_CONF_DIR", "")
	for i, property := range []string{"goosefs.master.rpc.port", "goosefs.master.embedded.journal.port", "goosefs.worker.rpc.port"} {
		ports := freePorts(t, 3)
		taken, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", ports[i]))
		if err != nil {
			t.Fatal(err)
		}
		l, err := NewPlan(t.TempDir(), nil, 1, localOn(ports))
		if err != nil {
			t.Fatal(err)
		}
		var stdout, stderr bytes.Buffer
		err = runLocal(t.Context(), daemon.Env{Version: "test"}, l, &stdout, &stderr)
		if !errors.Is(err, syscall.EADDRINUSE) || !strings.Contains(err.Error(), property) {
			t.Errorf("%s: %v", property, err)
		}
		taken.Close()
	}
}

func TestLocalWithoutWorkersEnds(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	cfg := loadLocal(t, conf.RoleMaster, []string{"goosefs.master.rpc.addresses=127.0.0.1:1"})
	if err := awaitCluster(ctx, cfg, 1); err != nil {
		t.Errorf("who is told to stop does not complain: %v", err)
	}
}

// refusedLocal runs a local cluster that does not start, and returns why not.
func refusedLocal(t *testing.T, dir, root string, typed ...string) string {
	t.Helper()
	l, err := NewPlan(dir, []string{root}, 1, typed)
	if err != nil {
		t.Fatal(err)
	}
	var stdout, stderr bytes.Buffer
	err = runLocal(t.Context(), daemon.Env{Version: "test"}, l, &stdout, &stderr)
	if err == nil || stdout.Len() > 0 || strings.Contains(err.Error(), "\n") {
		t.Fatalf("%v is no refusal in one line; it says %q", err, stdout.String())
	}
	return err.Error()
}

// The root is mounted when the cluster is made: another folder later would be ignored.
func TestLocalKeepsItsRoot(t *testing.T) {
	t.Setenv("GOOSEFS_CONF_DIR", "")
	base := t.TempDir()
	dir, first, second, link := filepath.Join(base, "s"), filepath.Join(base, "a"), filepath.Join(base, "b"), filepath.Join(base, "l")
	ports := freePorts(t, 3)
	start := func(root string) {
		t.Helper()
		l, err := NewPlan(dir, []string{root}, 2, localOn(ports))
		if err != nil {
			t.Fatal(err)
		}
		serveLocal(t, l)()
	}
	start(first)
	want := "cannot mount " + second + " at /: the cluster in " + dir + " has " + first + " there; choose another --dir, or name " + first + " again"
	if said := refusedLocal(t, dir, second, localOn(ports)...); said != want {
		t.Errorf("it says %q, not %q", said, want)
	}
	if err := os.Symlink(first, link); err != nil {
		t.Fatal(err)
	}
	start(link) // the same folder by another name
}

// Nothing is made where nothing can be served.
func TestLocalRefusesFolders(t *testing.T) {
	t.Setenv("GOOSEFS_CONF_DIR", "")
	base := proc.ResolvePoint(t.TempDir())
	data, file, link := filepath.Join(base, "data"), filepath.Join(base, "file"), filepath.Join(base, "link")
	if err := os.Mkdir(data, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(data, link); err != nil {
		t.Fatal(err)
	}
	part := func(dir, root string) string {
		return "--dir " + dir + " is inside of " + root + ", which is mounted at /; choose a folder outside of it"
	}
	for name, c := range map[string]struct{ dir, root, want string }{
		"state in the data":            {filepath.Join(data, "s"), data, part(filepath.Join(data, "s"), data)},
		"state deep in the data":       {filepath.Join(data, "x", "s"), data, part(filepath.Join(data, "x", "s"), data)},
		"state in the data, by a link": {filepath.Join(link, "x", "s"), data, part(filepath.Join(link, "x", "s"), data)},
		"data by a link":               {filepath.Join(data, "s"), link, part(filepath.Join(data, "s"), link)},
		"the same":                     {data, data, part(data, data)},
		"all":                          {filepath.Join(base, "s"), "/", part(filepath.Join(base, "s"), "/")},
		"data that is not there yet":   {filepath.Join(base, "new", "s"), filepath.Join(base, "new"), part(filepath.Join(base, "new", "s"), filepath.Join(base, "new"))},
		"a file":                       {filepath.Join(base, "s"), file, "cannot mount " + file + " at /: stat " + file + ": not a directory; name a folder"},
		"below a file":                 {filepath.Join(base, "s"), file + "/x", "cannot mount " + file + "/x at /: stat " + file + "/x: not a directory; name a folder"},
	} {
		if said := refusedLocal(t, c.dir, c.root, localOn(freePorts(t, 3))...); said != c.want {
			t.Errorf("%s: it says %q, not %q", name, said, c.want)
		}
	}
	for _, path := range []string{filepath.Join(base, "s"), filepath.Join(base, "new"), filepath.Join(data, "s"), filepath.Join(data, "x")} {
		if _, err := os.Lstat(path); !os.IsNotExist(err) {
			t.Errorf("%s was made: %v", path, err)
		}
	}
}

func TestLocalStoresPendingChangesBeforeItStops(t *testing.T) {
	t.Setenv("GOOSEFS_CONF_DIR", "")
	root := t.TempDir()
	l, err := NewPlan(t.TempDir(), []string{root}, 2, localOn(freePorts(t, 3)))
	if err != nil {
		t.Fatal(err)
	}
	stop := serveLocal(t, l)
	f, err := Client(loadLocal(t, conf.RoleMaster, l.Master))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	w, err := f.CreateFile(t.Context(), "/result", client.CreateOptions{Type: client.AsyncThrough})
	if err == nil {
		_, err = w.Write([]byte("last words"))
	}
	if err == nil {
		err = w.Close()
	}
	stop()
	if got, readErr := os.ReadFile(filepath.Join(root, "result")); err != nil || string(got) != "last words" {
		t.Errorf("the folder has %q: %v, %v", got, err, readErr)
	}
}
