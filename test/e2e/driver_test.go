package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"goosefs/fuse"
	"goosefs/roles/csi"
	"goosefs/test/need"
	"goosefs/test/program"
	"goosefs/test/wait"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
)

// TestDriver has the driver of Kubernetes show a mount to programs that notice neither when the processes that serve it end, nor when
// the driver does. The servers have no rights.
func TestDriver(t *testing.T) {
	needDriver(t)
	root, home := publicDir(t), publicDir(t)
	newTree(t, root, 3<<20, "large/a", "large/b")
	growTree(t, filepath.Join(root, "small"), 20, 3, 1<<20)
	must(t, os.Mkdir(filepath.Join(root, writtenDir), 0o777))
	n := newDriverNode(t, root, home)

	driver := n.drive()
	if err := n.publishWithin(time.Second, "early", nil); status.Code(err) != codes.Unavailable || !strings.Contains(err.Error(), "nothing serves the dataset default/data") {
		t.Errorf("without a server: %v", err)
	}
	server := n.serve()
	must(t, n.publish("all", nil))
	must(t, n.publish("all", nil)) // kubelets say things twice
	must(t, n.publish("part", map[string]string{"path": "small"}))
	if err := sameNames(filepath.Join(root, "small"), n.target("part")); err != nil {
		t.Error(err)
	}
	if err := n.publish("none", map[string]string{"path": "no/such"}); status.Code(err) != codes.NotFound {
		t.Errorf("a path that does not exist: %v", err)
	}

	if err := os.WriteFile(filepath.Join(n.target("part"), "written"), nil, 0o644); !errors.Is(err, syscall.EROFS) {
		t.Errorf("a pod writes to a volume that is read-only: %v", err)
	}
	full, err := n.client.NodeGetVolumeStats(t.Context(), &spec.NodeGetVolumeStatsRequest{VolumeId: "default-data", VolumePath: n.target("all")})
	if err != nil || len(full.Usage) != 2 || full.Usage[0].Total <= 0 || full.Usage[0].Available > full.Usage[0].Total {
		t.Errorf("how full a volume is: %v, %v", full, err)
	}

	user := startMountUser(t, n.target("all"), root, 1)
	t.Log("the server's pod is deleted")
	server.Signal(syscall.SIGTERM)
	server.Wait(t)
	server = n.serve()
	t.Log("the server's pod is killed")
	server.Signal(syscall.SIGKILL)
	server.Wait(t)
	server = n.serve()
	t.Log("the driver is killed, and the server's pod deleted before there is another driver")
	driver.Signal(syscall.SIGKILL)
	driver.Wait(t)
	server.Signal(syscall.SIGTERM)
	server.Await(t, "waiting for the driver")
	driver = n.drive()
	server.Wait(t)
	server = n.serve()
	t.Log("the driver is replaced")
	driver.Signal(syscall.SIGTERM)
	if code := driver.Wait(t); code != 0 {
		t.Errorf("the driver ended with %d", code)
	}
	driver = n.drive()
	driver.Await(t, "a server has given its mount back")
	must(t, n.publish("late", nil))
	user.end()
	if strings.Contains(server.Out.String(), "passthrough is not available") {
		t.Error("the driver does not give the kernel files for a server without rights")
	}

	// The mount ends when it has neither a server nor users.
	n.unpublish("late", "all")
	server.Signal(syscall.SIGTERM)
	server.Wait(t)
	driver.Await(t, "a mount waits for its next server")
	if mountedAt(n.point()) == "" {
		t.Error("the mount has ended, though a pod uses it")
	}
	n.unpublish("part", "part", "never")
	wait.Until(t, "nothing is mounted", func() bool { return mountedAt(n.point()) == "" })

	// A cluster that is removed takes its mount from pods.
	server = n.serve()
	must(t, n.publish("all", nil))
	held, err := os.Open(n.target("all"))
	must(t, err)
	defer held.Close()
	server.Signal(syscall.SIGTERM)
	server.Wait(t)
	end := func() *program.Process {
		return program.Start(t, "end", exec.Command(executable(t), "csi", "end", "--mounts", n.mounts, "default/data"))
	}
	if code := end().Wait(t); code != 0 {
		t.Fatalf("the command ends with code %d", code)
	}
	if _, err := held.ReadDir(-1); !errors.Is(err, syscall.ENOTCONN) {
		t.Errorf("a program that uses a mount which was ended: %v", err)
	}
	n.unpublish("all")

	// It does so also if the driver is being replaced just then. The next one knows nothing of a mount that has no server.
	server = n.serve()
	must(t, n.publish("all", nil))
	for _, p := range []*program.Process{server, driver} {
		p.Signal(syscall.SIGTERM)
		p.Wait(t)
	}
	ending := end()
	ending.Await(t, "waiting for the driver")
	n.drive()
	if code := ending.Wait(t); code != 0 {
		t.Errorf("the command ends with code %d", code)
	}
	n.unpublish("all")
	if left, _ := filepath.Glob(n.mounts + "/default/data/*/*"); len(left) > 0 || mountedAt(n.point()) != "" {
		t.Errorf("left: %s", left)
	}
}

