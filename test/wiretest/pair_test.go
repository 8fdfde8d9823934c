package wiretest

import (
	"io"
	"path/filepath"
	"testing"
	"time"

	"goosefs/blockcache"
	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/roles/master"
	"goosefs/roles/worker"
	"goosefs/test/rolestest"
)

// superuser is the user of a pair's processes.
const superuser = "goosefs"

// pair is a master and a worker on networks that a test chooses.
type pair struct {
	masterNet, workerNet wire.Network
	host                 string
	ports                [3]int // of the master, its journal, and the worker
	permissions          bool
	auth                 auth.Options

	socket string // at which the worker hands out descriptors
}

func (p *pair) address(i int) string { return wire.HostPort(p.host, p.ports[i]) }

func (p *pair) start(t *testing.T) {
	t.Helper()
	dir := t.TempDir()
	p.auth.Scheme, p.socket = auth.SIMPLE, filepath.Join(dir, "socket")
	m, err := master.Start(master.Options{
		Name: p.host, Masters: []master.Member{{Address: p.address(0), Journal: p.address(1)}}, Network: p.masterNet, Version: "test",
		JournalDir: filepath.Join(dir, "journal"), MetaDir: filepath.Join(dir, "metastore"), BackupDir: filepath.Join(dir, "backups"),
		Election: 300 * time.Millisecond, Heartbeat: 30 * time.Millisecond, JournalBallast: 4096, SyncInterval: -1, BlockSize: blockSize,
		Auth: p.auth, Permissions: p.permissions, User: superuser,
	})
	must(t, err)
	t.Cleanup(func() { m.Close() })
	w, err := worker.Start(worker.Options{
		Host: p.host, Port: p.ports[2], Masters: []string{p.address(0)}, Network: p.workerNet, Socket: p.socket, Report: 50 * time.Millisecond,
		Cache: blockcache.Options{Tiers: []blockcache.Tier{{Alias: "SSD", Dirs: []blockcache.Dir{{Path: filepath.Join(dir, "cache"), Quota: 64 << 20}}}}},
		Auth:  p.auth, Permissions: p.permissions, Login: auth.Login{Scheme: auth.SIMPLE, User: superuser},
	})
	must(t, err)
	t.Cleanup(func() { w.Close() })
	f := p.client(t, p.masterNet, superuser)
	for end := time.Now().Add(rolestest.Patience); ; time.Sleep(10 * time.Millisecond) {
		if workers, err := f.Workers(t.Context()); len(workers) > 0 {
			return
		} else if time.Now().After(end) {
			t.Fatalf("no worker reports: %v", err)
		}
	}
}

// client reads by streams, and says that it is the user.
func (p *pair) client(t *testing.T, n wire.Network, user string) *client.FS {
	t.Helper()
	f, err := client.New(client.Config{
		Masters: []string{p.address(0)}, Network: n, Login: auth.Login{Scheme: auth.SIMPLE, User: user}, RetryFor: rolestest.Patience, NoShortCircuit: true,
	})
	must(t, err)
	t.Cleanup(func() { f.Close() })
	return f
}

func store(t *testing.T, f *client.FS, path, text string, o client.CreateOptions) error {
	w, err := f.CreateFile(t.Context(), path, o)
	if err != nil {
		return err
	}
	if _, err := io.WriteString(w, text); err != nil {
		w.Cancel()
		return err
	}
	return w.Close()
}

func statOf(t *testing.T, f *client.FS, path string) client.Info {
	t.Helper()
	info, err := f.Stat(t.Context(), path, client.StatOptions{})
	must(t, err)
	return info
}

// readInfo reads a file from the workers. The master need not have told f of it.
func readInfo(t *testing.T, f *client.FS, info client.Info) (string, error) {
	file := f.OpenInfo(info)
	defer file.Close()
	b := make([]byte, info.Length)
	n, err := file.ReadAt(t.Context(), b, 0)
	if err == io.EOF {
		err = nil
	}
	return string(b[:n]), err
}

func readPath(t *testing.T, f *client.FS, path string) (string, error) {
	info, err := f.Stat(t.Context(), path, client.StatOptions{})
	if err != nil {
		return "", err
	}
	return readInfo(t, f, info)
}
