// Package s3test starts real S3 servers for tests: versitygw and rclone, which keep buckets in a folder, moto, which keeps them in
// memory, and SeaweedFS.
package s3test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/host"
	"goosefs/test/need"
	"goosefs/test/ufstest"
	"goosefs/ufs"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/notification"
)

// Gateway is a running server with its owner's keys.
type Gateway struct {
	Endpoint    string // host:port, on loopback
	Key, Secret string
	Owner       *minio.Client
	buckets     atomic.Int64
}

// Start starts a server that ends with the test. Without one on this machine the test is skipped, or fails where everything
// is to be tested. versioned makes versions possible.
func Start(t testing.TB, versioned bool) *Gateway {
	t.Helper()
	program := find(t, "versitygw", "test/tools/prepare")
	dir := t.TempDir()
	root, versions := filepath.Join(dir, "root"), filepath.Join(dir, "versions")
	if err := errors.Join(os.Mkdir(root, 0o755), os.Mkdir(versions, 0o755)); err != nil {
		t.Fatal(err)
	}
	g := newGateway(t)
	args := []string{"--port", g.Endpoint, "--quiet", "--virtual-domain", "s3.localhost", "posix"}
	if versioned {
		args = append(args, "--versioning-dir", versions)
	}
	server := exec.Command(program, append(args, root)...)
	server.Env = append(os.Environ(), "ROOT_ACCESS_KEY="+g.Key, "ROOT_SECRET_KEY="+g.Secret)
	g.serve(t, server)
	return g
}

// StartNotifying is [Start] for a server that posts its events to a URL, which must be served already.
func StartNotifying(t testing.TB, webhook string) *Gateway {
	t.Helper()
	program, g := find(t, "versitygw", "test/tools/prepare"), newGateway(t)
	server := exec.Command(program, "--port", g.Endpoint, "--quiet", "--event-webhook-url", webhook, "posix", t.TempDir())
	server.Env = append(os.Environ(), "ROOT_ACCESS_KEY="+g.Key, "ROOT_SECRET_KEY="+g.Secret)
	g.serve(t, server)
	return g
}

// StartMoto starts moto, which keeps buckets in memory, knows versions, and takes any key. It needs some seconds.
func StartMoto(t testing.TB) *Gateway {
	t.Helper()
	program := find(t, "clients/moto/bin/moto_server", "test/tools/clients")
	g := newGateway(t)
	host, port, _ := net.SplitHostPort(g.Endpoint)
	server := exec.Command(program, "-H", host, "-p", port)
	server.Env = append(os.Environ(), "AWS_EC2_METADATA_DISABLED=true", "AWS_ACCESS_KEY_ID="+g.Key, "AWS_SECRET_ACCESS_KEY="+g.Secret)
	g.serve(t, server)
	return g
}

// StartSeaweedFS starts SeaweedFS. It stores the first bytes only some ten seconds later.
func StartSeaweedFS(t testing.TB) *Gateway {
	t.Helper()
	program, dir := find(t, "stores/bin/weed", "test/tools/prepare"), t.TempDir()
	args := []string{
		"server", "-dir=.", "-ip=127.0.0.1", "-master.peers=none", "-master.telemetry=false", "-master.volumeSizeLimitMB=256",
		"-volume.max=16", "-volume.minFreeSpace=0", "-filer.localSocket=filer.sock", "-s3", "-s3.localSocket=s3.sock", "-s3.port.iceberg=0",
	}
	g := newGateway(t)
	_, s3Port, _ := strings.Cut(g.Endpoint, ":")
	args = append(args, "-s3.port="+s3Port)
	for _, flag := range strings.Fields("s3.port.grpc master.port master.port.grpc volume.port volume.port.grpc filer.port filer.port.grpc") {
		args = append(args, fmt.Sprintf("-%s=%d", flag, host.ReservePort(t)))
	}
	server := exec.Command(program, args...)
	server.Dir = dir
	server.Env = append(os.Environ(), "AWS_ACCESS_KEY_ID="+g.Key, "AWS_SECRET_ACCESS_KEY="+g.Secret, "WEED_MASTER_VOLUME_GROWTH_COPY_1=1")
	g.serve(t, server)
	return g
}

// StartRclone starts rclone serve s3. The folders in root are its buckets.
func StartRclone(t testing.TB, root string) *Gateway {
	t.Helper()
	program, g := find(t, "stores/bin/rclone", "test/tools/prepare"), newGateway(t)
	g.serve(t, exec.Command(program, "serve", "s3", "--config", os.DevNull, "--addr", g.Endpoint, "--auth-key", g.Key+","+g.Secret, root))
	return g
}

// newGateway chooses an address.
func newGateway(t testing.TB) *Gateway {
	t.Helper()
	return &Gateway{Endpoint: host.ReservedAddress(t), Key: "owner", Secret: "owners-secret"}
}

