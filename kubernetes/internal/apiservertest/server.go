// Package apiservertest starts etcd and a real API server on loopback, for tests. It needs no root. There are no nodes and no
// controllers: no pod runs, no claim is bound, and no garbage is collected.
package apiservertest

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/host"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/util/keyutil"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// The versions of Kubernetes that Start takes.
const (
	Oldest = "1.18"
	Middle = "1.25"
	Newest = "1.34"
)

// Server is a running API server.
type Server struct {
	// Config and Client are an administrator's. The client has no cache.
	Config *rest.Config
	Client client.WithWatch
	// Programs is the folder with the kubectl of this version. That of Newest has helm too, unless it was built from source.
	Programs string
	// Module is the folder of the module kubernetes, which has the chart and the kustomization.
	Module string

	folder string
	last   *os.Process // that run has started: in the end, the API server
}

// Start starts a server that has the project's CRDs and ends with the test. This takes some seconds, so subtests should share
// one, each in its own namespace. It skips the test with -short, and where the version cannot be installed.
func Start(t testing.TB, version string) *Server {
	t.Helper()
	s := StartEmpty(t, version)
	s.Must(t, "apply", "-f", filepath.Join(s.Module, "chart/crds"))
	s.AwaitCRDs(t)
	return s
}

// StartEmpty is Start without the CRDs.
func StartEmpty(t testing.TB, version string) *Server {
	t.Helper()
	if testing.Short() {
		t.Skip("-short starts no API server")
	}
	s := &Server{Module: module(t), folder: t.TempDir()}
	s.Programs = Install(t, version)
	host, ports := Addresses(t, 3)
	etcd, peer := "http://"+host+":"+ports[0], "http://"+host+":"+ports[1]
	key, err := keyutil.MakeEllipticPrivateKeyPEM()
	check(t, err)
	token := rand.Text()
	kubeconfig := fmt.Sprintf(`{"apiVersion": "v1", "kind": "Config", "current-context": "test",
"clusters": [{"name": "test", "cluster": {"server": "https://%s:%s", "certificate-authority": "apiserver.crt"}}],
"users": [{"name": "admin", "user": {"token": %q}}],
"contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}]}`, host, ports[2], token)
	for name, text := range map[string]string{"accounts.key": string(key), "tokens": token + ",admin,admin,system:masters\n", "kubeconfig": kubeconfig} {
		check(t, os.WriteFile(filepath.Join(s.folder, name), []byte(text), 0o600))
	}

	etcdEnded := s.run(t, "etcd", "--data-dir=etcd.data", "--unsafe-no-fsync", "--listen-client-urls="+etcd, "--advertise-client-urls="+etcd,
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster=default="+peer)
	args := []string{
		"--etcd-servers=" + etcd, "--bind-address=" + host, "--advertise-address=" + host, "--secure-port=" + ports[2], "--cert-dir=.",
		"--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.2.0.0/16", "--allow-privileged",
		"--token-auth-file=tokens", "--authorization-mode=RBAC", "--service-account-issuer=https://kubernetes.default.svc",
		"--service-account-key-file=accounts.key", "--service-account-signing-key-file=accounts.key",
		// A webhook is then called at its endpoints, and there are none. Otherwise the call would leave the host.
		"--enable-aggregator-routing",
		// These need controllers: one makes service accounts, the other removes the finalizers of claims and volumes.
		"--disable-admission-plugins=ServiceAccount,StorageObjectInUseProtection",
	}
	if version == Oldest {
		args = append(args, "--insecure-port=0")
	}
	ended := s.run(t, "kube-apiserver", args...)
	Await(t, "the API server is ready", func() error {
		select {
		case <-etcdEnded:
			t.Fatalf("etcd has ended:\n%s", s.log("etcd"))
		case <-ended:
			t.Fatalf("the API server has ended:\n%s", s.log("kube-apiserver"))
		default:
		}
		if s.Config, err = clientcmd.BuildConfigFromFlags("", s.Kubeconfig()); err != nil {
			return err // the server has not written its certificate yet
		}
		s.Config.QPS, s.Config.WarningHandler = -1, rest.NoWarnings{}
		return ready(s.Config)
	})
	s.Client, err = client.NewWithWatch(s.Config, client.Options{})
	check(t, err)
	return s
}

func ready(config *rest.Config) error {
	c, err := rest.HTTPClientFor(config)
	if err != nil {
		return err
	}
	for _, path := range []string{"/readyz", "/api/v1/namespaces/default"} {
		answer, err := c.Get(config.Host + path)
		if err != nil {
			return err
		}
		answer.Body.Close()
		if answer.StatusCode != 200 {
			return fmt.Errorf("%s: %s", path, answer.Status)
		}
	}
	return nil
}

// module finds the module kubernetes above the folder in which the test runs.
func module(t testing.TB) string {
	t.Helper()
	folder, err := os.Getwd()
	check(t, err)
	for ; folder != "/"; folder = filepath.Dir(folder) {
		if _, err := os.Stat(filepath.Join(folder, "kustomization.yaml")); err == nil {
			return folder
		}
	}
	t.Fatal("the test does not run below the folder kubernetes")
	return ""
}

// Install returns the folder with the programs of a version. It skips the test where they cannot be had.
func Install(t testing.TB, version string) string {
	t.Helper()
	var said strings.Builder
	c := exec.Command(filepath.Join(module(t), "test/node/install"), version)
	c.Stderr = &said
	out, err := c.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == 3 && os.Getenv("GOOSEFS_TEST_ALL") != "1" {
		t.Skip(strings.TrimSpace(said.String()))
	}
	if err != nil {
		t.Fatalf("install Kubernetes %s: %v\n%s", version, err, &said)
	}
	return strings.TrimSpace(string(out))
}

// Addresses returns a random loopback address, and ports that are reserved until the test ends.
func Addresses(t testing.TB, count int) (address string, reserved []string) {
	t.Helper()
	var b [3]byte
	rand.Read(b[:])
	address = net.IPv4(127, 128|b[0]&63, b[1], 1+b[2]%254).String()
	for range count {
		reserved = append(reserved, fmt.Sprint(host.ReservePort(t)))
	}
	return address, reserved
}

// run spawns a program of the server's version, with a log in the server's folder.
func (s *Server) run(t testing.TB, name string, args ...string) <-chan struct{} {
	t.Helper()
	log, err := os.Create(filepath.Join(s.folder, name+".log"))
	check(t, err)
	defer log.Close()
	c := exec.Command(filepath.Join(s.Programs, name), args...)
	c.Env = []string{} // no proxy, and no ETCD_ settings
	c.Dir, c.Stdout, c.Stderr = s.folder, log, log
	ended := Spawn(t, c)
	s.last = c.Process
	return ended
}

// Stall keeps the API server from answering for a time.
func (s *Server) Stall(t testing.TB, d time.Duration) {
	t.Helper()
	check(t, s.last.Signal(syscall.SIGSTOP))
	time.Sleep(d)
	check(t, s.last.Signal(syscall.SIGCONT))
}

func (s *Server) log(name string) []byte {
	text, _ := os.ReadFile(filepath.Join(s.folder, name+".log"))
	return text[max(0, len(text)-4000):]
}

// Await waits until done returns nil. After three minutes the test fails with the last error.
func Await(t testing.TB, what string, done func() error) {
	t.Helper()
	for end := time.Now().Add(3 * time.Minute); ; time.Sleep(100 * time.Millisecond) {
		err := done()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("not in time: %s: %v", what, err)
		}
	}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Spawn starts a program that ends with the test, even if the test's process is killed. The channel is closed when it has ended, and
// c.ProcessState then says how.
func Spawn(t testing.TB, c *exec.Cmd) <-chan struct{} {
	t.Helper()
	c.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	started, ended := make(chan error), make(chan struct{})
	go func() {
		defer close(ended)
		// The kernel sends the signal when the thread ends that started the program. The lock keeps other goroutines from ending this
		// thread. Without the unlock it would end here, and kill the programs that others have started on it before.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		started <- c.Start()
		c.Wait()
	}()
	check(t, <-started)
	t.Cleanup(func() {
		c.Process.Kill()
		<-ended
	})
	return ended
}

// Kubeconfig is the file for an administrator's programs.
func (s *Server) Kubeconfig() string { return filepath.Join(s.folder, "kubeconfig") }

// Kubectl runs the kubectl of the server's version with this standard input, and returns all that it prints.
func (s *Server) Kubectl(input string, args ...string) (string, error) {
	program := filepath.Join(s.Programs, "kubectl")
	if _, err := exec.LookPath(program); err != nil {
		program = "kubectl" // the build from source has none
	}
	// Its own limit for the schema is 32 s, which a new server on a busy machine exceeds.
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	c := exec.CommandContext(ctx, program, append([]string{"--kubeconfig=" + s.Kubeconfig(), "--request-timeout=3m"}, args...)...)
	c.Env = append(c.Environ(), "HOME="+s.folder) // for its cache
	c.Stdin = strings.NewReader(input)
	out, err := c.CombinedOutput()
	return string(out), err
}

// Must runs a kubectl that has to succeed.
func (s *Server) Must(t testing.TB, args ...string) string {
	t.Helper()
	out, err := s.Kubectl("", args...)
	if err != nil {
		t.Fatalf("kubectl %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// Apply applies YAML documents, as kubectl apply does.
func (s *Server) Apply(t testing.TB, documents ...string) {
	t.Helper()
	if out, err := s.Kubectl("---\n"+strings.Join(documents, "\n---\n"), "apply", "-f", "-"); err != nil {
		t.Fatalf("kubectl apply: %v\n%s", err, out)
	}
}

// AwaitCRDs waits until the project's kinds are served.
func (s *Server) AwaitCRDs(t testing.TB) {
	t.Helper()
	for _, kind := range []string{"DatasetList", "GooseFSRuntimeList", "DataLoadList", "DataBackupList"} {
		list := &unstructured.UnstructuredList{Object: map[string]any{"apiVersion": "data.fluid.io/v1alpha1", "kind": kind}}
		Await(t, kind+" is served", func() error { return s.Client.List(t.Context(), list) })
	}
}

// AsOperator installs the operator's rights, and returns a configuration that has no others.
func (s *Server) AsOperator(t testing.TB) *rest.Config {
	t.Helper()
	s.Must(t, "apply", "-f", filepath.Join(s.Module, "namespace.yaml"), "-f", filepath.Join(s.Module, "chart/operator/rights.yaml"))
	config := rest.CopyConfig(s.Config)
	config.Impersonate.UserName = "system:serviceaccount:goosefs-system:goosefs-operator"
	c, err := client.New(config, client.Options{})
	check(t, err)
	list := &unstructured.UnstructuredList{Object: map[string]any{"apiVersion": "data.fluid.io/v1alpha1", "kind": "DatasetList"}}
	Await(t, "the rights hold", func() error { return c.List(t.Context(), list) })
	return config
}
