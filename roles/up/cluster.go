package up

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/internal/proc"

	"golang.org/x/sys/unix"
)

// cluster is what `up` and `get` ask of the masters. *client.FS is one.
type cluster interface {
	Cluster(ctx context.Context) (client.Cluster, error)
	ClusterOf(ctx context.Context, master string) (client.Cluster, error)
	ClusterID(ctx context.Context) (string, error)
	Workers(ctx context.Context) ([]client.Worker, error)
	Mkdir(ctx context.Context, path string, o client.MkdirOptions) error
	Mounts(ctx context.Context) ([]client.MountPoint, error)
	Mount(ctx context.Context, path, ufs string, o client.MountOptions) error
	UpdateMount(ctx context.Context, path string, o client.MountOptions) error
	Unmount(ctx context.Context, path string) error
	Backlog(ctx context.Context, path string, most int) (client.Backlog, error)
	Drain(ctx context.Context, path string, patience time.Duration, progress func(client.Backlog)) error
	Stat(ctx context.Context, path string, o client.StatOptions) (client.Info, error)
	List(ctx context.Context, path string, o client.StatOptions) iter.Seq2[client.Info, error]
	StartLoad(ctx context.Context, path string, o client.LoadOptions) (client.Job, error)
	Close() error
}

// silent is after how long a pod or the mount counts as deaf. What is only gone says so at once, and all of this is on this host:
// only one that hangs takes so long, or a host with too much to do.
const silent = 5 * time.Second

// answers asks a pod whether it does its work: a master knows a leader, a worker is known to the masters, the mount is
// mounted.
func answers(c cluster, l layout) func(context.Context, Pod) error {
	return func(ctx context.Context, p Pod) error {
		ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
		switch p.Role {
		case RoleMaster:
			return masterAnswers(ctx, c, p)
		case RoleWorker:
			return workerAnswers(ctx, c, p)
		case RoleProxy:
			return reachable(ctx, p.Address, p.Port)
		}
		return podMountAnswers(ctx, l, p)
	}
}

// podMountAnswers is [mountAnswers] for the mount of a pod. Another cluster may have taken the mount point first.
func podMountAnswers(ctx context.Context, l layout, p Pod) error {
	if text, err := os.ReadFile(l.pid(p.Name)); err == nil {
		pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
		if top, mounted, _ := proc.MountAt(l.Mount); !mounted || !proc.MayServe(pid, top) {
			return fmt.Errorf("%s serves no mount at %s", p.Name, l.Mount)
		}
	}
	return mountAnswers(ctx, l.Mount)
}

func masterAnswers(ctx context.Context, c cluster, p Pod) error {
	if err := reachable(ctx, p.Address, p.Port); err != nil { // quicker to say no than a client is
		return err
	}
	info, err := c.ClusterOf(ctx, net.JoinHostPort(p.Name, fmt.Sprint(p.Port)))
	if err == nil && info.Leader == "" {
		err = fmt.Errorf("%s has no leader", p.Name)
	}
	return err
}

func workerAnswers(ctx context.Context, c cluster, p Pod) error {
	if err := reachable(ctx, p.Address, p.Port); err != nil {
		return err
	}
	workers, err := c.Workers(ctx)
	if err != nil {
		return err
	}
	for _, w := range workers {
		if w.Live && w.Host == p.Name {
			return nil
		}
	}
	return fmt.Errorf("%s is not registered", p.Name)
}

// mountAnswers says whether somebody serves the mount: that of a process that was killed stays until it is replaced.
func mountAnswers(ctx context.Context, mount string) error {
	mounted, _, err := proc.MountAt(mount)
	if err != nil {
		return err
	}
	if mounted.Type != fuse.Type {
		return fmt.Errorf("%s is not mounted", mount)
	}
	ctx, cancel := context.WithTimeout(ctx, silent)
	defer cancel()
	answer := make(chan error, 1)
	go func() { // stays behind if the mount hangs: nothing can end a statfs
		var stat unix.Statfs_t
		answer <- unix.Statfs(mount, &stat)
	}()
	select {
	case err := <-answer:
		if isDead(err) {
			return fmt.Errorf("no process serves the mount at %s: %w", mount, err)
		}
		return nil // whoever asks may not be let in
	case <-ctx.Done():
		return fmt.Errorf("the mount at %s does not answer: %w", mount, ctx.Err())
	}
}

// reachable says if somebody listens there.
func reachable(ctx context.Context, address string, port int) error {
	d := net.Dialer{Timeout: silent}
	conn, err := d.DialContext(ctx, "tcp", net.JoinHostPort(address, fmt.Sprint(port)))
	if err != nil {
		return err
	}
	return conn.Close()
}

