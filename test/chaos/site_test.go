package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/test/program"
	"goosefs/test/s3test"

	"golang.org/x/sys/unix"
)

// site is three masters, two workers and a writable mount of a folder and a bucket, on addresses of the loopback device. Masters,
// workers and the folder have disks whose power can be cut. The mount is on the host of the first worker.
type site struct {
	masters, workers []*master
	mount            *master
	point            string
	folder           *disk
	s3               *s3test.Gateway
	store            *restartable // runs s3
	tight            bool         // the cache and the mount's folder for drafts are smaller than a huge file
	bucket           string
	stores           map[string]string // folders with what each store has, by the name of its mount
	fs               *client.FS
}

func newSite(t *testing.T, tight bool) *site {
	p := executable(t)
	_, err := exec.LookPath("mkfs.ext4")
	program.Need(t, err)
	dir, err := os.MkdirTemp("", "goosefs-chaos-writes-")
	must(t, err)
	s, quota := &site{point: filepath.Join(dir, "mnt"), tight: tight}, "200MB"
	if tight {
		quota = "40MB"
	}
	t.Cleanup(func() { s.close(t, dir) })
	names := map[string]string{}
	for i, name := range []string{"m0", "m1", "m2", "w0", "w1", "s3"} {
		names[name] = fmt.Sprintf("127.214.%d.%d", os.Getpid()%250+1, i+11)
	}
	masters := []string{"m0:" + clientPort, "m1:" + clientPort, "m2:" + clientPort}
	common := []string{"-Dgoosefs.network.hosts=" + wire.FormatHosts(names), "-Dgoosefs.master.rpc.addresses=" + strings.Join(masters, ","),
		"-Dgoosefs.master.embedded.journal.addresses=" + strings.ReplaceAll(strings.Join(masters, ","), clientPort, raftPort)}
	add := func(role, name string, kind diskKind, args ...string) *master {
		d, err := newDisk(kind, filepath.Join(dir, name))
		must(t, err)
		if role != "fuse" {
			args = append(args, "-Dgoosefs."+role+".hostname="+name, "-Dgoosefs."+role+".bind.host="+names[name])
		}
		args = slices.Concat([]string{role, "-Dgoosefs.work.dir=" + d.dir}, common, args)
		return &master{host: &host{name: name}, disk: d, program: p, logPath: d.dir + ".log", args: args}
	}
	for _, name := range []string{"m0", "m1", "m2"} {
		s.masters = append(s.masters, add("master", name, device, "-Dgoosefs.master.journal.checkpoint.period.entries=2000", "-Dgoosefs.master.journal.space.reserved=1MB",
			"-Dgoosefs.user.block.size.bytes.default=8MB"))
	}
	for _, name := range []string{"w0", "w1"} {
		const tier = "-Dgoosefs.worker.tieredstore.level0."
		s.workers = append(s.workers, add("worker", name, device, tier+"alias=SSD", tier+"dirs.quota="+quota, tier+"dirs.path="+filepath.Join(dir, name, "cache"),
			"-Dgoosefs.worker.data.server.domain.socket.address="+filepath.Join(dir, name+".socket"), "-Dgoosefs.locality.node="+name))
	}
	s.mount = add("fuse", "fuse", memory, "-Dgoosefs.locality.node=w0", "-Dgoosefs.fuse.drafts.folder="+filepath.Join(dir, "fuse"), "-o", "rw", s.point)
	if tight {
		must(t, unix.Mount("", s.mount.disk.dir, "", unix.MS_REMOUNT, "size=80m"))
	}
	s.folder, err = newDisk(device, filepath.Join(dir, "folder"))
	must(t, err)
	s.stores = map[string]string{"folder": filepath.Join(s.folder.dir, "data")}
	must(t, errors.Join(os.Mkdir(s.point, 0o755), os.Mkdir(s.stores["folder"], 0o755), os.Mkdir(filepath.Join(dir, "s3"), 0o755)))
	unix.Sync()
	s.store = &restartable{TB: t}
	s.store.start = func() {
		s.s3 = s3test.StartOn(s.store, filepath.Join(dir, "s3"), names["s3"]+":19000", "owner", "owners-secret")
	}
	s.store.start()
	t.Cleanup(func() { s.store.kill() })
	s.bucket = s.s3.Bucket(t)
	s.stores["bucket"] = filepath.Join(dir, "s3", s.bucket)
	s.fs, err = client.New(client.Config{Masters: masters, Network: wire.TCP{Hosts: names}, Login: auth.Self()})
	must(t, err)
	must(t, s.heal())
	options := map[string]string{"fs.s3a.endpoint": "http://" + s.s3.Endpoint, "aws.accessKeyId": s.s3.Key, "aws.secretKey": s.s3.Secret}
	must(t, s.fs.Mount(t.Context(), "/bucket", "s3://"+s.bucket, client.MountOptions{Options: options}))
	must(t, s.fs.Mount(t.Context(), "/folder", s.stores["folder"], client.MountOptions{}))
	return s
}

