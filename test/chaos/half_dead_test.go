package chaos

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/test/need"
	"goosefs/test/program"
	"goosefs/test/wait"
)

// farm is three masters and three workers, each on a host of its own, over a folder. The first worker's disk can be frozen.
type farm struct {
	*cluster
	workers []*master
	program string
	site    []string // the properties of workers and commands
}

func newFarm(t *testing.T, properties ...string) *farm {
	f := &farm{program: executable(t)}
	need.Installed(t, "mkfs.ext4", "fsfreeze")
	n := newNetwork(t)
	var hosts []*host
	for i := range 3 {
		h := n.add(t, n.prefix+"-net", fmt.Sprint("w", i), 40+i)
		t.Cleanup(func() { h.file.Close() })
		h.names, hosts = n.clients.names, append(hosts, h)
		h.names[h.name] = h.ip
	}
	dir, err := os.MkdirTemp("", "goosefs-chaos-half-dead-")
	must(t, err)
	must(t, os.Mkdir(filepath.Join(dir, "ufs"), 0o755))
	f.cluster, err = newCluster(n, f.program, dir, folder, nil, nil)
	must(t, err)
	t.Cleanup(func() {
		errs := []error{f.close()}
		for _, w := range f.workers {
			w.kill()
			errs = append(errs, w.disk.remove())
		}
		if err := errors.Join(errs...); err != nil || t.Failed() {
			t.Errorf("the logs are in %s; %v", dir, err)
			return
		}
		os.RemoveAll(dir)
	})
	f.site = []string{f.certificateArgument(), "-Dgoosefs.network.hosts=" + wire.FormatHosts(n.clients.names), "-Dgoosefs.master.rpc.addresses=" + strings.Join(f.control.Masters(), ","),
		"-Dgoosefs.master.embedded.journal.addresses=m0:" + raftPort + ",m1:" + raftPort + ",m2:" + raftPort}
	for i, h := range hosts {
		d, err := newDisk([]diskKind{device, folder, folder}[i], filepath.Join(dir, h.name))
		must(t, err)
		const tier = "-Dgoosefs.worker.tieredstore.level0."
		args := slices.Concat([]string{"worker", "-Dgoosefs.work.dir=" + d.dir, "-Dgoosefs.worker.hostname=" + h.name,
			tier + "alias=SSD", tier + "dirs.quota=250MB", tier + "dirs.path=" + filepath.Join(d.dir, "cache"),
			"-Dgoosefs.worker.data.server.domain.socket.address=" + d.dir + ".socket"}, f.site, properties)
		f.workers = append(f.workers, &master{host: h, disk: d, program: f.program, logPath: d.dir + ".log", args: args})
		must(t, f.workers[i].start())
	}
	f.awaitWorkers(t, 3)
	return f
}

// awaitWorkers returns when so many workers live and are not avoided.
func (f *farm) awaitWorkers(t *testing.T, n int) {
	wait.Until(t, fmt.Sprint(n, " workers serve"), func() bool {
		all, _ := f.control.Workers(t.Context())
		return len(slices.DeleteFunc(all, func(w client.Worker) bool { return !w.Live || w.Avoided() })) == n
	})
}

// reader is a client with the defaults of the program. Its host shares no socket with a worker.
func (f *farm) reader(t *testing.T) *client.FS {
	log := slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelDebug}))
	fs, err := client.New(client.Config{Masters: f.control.Masters(), Network: f.clients, Login: auth.Self(), Log: log, SlowFactor: 10, NoShortCircuit: true})
	must(t, err)
	t.Cleanup(func() { fs.Close() })
	return fs
}

// doctor runs the checks of the cluster on the clients' host, and returns what they find. Those of the hosts depend on the machine.
func (f *farm) doctor() (found string) {
	for _, category := range []string{"masters", "workers", "storage", "sources", "writes", "clients"} {
		args := slices.Concat([]string{"netns", "exec", f.network.clients.ns, f.program, "fsadmin"}, f.site, []string{"doctor", category})
		if out, err := exec.Command("ip", args...).CombinedOutput(); err != nil {
			found += string(out)
		}
	}
	return found
}

// dataset is files in the folder, by their paths in the namespace.
type dataset map[string][]byte

