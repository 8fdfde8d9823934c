package clients

import (
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"goosefs/internal/host"
	"goosefs/internal/wire/auth"
	"goosefs/test/costest"
	"goosefs/test/program"
)

// boto3, pyarrow, DuckDB, rclone and a mount read what each of them writes (s3/test_s3.py): in a folder, and in a bucket. Afterwards each
// store has just what the namespace has.
func TestS3(t *testing.T) {
	executable(t)
	python := filepath.Join(installed(t, "s3"), "bin", "python")
	rclone, err := exec.LookPath("../../bin/stores/bin/rclone") // of test/tools/prepare
	program.Need(t, err)
	rclone, err = filepath.Abs(rclone)
	must(t, err)
	c := start(t, 1, 2)
	bucket := costest.Start(t)
	c.createNamespace(bucket, "")
	cmd := exec.CommandContext(t.Context(), python, "-B", "-m", "unittest", "test_s3")
	cmd.Dir = "s3"
	// Nothing of the test's environment gets through: it may have other keys, and HTTP proxies.
	cmd.Env = append(c.accessKey(), "HOME="+t.TempDir(), "AWS_REGION=us-east-1", "AWS_EC2_METADATA_DISABLED=true",
		"TEST_PROXIES="+c.startProxy(0)+","+c.startProxy(1), "TEST_MOUNT="+c.mountPoint(), "TEST_RCLONE="+rclone)
	run(t, cmd)
	c.checkStores(t, bucket)
}

// startProxy starts an S3 proxy, and returns its host:port.
func (c *cluster) startProxy(i int) string {
	c.t.Helper()
	host, port := workerHost(i), fmt.Sprint(host.ReservePort(c.t))
	c.run("proxy", i, "goosefs.proxy.web.bind.host="+host, "goosefs.proxy.web.port="+port)
	for end := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		conn, err := net.Dial("tcp", net.JoinHostPort(host, port))
		if err == nil {
			must(c.t, conn.Close())
			return net.JoinHostPort(host, port)
		}
		if time.Now().After(end) {
			c.t.Fatal(err)
		}
	}
}

// accessKey issues a key for the test's user, as the two variables that S3 clients read.
func (c *cluster) accessKey() []string {
	c.t.Helper()
	out := c.goosefs("accesskey", "issue", auth.ProcessUser())
	variables := strings.Fields(out)
	if len(variables) != 2 {
		c.t.Fatalf("no key: %s", out)
	}
	return variables
}