// restartable is a test that can end a server before its own end.
type restartable struct {
	testing.TB
	start, kill func()
}

func (r *restartable) Cleanup(kill func()) { r.kill = kill }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// heal starts what does not run, and waits until the mount is there. A process that has ended by itself is an error.
func (s *site) heal() error {
	for _, m := range slices.Concat(s.masters, s.workers, []*master{s.mount}) {
		if m.endedAlone() {
			return fmt.Errorf("%s has ended by itself", m.host.name)
		}
		if err := m.start(); err != nil {
			return err
		}
	}
	for until := time.Now().Add(2 * time.Minute); time.Now().Before(until); time.Sleep(50 * time.Millisecond) {
		if mounts, _ := os.ReadFile("/proc/self/mounts"); strings.Contains(string(mounts), " "+s.point+" ") {
			return nil
		}
	}
	return errors.New("the mount does not come up")
}

// leader is the master that leads, or any.
func (s *site) leader() *master {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	address, _ := s.fs.Leader(ctx)
	return s.masters[max(0, slices.IndexFunc(s.masters, func(m *master) bool { return strings.HasPrefix(address, m.host.name+":") }))]
}

// killMount kills all processes of the mount, and frees the mount point.
func (s *site) killMount() error {
	if p := s.mount.running(); p != nil {
		s.mount.expect()
		s.mount.pause()
		killChildren(p.Pid())
		s.mount.kill()
	}
	if err := unix.Unmount(s.point, unix.MNT_DETACH|unix.MNT_FORCE); err != nil && err != unix.EINVAL {
		return err
	}
	return nil
}

func killChildren(parent int) {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", parent))
	for _, list := range lists {
		text, _ := os.ReadFile(list)
		for child := range strings.FieldsSeq(string(text)) {
			var pid int
			if _, err := fmt.Sscan(child, &pid); err == nil {
				syscall.Kill(pid, syscall.SIGKILL)
			}
		}
	}
}

// remount mounts again when all processes of the mount were killed. It then removes their drafts, as an operator would.
func (s *site) remount() error {
	left, _ := filepath.Glob(filepath.Join(s.mount.disk.dir, "goosefs-drafts-*"))
	errs := []error{s.heal()}
	_, _ = os.Stat(filepath.Join(s.point, "bucket")) // it has looked at them when it answers
	for _, dir := range left {
		errs = append(errs, os.RemoveAll(dir))
	}
	return errors.Join(errs...)
}

// close ends all. The logs of a test that has failed stay.
func (s *site) close(t *testing.T, dir string) {
	var errs []error
	if s.fs != nil {
		s.fs.Close()
	}
	if s.mount != nil {
		errs = append(errs, s.killMount(), s.mount.disk.remove())
	}
	for _, m := range slices.Concat(s.masters, s.workers) {
		m.kill()
		errs = append(errs, m.disk.remove())
	}
	if s.folder != nil {
		errs = append(errs, s.folder.remove())
	}
	if err := errors.Join(errs...); err != nil || t.Failed() {
		t.Errorf("the logs are in %s; %v", dir, err)
		return
	}
	os.RemoveAll(dir)
}