// serve runs the server's program until the test ends, and waits until it answers.
func (g *Gateway) serve(t testing.TB, server *exec.Cmd) {
	t.Helper()
	var said bytes.Buffer
	server.Stdout, server.Stderr = &said, &said
	server.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		server.Process.Kill()
		server.Wait()
	})
	var err error
	g.Owner, err = minio.New(g.Endpoint, &minio.Options{Creds: credentials.NewStaticV4(g.Key, g.Secret, ""), Region: "us-east-1", MaxRetries: 1})
	if err != nil {
		t.Fatal(err)
	}
	patient := ufs.Retry{Attempts: 1000, Base: 20 * time.Millisecond, Max: 100 * time.Millisecond, Budget: 60 * time.Second}
	err = patient.Do(t.Context(), func() error {
		_, err := g.Owner.ListBuckets(t.Context())
		if err != nil {
			return &ufs.Reason{Errno: syscall.EAGAIN, Text: err.Error(), Temporary: true}
		}
		return nil
	})
	if err != nil {
		server.Process.Kill()
		server.Wait()
		t.Fatalf("%s does not answer: %v\n%s", server.Path, err, said.String())
	}
}

// find finds a server's program: in bin, at the top of the module that the test is in, or where the shell would.
func find(t testing.TB, name, by string) string {
	t.Helper()
	need.Long(t, "needs an installed server")
	dir, err := os.Getwd()
	for err == nil && dir != "/" {
		if _, top := os.Stat(filepath.Join(dir, "go.mod")); top == nil {
			break
		}
		dir = filepath.Dir(dir)
	}
	program := filepath.Join(dir, "bin", name)
	if _, err := os.Stat(program); err == nil {
		return program
	}
	if program, err = exec.LookPath(filepath.Base(name)); err == nil {
		return program
	}
	if missing := "no " + filepath.Base(name) + ": run " + by; os.Getenv("GOOSEFS_TEST_ALL") == "1" {
		t.Fatal(missing)
	} else {
		t.Skip(missing)
	}
	return ""
}

// Bucket makes a new bucket.
func (g *Gateway) Bucket(t testing.TB) string {
	t.Helper()
	name := fmt.Sprintf("bucket-%d", g.buckets.Add(1))
	if err := g.Owner.MakeBucket(t.Context(), name, minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	return name
}

// Put puts an object as the server's owner.
func (g *Gateway) Put(ctx context.Context, bucket, key string, data []byte) error {
	_, err := g.Owner.PutObject(ctx, bucket, key, bytes.NewReader(data), int64(len(data)), minio.PutObjectOptions{DisableContentSha256: true})
	return err
}

// Get is an object as the server's owner sees it.
func (g *Gateway) Get(ctx context.Context, bucket, key string) ([]byte, error) {
	o, err := g.Owner.GetObject(ctx, bucket, key, minio.GetObjectOptions{})
	if err != nil {
		return nil, err
	}
	defer o.Close()
	return io.ReadAll(o)
}

// Hands are what the owner of a bucket does behind a mount's back. prefix begins all keys.
func Hands(owner *minio.Client, bucket, prefix string) ufstest.Fixture {
	check := func(t testing.TB, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	put := func(t testing.TB, key string, data []byte) {
		t.Helper()
		_, err := owner.PutObject(t.Context(), bucket, key, bytes.NewReader(data), int64(len(data)), minio.PutObjectOptions{DisableContentSha256: true})
		check(t, err)
	}
	return ufstest.Fixture{
		Modeless: true,
		Put:      func(t testing.TB, name string, data []byte) { t.Helper(); put(t, prefix+name, data) },
		Mkdir:    func(t testing.TB, name string) { t.Helper(); put(t, prefix+name+"/", nil) },
		Remove: func(t testing.TB, name string) {
			t.Helper()
			ctx := context.WithoutCancel(t.Context())
			for o := range owner.ListObjectsIter(ctx, bucket, minio.ListObjectsOptions{Prefix: prefix + name, Recursive: true}) {
				check(t, o.Err)
				if o.Key == prefix+name || strings.HasPrefix(o.Key, prefix+name+"/") {
					check(t, owner.RemoveObject(ctx, bucket, o.Key, minio.RemoveObjectOptions{}))
				}
			}
		},
	}
}

// StartOn is [Start] for buckets that a folder has already, with a given address and keys.
func StartOn(t testing.TB, root, endpoint, key, secret string) *Gateway {
	t.Helper()
	g := &Gateway{Endpoint: endpoint, Key: key, Secret: secret}
	server := exec.Command(find(t, "versitygw", "test/tools/prepare"), "--port", endpoint, "--quiet", "posix", root)
	server.Env = append(os.Environ(), "ROOT_ACCESS_KEY="+key, "ROOT_SECRET_KEY="+secret)
	g.serve(t, server)
	return g
}

// NotifyQueue has a bucket send an event to an SQS queue for each object that is created or removed.
func (g *Gateway) NotifyQueue(ctx context.Context, bucket, queueARN string) error {
	return g.Owner.SetBucketNotification(ctx, bucket, notification.Configuration{QueueConfigs: []notification.QueueConfig{{
		Config: notification.Config{ID: "all", Events: []notification.EventType{notification.ObjectCreatedAll, notification.ObjectRemovedAll}},
		Queue:  queueARN,
	}}})
}

// Remove removes an object as the server's owner.
func (g *Gateway) Remove(ctx context.Context, bucket, key string) error {
	return g.Owner.RemoveObject(ctx, bucket, key, minio.RemoveObjectOptions{})
}