func (f *farm) store(t *testing.T, name string, files, size int) dataset {
	must(t, os.Mkdir(filepath.Join(f.dir, "ufs", name), 0o755))
	set, random := make(dataset), rand.NewChaCha8([32]byte{})
	for i := range files {
		path, data := fmt.Sprintf("/%s/%d", name, i), make([]byte, size)
		random.Read(data)
		must(t, os.WriteFile(filepath.Join(f.dir, "ufs", path), data, 0o644))
		set[path] = data
	}
	return set
}

// epoch reads all files once, and compares them.
func (set dataset) epoch(ctx context.Context, fs *client.FS) error {
	var got []byte
	for path, want := range set {
		file, err := fs.Open(ctx, path)
		if err != nil {
			return err
		}
		got = slices.Grow(got[:0], len(want))[:len(want)]
		_, err = file.ReadAt(ctx, got, 0)
		file.Close()
		if err != nil {
			return err
		}
		if !bytes.Equal(got, want) {
			return fmt.Errorf("%s has wrong bytes", path)
		}
	}
	return nil
}

// halfDeath is a fault that ends no process.
type halfDeath struct {
	name   string
	tools  []string
	inject func(*farm) (named string, repair func() error, err error) // named is a regular expression for doctor's words
}

func halfDeaths() []halfDeath {
	stop := func(m *master) (func() error, error) { return func() error { m.resume(); return nil }, m.freeze() }
	deafen := func(h *host, from ...*host) (func() error, error) {
		return func() error { _, err := h.unfilter(); return err }, h.filter(drop(from...))
	}
	return []halfDeath{
		{"hung-disk", nil, func(f *farm) (string, func() error, error) {
			_, err := command("fsfreeze", "-f", f.workers[0].disk.dir)
			return "w0:9203 has a hung disk", func() error { _, err := command("fsfreeze", "-u", f.workers[0].disk.dir); return err }, err
		}},
		{"slow-disk", []string{"strace"}, func(f *farm) (string, func() error, error) {
			end, err := trace(&story{dir: f.dir}, f.workers[0], "pread64,pwrite64:delay_enter=300000")
			return "w0:9203 has a slow disk", func() error { end(); return nil }, err
		}},
		{"stopped-worker", nil, func(f *farm) (string, func() error, error) {
			repair, err := stop(f.workers[1])
			return "w1:9203 is (silent|lost)", repair, err
		}},
		{"stopped-leader", nil, func(f *farm) (string, func() error, error) {
			leader := f.leader(context.Background())
			if leader == nil {
				return "", nil, errors.New("nobody leads")
			}
			repair, err := stop(leader)
			return leader.host.name + ":9202 does not answer", repair, err
		}},
		{"worker-deaf-to-clients", nil, func(f *farm) (string, func() error, error) {
			repair, err := deafen(f.workers[1].host, f.network.clients)
			return "w1:9203 does not answer this host", repair, err
		}},
		{"worker-deaf-to-masters", nil, func(f *farm) (string, func() error, error) {
			repair, err := deafen(f.workers[1].host, f.network.masters[:]...)
			return "w1:9203 is (silent|lost)", repair, err
		}},
		{"clients-deaf-to-workers", nil, func(f *farm) (string, func() error, error) {
			repair, err := deafen(f.network.clients, f.workers[0].host, f.workers[1].host, f.workers[2].host)
			return "w2:9203 does not answer this host", repair, err
		}},
	}
}

// Under each fault no read of stored data fails and doctor names the fault. After the repair it falls silent.
func TestHalfDead(t *testing.T) {
	want, properties := regexp.MustCompile(said.halfDead), []string(nil)
	if said.halfDead == "" {
		want, properties = regexp.MustCompile("hung-disk"), []string{"-Dgoosefs.worker.disk.timeout=4s"}
	}
	f := newFarm(t, properties...)
	set := f.store(t, "data", 30, 200<<10)
	for _, death := range halfDeaths() {
		if !want.MatchString(death.name) {
			continue
		}
		for _, tool := range death.tools {
			_, err := exec.LookPath(tool)
			program.Need(t, err)
		}
		f.endure(t, death, set)
	}
}

