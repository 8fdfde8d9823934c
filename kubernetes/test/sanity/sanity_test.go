package sanity

import (
	"bufio"
	"context"
	"flag"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/kubernetes-csi/csi-test/v5/pkg/sanity"
	"github.com/onsi/ginkgo/v2"
	"github.com/onsi/gomega"
	"google.golang.org/grpc"
)

var program = flag.String("program", "", "goosefs; empty: nothing is tested")

// TestSanity has goosefs csi pass the suite of kubernetes-csi, in what concerns nodes: the operator makes volumes, and no driver.
func TestSanity(t *testing.T) {
	if *program == "" {
		t.Skip("make test STEPS=test-kubernetes runs this")
	}
	folder := t.TempDir()
	in := func(name string) string { return filepath.Join(folder, name) }
	socket := in("kubelet/plugins_registry/csi.goosefs.io.sock")
	for _, name := range []string{"data", "conf", "kubelet/plugins_registry"} {
		if err := os.MkdirAll(in(name), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("GOOSEFS_CONF_DIR", in("conf"))
	const host = "127.81.0.1" // where nobody else takes a port
	start(t, "goosefs serves", "local", "--dir", in("state"), "-Dgoosefs.master.hostname="+host, "-Dgoosefs.worker.hostname="+host, in("data"))
	start(t, "the driver is up", "csi", "--node", "node", "--kubelet", in("kubelet"), "--mounts", in("mounts"))
	start(t, "mount is up", "fuse", "--driver", in("mounts"), "-Dgoosefs.master.hostname="+host, "-Dgoosefs.work.dir="+in("state"), "default/data")

	controller, err := net.Listen("unix", in("controller"))
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	spec.RegisterControllerServer(server, operator{})
	spec.RegisterIdentityServer(server, operator{})
	go server.Serve(controller)
	defer server.Stop()

	config := sanity.NewTestConfig()
	config.Address, config.ControllerAddress = "unix://"+socket, "unix://"+in("controller")
	config.TargetPath, config.StagingPath = in("target"), in("staging")
	suite := sanity.GinkgoTest(&config)
	defer suite.Finalize()
	gomega.RegisterFailHandler(ginkgo.Fail)
	which, report := ginkgo.GinkgoConfiguration()
	which.FocusStrings = []string{"Identity Service", "Node Service"}
	ginkgo.RunSpecs(t, "goosefs csi", which, report)
}

// start starts goosefs, waits until it says something, and ends it with the test.
func start(t *testing.T, says string, args ...string) {
	t.Helper()
	cmd := exec.Command(*program, args...)
	out, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stdout, cmd.Stderr = in, in
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	in.Close()
	t.Cleanup(func() {
		cmd.Process.Signal(os.Interrupt)
		if err := cmd.Wait(); err != nil {
			t.Errorf("goosefs %s: %v", args[0], err)
		}
	})
	said := ""
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if said += lines.Text() + "\n"; strings.Contains(lines.Text(), says) {
			go io.Copy(io.Discard, out)
			return
		}
	}
	t.Fatalf("goosefs %s ended:\n%s", args[0], said)
}

// operator makes volumes as the operator does. The suite wants to know who it is.
type operator struct {
	spec.UnimplementedControllerServer
	spec.UnimplementedIdentityServer
}

func (operator) CreateVolume(_ context.Context, r *spec.CreateVolumeRequest) (*spec.CreateVolumeResponse, error) {
	return &spec.CreateVolumeResponse{Volume: &spec.Volume{VolumeId: r.Name, VolumeContext: map[string]string{"namespace": "default", "dataset": "data"}}}, nil
}

func (operator) DeleteVolume(context.Context, *spec.DeleteVolumeRequest) (*spec.DeleteVolumeResponse, error) {
	return &spec.DeleteVolumeResponse{}, nil
}

func (operator) GetPluginInfo(context.Context, *spec.GetPluginInfoRequest) (*spec.GetPluginInfoResponse, error) {
	return &spec.GetPluginInfoResponse{Name: "operator.goosefs.io", VendorVersion: "1"}, nil
}

func (operator) GetPluginCapabilities(context.Context, *spec.GetPluginCapabilitiesRequest) (*spec.GetPluginCapabilitiesResponse, error) {
	return &spec.GetPluginCapabilitiesResponse{}, nil
}

func (operator) Probe(context.Context, *spec.ProbeRequest) (*spec.ProbeResponse, error) {
	return &spec.ProbeResponse{}, nil
}
