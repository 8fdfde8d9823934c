package speed

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"goosefs/test/fusetest"
	"goosefs/test/s3test"

	"github.com/minio/minio-go/v7"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// What minio-go moves at once: so many ranges, or parts, of so many bytes each. More of them, or larger ones, are no faster here.
const (
	rangesAtOnce = 4
	rangeLength  = 16 << 20
)

// TestTransfers reads and writes an S3 server on this host by minio-go, and through goosefs.
func TestTransfers(t *testing.T) {
	s := said(t)
	if s.program == "" {
		t.Skip("only with -program: see go doc")
	}
	size, rounds := int64(1<<30), 5
	if s.quick {
		size, rounds = 128<<20, 3
	}
	home := publicDir(t)
	source := filepath.Join(home, "source")
	f, err := os.Create(source)
	must(t, err)
	_, err = io.CopyN(f, rand.Reader, size)
	must(t, err)
	must(t, f.Close())

	store := s3test.Start(t, false)
	core := minio.Core{Client: store.Owner}
	bucket := store.Bucket(t)
	minioWrite(t, store.Owner, bucket, objectName, source)
	dir, call := bucketMount(t, s.program, store, bucket)
	rate := func(did func()) float64 {
		unix.Sync() // what the one before left to do is not to disturb
		warmMemory(t, home, 3*size/2)
		began := time.Now()
		did()
		return float64(size) / time.Since(began).Seconds() / 1e6
	}
	firstRead := func(flags int) float64 {
		var f *os.File
		defer func() { // nothing stays cached
			must(t, errors.Join(unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close()))
			call("fs", "free", "/speed/"+objectName)
		}()
		return rate(func() {
			f, err = os.OpenFile(filepath.Join(dir, objectName), flags, 0)
			must(t, err)
			if n, err := readToEnd(f); err != nil || n != size {
				t.Fatalf("%d bytes of %d, %v", n, size, err)
			}
		})
	}
	var read, direct, ceiling, written pair
	for round := range rounds {
		minioRead(t, core, bucket, objectName, size, "") // the server has it in memory, for all alike
		saved := rate(func() { minioRead(t, core, bucket, objectName, size, filepath.Join(home, "saved")) })
		must(t, os.Remove(filepath.Join(home, "saved")))
		read.minio, read.mount = append(read.minio, saved), append(read.mount, firstRead(os.O_RDONLY))
		direct.minio, direct.mount = append(direct.minio, saved), append(direct.mount, firstRead(unix.O_DIRECT))
		idle, unmount := fusetest.MountIdleFile(t, size)
		ceiling.minio, ceiling.mount = append(ceiling.minio, saved), append(ceiling.mount, rate(func() {
			reader := exec.Command("dd", "if="+idle, "of=/dev/null", "bs=1M")
			must(t, reader.Start())
			minioRead(t, core, bucket, objectName, size, filepath.Join(home, "saved"))
			must(t, reader.Wait())
		}))
		must(t, unmount())
		must(t, os.Remove(filepath.Join(home, "saved")))

		key := fmt.Sprint("written-", round)
		written.minio = append(written.minio, rate(func() { minioWrite(t, store.Owner, bucket, key, source) }))
		must(t, store.Owner.RemoveObject(t.Context(), bucket, key, minio.RemoveObjectOptions{}))
		written.mount = append(written.mount, rate(func() { call("fs", "copyFromLocal", source, "/speed/"+key) }))
		if o, err := store.Owner.StatObject(t.Context(), bucket, key, minio.StatObjectOptions{}); err != nil || o.Size != size {
			t.Fatalf("the bucket has %d bytes of %d, %v", o.Size, size, err)
		}
		call("fs", "rm", "/speed/"+key)
	}
	for _, line := range []struct {
		what string
		pair
	}{{"first read, beside a download into a file", read}, {"the same with O_DIRECT", direct}, {"write, beside an upload in parts", written}} {
		t.Logf("%s: minio-go %.0f MB/s, goosefs %.0f, %s", line.what, middle(line.minio), middle(line.mount), line.pair.part())
	}
	t.Logf("the download, while as many bytes are read from a mount that does no work: %.0f MB/s, %s", middle(ceiling.mount), ceiling.part())
}