func (f *farm) endure(t *testing.T, death halfDeath, set dataset) {
	fs := f.reader(t)
	must(t, set.epoch(t.Context(), fs))
	f.awaitDoctor(t, death.name+": doctor is silent before", regexp.MustCompile(`^$`))
	named, repair, err := death.inject(f)
	must(t, err)
	repair = sync.OnceValue(repair)
	defer repair()

	done := make(chan struct{})
	var load sync.WaitGroup
	epochs := 0
	load.Go(func() {
		for last := false; !last; epochs++ {
			select {
			case <-done:
				last = true
			case <-time.After(500 * time.Millisecond):
			}
			if err := set.epoch(t.Context(), fs); err != nil {
				t.Errorf("%s: %v", death.name, err)
			}
		}
	})
	if death.name == "hung-disk" { // some begin on that disk before it is known to hang
		for i := range 12 {
			load.Go(func() {
				if err := writeFile(t.Context(), fs, fmt.Sprint("/written-", i), set["/data/0"]); err != nil {
					t.Errorf("%s: %v", death.name, err)
				}
			})
		}
	}
	found := f.awaitDoctor(t, death.name+": doctor names the fault", regexp.MustCompile(named))
	close(done)
	load.Wait()
	must(t, repair())
	silent := f.awaitDoctor(t, death.name+": doctor is silent after the repair", regexp.MustCompile(`^$`))
	fmt.Printf("%s: %d epochs; named after %v, silent %v after the repair\n", death.name, epochs, found.Round(time.Second), silent.Round(time.Second))
}

// awaitDoctor fails unless a run of doctor that begins within a minute has such words.
func (f *farm) awaitDoctor(t *testing.T, what string, words *regexp.Regexp) time.Duration {
	for began := time.Now(); ; time.Sleep(time.Second) {
		late := time.Since(began) > time.Minute
		found := f.doctor()
		if words.MatchString(found) {
			return time.Since(began)
		}
		if late {
			t.Errorf("not so: %s. It says: %s", what, found)
			return time.Since(began)
		}
	}
}

func writeFile(ctx context.Context, fs *client.FS, path string, data []byte) error {
	w, err := fs.CreateFile(ctx, path, client.CreateOptions{Type: client.AsyncThrough})
	if err != nil {
		return err
	}
	if _, err := w.Write(data); err != nil {
		return errors.Join(err, w.Cancel())
	}
	return w.Close()
}

// TestEpochs compares epochs beside a worker that is stopped, or has a hundredth of its bandwidth, with epochs on two healthy workers.
func TestEpochs(t *testing.T) {
	if said.halfDead == "" {
		t.Skip("only with -half-dead: see go doc")
	}
	need.Installed(t, "tc")
	const files, size, epochs, most = 96, 1 << 20, 9, 1.3
	f := newFarm(t)
	bad, fs := f.workers[1], f.reader(t)
	sets := []dataset{f.store(t, "two", files, size), f.store(t, "stopped", files, size), f.store(t, "slow", files, size)}
	timed := func(set dataset) time.Duration {
		began := time.Now()
		must(t, set.epoch(t.Context(), fs))
		return time.Since(began)
	}
	bad.kill()
	f.awaitWorkers(t, 2)
	timed(sets[0])
	healthy := timed(sets[0])
	must(t, bad.start())
	f.awaitWorkers(t, 3)

	// The first set lies on the two other workers. Its epochs alternate with the others, so both meet the same load of the machine.
	measure := func(name string, set dataset) {
		first := timed(set)
		var ratios []float64
		for range epochs {
			beside, without := timed(set), timed(sets[0])
			t.Logf("%s: %v, and %v on two healthy workers", name, beside.Round(time.Millisecond), without.Round(time.Millisecond))
			ratios = append(ratios, float64(beside)/float64(without))
		}
		fmt.Printf("%s: the first epoch takes %v; the later ones %.2f times those on two healthy workers\n", name, first.Round(time.Millisecond), ratios)
		slices.Sort(ratios)
		if median := ratios[epochs/2]; median > most {
			t.Errorf("%s: %.2f times as long", name, median)
		}
	}
	must(t, bad.freeze())
	measure("stopped", sets[1])
	bad.resume()
	f.awaitWorkers(t, 3)

	fs = f.reader(t) // it knows nothing of the stop
	rate := fmt.Sprintf("%.0fbit", 8*files*size/healthy.Seconds()/100)
	_, err := command("tc", "-n", bad.host.ns, "qdisc", "add", "dev", "eth0", "root", "tbf", "rate", rate, "burst", "64kb", "latency", "400ms")
	must(t, err)
	measure("slow", sets[2])
}