// masterInfo is what `goosefs fs masterInfo` prints.
func masterInfo(c client.Cluster) string {
	addrs := make([]string, len(c.Masters))
	for i, m := range c.Masters {
		addrs[i] = m.Address
	}
	return fmt.Sprintf("current leader master: %s\nAll masters: [%s]\n", c.Leader, strings.Join(addrs, ", "))
}

// podEnvironment is the environment of every pod: that of `up` without what would configure a pod behind the back of
// its properties. dropped names those that a user may miss.
func podEnvironment(environ []string) (env, dropped []string) {
	for _, pair := range environ {
		name, _, _ := strings.Cut(pair, "=")
		switch {
		case isInherited(name):
			env = append(env, pair)
		case name != "GOOSEFS_CONF_DIR" && !strings.HasPrefix(name, "GOOSEFS_TEST_"):
			dropped = append(dropped, name)
		}
	}
	return env, dropped
}

func isInherited(variable string) bool { return !strings.HasPrefix(variable, "GOOSEFS_") }

// self is the path of this program for children: it stays right when the file is replaced or removed, as `go run` does.
func self() string {
	const link = "/proc/self/exe"
	if _, err := os.Readlink(link); err == nil {
		return link
	}
	path, err := os.Executable()
	if err != nil {
		return os.Args[0]
	}
	return path
}

// errTaken says that the mount at a path is not one that an earlier `up` has left.
var errTaken = errors.New("unmount it, or choose another place by --mount")

// clearMount takes away what an earlier `up` may have left at path: a mount of ours whose process is gone. Any other mount
// stays: with [errTaken], unless it hangs and may be ours.
func clearMount(path string) (cleared bool, err error) {
	for range 8 { // mounts stack
		mounted, ok, err := proc.MountAt(path)
		if err != nil || !ok {
			return cleared, err
		}
		if mounted.Type != fuse.Type {
			return cleared, fmt.Errorf("%s: a file system of type %s is mounted there; %w", path, mounted.Type, errTaken)
		}
		switch err := mountAnswers(context.Background(), path); {
		case err == nil:
			return cleared, fmt.Errorf("%s: another process serves a mount of goosefs there; %w", path, errTaken)
		case !isDead(err) && !proc.AbortUnserved(mounted):
			return cleared, fmt.Errorf("%w; stop its process, then run: fusermount3 -uz %s", err, path)
		}
		if err := detach(path); err != nil {
			return cleared, err
		}
		cleared = true
	}
	return cleared, fmt.Errorf("%s: still mounted after 8 attempts to unmount it; run `umount -l %s`", path, path)
}

// clearOwnMount is [clearMount] for a cluster that has ended: another mount may have taken the place of its own.
func clearOwnMount(path string) (cleared bool, err error) {
	if cleared, err = clearMount(path); errors.Is(err, errTaken) {
		return cleared, nil
	}
	return cleared, err
}

// isDead says whether an error is that of a FUSE mount whose process is gone.
func isDead(err error) bool {
	return errors.Is(err, unix.ENOTCONN) || errors.Is(err, unix.ECONNABORTED)
}

// detach unmounts lazily: at once for everybody who comes, later for those who are in it.
func detach(path string) error {
	err := unix.Unmount(path, unix.MNT_DETACH)
	if !errors.Is(err, unix.EPERM) {
		if err != nil {
			return &os.PathError{Op: "unmount", Path: path, Err: err}
		}
		return nil
	}
	out, err := exec.Command("fusermount3", "-u", "-z", "--", path).CombinedOutput()
	if err != nil {
		return fmt.Errorf("unmount %s: %w: %s", path, err, bytes.TrimSpace(out))
	}
	return nil
}

// tally is what a tree consists of.
type tally struct {
	files, bytes int64
	incomplete   int      // folders of which the source has entries that are not shown
	examples     []string // the first of them, each with what it lacks and why
}

// maxExamples is how many incomplete folders are named.
const maxExamples = 5

// count walks the tree below root and adds up its files. With sync, every folder is compared with the source first, so
// that the masters know it all from then on. progress is called for each file.
func count(ctx context.Context, c cluster, root string, sync bool, progress func(files int64)) (t tally, err error) {
	for pending := []string{root}; len(pending) > 0; {
		dir := pending[len(pending)-1]
		pending = pending[:len(pending)-1]
		for info, err := range c.List(ctx, dir, client.StatOptions{Sync: sync}) {
			if err != nil {
				return t, err
			}
			if info.Dir {
				pending = append(pending, info.Path)
				continue
			}
			t.files++
			t.bytes += info.Length
			progress(t.files)
		}
		listed, err := c.Stat(ctx, dir, client.StatOptions{})
		if err != nil {
			return t, err
		}
		if why := listed.Omitted(); why != "" {
			if t.incomplete++; t.incomplete <= maxExamples {
				t.examples = append(t.examples, dir+": "+why)
			}
		}
	}
	return t, nil
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