// With lazy_sync a pod's last changes may be in the mount's queue alone, so its end waits for the masters.
func TestDriverWaitsForTheQueue(t *testing.T) {
	needDriver(t)
	root := publicDir(t)
	n := newDriverNode(t, root, publicDir(t))
	n.drive()
	n.serve("lazy_sync")
	must(t, n.publish("all", nil))
	out := n.target("all") + "/out"
	for i := range 20 {
		must(t, os.MkdirAll(fmt.Sprint(out, "/", i), 0o755))
	}
	var resumed atomic.Bool
	n.cluster.Signal(syscall.SIGSTOP)
	time.AfterFunc(time.Second, func() {
		resumed.Store(true)
		n.cluster.Signal(syscall.SIGCONT)
	})
	must(t, os.Mkdir(out+"/last", 0o755))
	if n.unpublish("all"); !resumed.Load() {
		t.Error("the pod has ended while the masters lacked its last change")
	}
	wait.Until(t, "the store has the last change", func() bool { _, err := os.Stat(root + "/out/last"); return err == nil })
}

func needDriver(t *testing.T) {
	t.Helper()
	if os.Getenv("GOOSEFS_TEST_DRIVER") == "" {
		t.Skip("make test STEPS=test-kubernetes runs this")
	}
	need.Mount(t)
	need.Root(t)
	if !fuse.CanOutlive() {
		program.Need(t, errors.New("a mount ends with its process before Linux 6.9"))
	}
}

// driverNode has what the driver needs of a Kubernetes node, and a cluster.
type driverNode struct {
	t               *testing.T
	kubelet, mounts string
	masters         string
	home            string
	client          spec.NodeClient
	cluster         *program.Process
}

func newDriverNode(t *testing.T, root, home string) *driverNode {
	const host = "127.79.0.1" // where nobody else takes a port
	port := freePort(t)
	properties := defines([]string{
		"goosefs.master.hostname=" + host, "goosefs.worker.hostname=" + host,
		fmt.Sprintf("goosefs.master.rpc.port=%d", port), fmt.Sprintf("goosefs.master.embedded.journal.port=%d", freePort(t)),
		fmt.Sprintf("goosefs.worker.rpc.port=%d", freePort(t)),
	})
	cluster := exec.Command(executable(t), append(append([]string{"local", "--dir", filepath.Join(home, "cluster")}, properties...), root)...)
	cluster.Env = environment("GOOSEFS_CONF_DIR=" + home)
	n := &driverNode{t: t, kubelet: filepath.Join(home, "kubelet"), mounts: filepath.Join(home, "mounts"), home: home, masters: fmt.Sprintf("%s:%d", host, port)}
	n.cluster = program.Start(t, "local", cluster)
	n.cluster.Await(t, "goosefs serves")
	must(t, os.MkdirAll(filepath.Join(n.kubelet, "plugins_registry"), 0o755))
	must(t, os.MkdirAll(filepath.Join(n.kubelet, "pods"), 0o755))
	conn, err := grpc.NewClient("unix://"+filepath.Join(n.kubelet, "plugins_registry", csi.Name+".sock"), grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	n.client = spec.NewNodeClient(conn)
	t.Cleanup(func() {
		targets, _ := filepath.Glob(n.kubelet + "/pods/*")
		for _, at := range append(targets, n.point()) {
			for range 2 { // an image, and what it covers
				if mountedAt(at) != "" {
					unmount(at)
				}
			}
		}
	})
	return n
}

func (n *driverNode) point() string { return filepath.Join(n.mounts, "default/data/goosefs-fuse") }

func (n *driverNode) target(volume string) string { return filepath.Join(n.kubelet, "pods", volume) }

// drive starts a driver.
func (n *driverNode) drive(flags ...string) *program.Process {
	n.t.Helper()
	p := program.Start(n.t, "driver", exec.Command(executable(n.t), append([]string{"csi", "--node", "node", "--kubelet", n.kubelet, "--mounts", n.mounts}, flags...)...))
	p.Await(n.t, "the driver is up")
	return p
}

// serve starts a server for the mount, without any capability.
func (n *driverNode) serve(options ...string) *program.Process {
	n.t.Helper()
	cmd := exec.Command("setpriv", "--no-new-privs", "--bounding-set=-all", "--inh-caps=-all", executable(n.t), "fuse",
		"-Dgoosefs.master.rpc.addresses="+n.masters, "-Dgoosefs.work.dir="+n.home, "--driver", n.mounts, "-o", strings.Join(append(options, "rw"), ","), "default/data")
	cmd.Env = environment("GOOSEFS_CONF_DIR=" + n.home)
	p := program.Start(n.t, "server", cmd)
	p.Await(n.t, "mount is up")
	return p
}

// publish shows the dataset, or a part of it, to a pod.
func (n *driverNode) publish(volume string, attributes map[string]string) error {
	return n.publishWithin(time.Minute, volume, attributes)
}

func (n *driverNode) publishWithin(limit time.Duration, volume string, attributes map[string]string) error {
	about := map[string]string{"dataset": "data", "namespace": "default"}
	for name, value := range attributes {
		about[name] = value
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	_, err := n.client.NodePublishVolume(ctx, &spec.NodePublishVolumeRequest{
		VolumeId: "default-data", TargetPath: n.target(volume), VolumeContext: about, Readonly: volume == "part",
		VolumeCapability: &spec.VolumeCapability{AccessType: &spec.VolumeCapability_Mount{Mount: &spec.VolumeCapability_MountVolume{}}},
	}, grpc.WaitForReady(true))
	return err
}

func (n *driverNode) unpublish(volumes ...string) {
	n.t.Helper()
	for _, volume := range volumes {
		_, err := n.client.NodeUnpublishVolume(context.Background(), &spec.NodeUnpublishVolumeRequest{VolumeId: "default-data", TargetPath: n.target(volume)}, grpc.WaitForReady(true))
		must(n.t, err)
		if _, err := os.Lstat(n.target(volume)); !errors.Is(err, os.ErrNotExist) {
			n.t.Errorf("the target of %s is left: %v", volume, err)
		}
	}
}
