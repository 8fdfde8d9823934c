package speed

import (
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
)

// TestSecured is the part of `make bench` that holds a cluster with TLS and permissions against one without.
func TestSecured(t *testing.T) {
	s := said(t)
	if s.program == "" {
		t.Skip("make bench runs it")
	}
	size, files, runs := "512MiB", "2000", 5
	if s.quick {
		size, files, runs = "32MiB", "100", 1
	}
	source, keys := publicDir(t), publicDir(t)
	command(t, s.program, "bench", "files", "--lay", filepath.Join(source, "bench"), "--size", size, "--files", files)
	folder := func(name string) string { return "-Dgoosefs.security.tls.folder=" + filepath.Join(keys, name) }
	command(t, s.program, "tls", "init", folder("master"))
	command(t, s.program, "tls", "issue", folder("master"), "--out", filepath.Join(keys, "alice"), "alice")
	secured := startCluster(t, s.program, source, folder("master"), "-Dgoosefs.security.tls.mode=REQUIRED", "-Dgoosefs.security.authorization.permission.enabled=true")
	open := startCluster(t, s.program, source)
	for _, c := range []*cluster{secured, open} {
		c.worker(t, "worker", "owner")
		command(t, s.program, append([]string{"fs", "load", "/"}, c.shared...)...)
	}
	secured.shared = append(secured.shared, folder("alice")) // for the mounts: servers check less of a superuser
	rates := table{{"", "unsecured", "secured", "ratio (min – max)"}}
	onHost := func(where, host, operations, phases, duration string, runs int) {
		a, _ := secured.mount(t, host)
		b, _ := open.mount(t, host)
		for _, dir := range []string{a, b} {
			readTwice(t, dir)
			cacheAll(t, dir)
		}
		for _, l := range s.compare(t, a, b, "--only", operations, "--phases", phases, "--runs", fmt.Sprint(runs), "--duration", duration).Lines {
			rates = append(rates, []string{
				fmt.Sprintf("%s: %s × %d, %s", where, l.Operation, l.Jobs, l.Unit),
				whole(l.Folders[1].Rate.Median), whole(l.Folders[0].Rate.Median), spread(l.Ratio.Min, l.Ratio.Median, l.Ratio.Max),
			})
		}
	}
	onHost("local", "owner", "sequential,files,stat", "warm", "100ms", 5*runs)
	onHost("remote", "elsewhere", "sequential,files", "cold", "2s", runs) // all of the large file: a short run is mostly unused read-ahead

	alice, err := pki.Open(filepath.Join(keys, "alice"), nil)
	must(t, err)
	names := smallFiles(t, filepath.Join(source, "bench"), 100)
	a, b := secured.client(t, wire.NewTLS(wire.TCP{}, alice, wire.Required, nil)), open.client(t, wire.TCP{})
	for _, callers := range []int{1, 8} {
		var with, without, ratios []float64
		for i := range 5 * runs {
			with, without = append(with, statRate(t, a, names, callers)), append(without, statRate(t, b, names, callers))
			ratios = append(ratios, with[i]/without[i])
		}
		rates = append(rates, []string{fmt.Sprintf("master: stat × %d, per second", callers), whole(middle(without)), whole(middle(with)), spread(ratios...)})
	}
	s.report(t, "secured", captioned(fmt.Sprintf("medians of %d pairs, remote of %d; a file of %s, and %s small files", 5*runs, runs, size, files), rates))
}

func (c *cluster) client(t *testing.T, network wire.Network) *client.FS {
	fs, err := client.New(client.Config{Masters: []string{c.master}, Network: network, Login: auth.Self()})
	must(t, err)
	t.Cleanup(func() { fs.Close() })
	return fs
}

// statRate is how many times in a second the master tells the status of a file.
func statRate(t *testing.T, fs *client.FS, names []string, callers int) float64 {
	var done atomic.Int64
	var wg sync.WaitGroup
	began := time.Now()
	for range callers {
		wg.Go(func() {
			for time.Since(began) < 100*time.Millisecond {
				if _, err := fs.Stat(t.Context(), "/"+names[int(done.Add(1))%len(names)], client.StatOptions{}); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
	return float64(done.Load()) / time.Since(began).Seconds()
}