// pair has the rates of one transfer, a value a round: through goosefs, and by minio-go just before.
type pair struct{ mount, minio []float64 }

// part is the ratio of the two.
func (p pair) part() string {
	var ratios []float64
	for i := range p.mount {
		ratios = append(ratios, p.mount[i]/p.minio[i])
	}
	return spread(ratios...)
}

const objectName = "read"

// bucketMount is a cluster of `goosefs up` with a bucket.
func bucketMount(t *testing.T, program string, store *s3test.Gateway, bucket string) (dir string, call func(args ...string)) {
	home := publicDir(t)
	manifest := filepath.Join(home, "manifest.yaml")
	must(t, os.WriteFile(manifest, fmt.Appendf(nil, `apiVersion: data.fluid.io/v1alpha1
kind: Dataset
metadata: {name: speed}
spec:
  accessModes: [ReadWriteMany]
  mounts:
    - mountPoint: s3://%s/
      name: speed
      options: {fs.s3a.endpoint: "http://%s", aws.accessKeyId: %s, aws.secretKey: %s}
---
apiVersion: data.fluid.io/v1alpha1
kind: GooseFSRuntime
metadata: {name: speed}
spec:
  replicas: 1
  tieredstore:
    levels:
      - {mediumtype: SSD, path: %s/tier, quota: 20G, high: "0.95", low: "0.7"}
  master: {replicas: 1}
`, bucket, store.Endpoint, store.Key, store.Secret, home), 0o600))
	dir = filepath.Join(home, "mnt", "speed")
	at := filepath.Join(home, "goosefs")
	serve(t, func() bool {
		_, err := os.Stat(filepath.Join(dir, objectName))
		return err == nil
	}, program, "up", "-f", manifest, "--dir", at, "--mount", filepath.Join(home, "mnt"), "--read", "0")
	return dir, func(args ...string) {
		t.Helper()
		command(t, "env", append([]string{"GOOSEFS_CONF_DIR=" + filepath.Join(at, "conf"), program}, args...)...)
	}
}

// minioRead reads an object in parallel ranges, each by a request of its own, into a file or nowhere.
func minioRead(t *testing.T, core minio.Core, bucket, key string, size int64, file string) {
	t.Helper()
	var to *os.File
	if file != "" {
		var err error
		to, err = os.Create(file)
		must(t, err)
		defer to.Close()
	}
	ranges, ctx := errgroup.WithContext(t.Context())
	ranges.SetLimit(rangesAtOnce)
	for off := int64(0); off < size; off += rangeLength {
		ranges.Go(func() error { return minioRange(ctx, core, bucket, key, off, min(rangeLength, size-off), to) })
	}
	must(t, ranges.Wait())
}

func minioRange(ctx context.Context, core minio.Core, bucket, key string, off, n int64, to *os.File) error {
	var get minio.GetObjectOptions
	if err := get.SetRange(off, off+n-1); err != nil {
		return err
	}
	body, _, _, err := core.GetObject(ctx, bucket, key, get)
	if err != nil {
		return err
	}
	defer body.Close()
	out := io.Discard
	if to != nil {
		out = io.NewOffsetWriter(to, off)
	}
	got, err := io.CopyBuffer(struct{ io.Writer }{out}, struct{ io.Reader }{body}, make([]byte, 1<<20))
	if err == nil && got != n {
		err = io.ErrUnexpectedEOF
	}
	return err
}

// minioWrite uploads a file in parallel parts.
func minioWrite(t *testing.T, client *minio.Client, bucket, key, file string) {
	t.Helper()
	_, err := client.FPutObject(t.Context(), bucket, key, file, minio.PutObjectOptions{PartSize: rangeLength, NumThreads: rangesAtOnce})
	must(t, err)
}
