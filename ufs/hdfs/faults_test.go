package hdfs

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/host"
	"goosefs/test/ufstest"
	"goosefs/ufs"
	"goosefs/ufs/link"
)

// impatient makes a mount give up at once.
func impatient(u *UFS) *UFS {
	u.link = link.New(link.Options{Retry: ufs.Retry{Attempts: 2, Base: time.Millisecond}})
	return u
}

func write(t testing.TB, u ufs.UFS, name string, data []byte) ufs.Info {
	t.Helper()
	w, err := ufs.Create(t.Context(), u, name, 0o644)
	must(t, err)
	_, err = w.Write(data)
	must(t, err)
	info, err := w.Commit(t.Context())
	must(t, err)
	return info
}

// Another name node becomes active, then none is, then the first again.
func TestFailover(t *testing.T) {
	c := start(t)
	path, given := c.folder(t)
	u := mount(t, "hdfs://pair"+path, given)
	info := write(t, u, "f", ufstest.Bytes(1000))
	t.Cleanup(func() { c.do(t, "active", "0") })

	c.do(t, "active", "1")
	got, err := ufstest.Read(t.Context(), u, "f", info.Version, 0, 1000)
	if err != nil || !bytes.Equal(got, ufstest.Bytes(1000)) {
		t.Fatalf("from the second name node: %d bytes, %v", len(got), err)
	}
	must(t, ufstest.Rename(t.Context(), u, "f", "g"))

	c.do(t, "active", "none")
	impatient(u)
	_, err = u.Stat(t.Context(), "g")
	ufstest.WantErrno(t, err, syscall.EAGAIN)
	if !ufs.Retryable(err) || !strings.Contains(err.Error(), "no name node is active") {
		t.Error(err)
	}
	err = u.PutDir(t.Context(), "d", 0o755)
	ufstest.WantErrno(t, err, syscall.EAGAIN)

	c.do(t, "active", "0")
	if now, err := u.Stat(t.Context(), "g"); err != nil || now.Version != info.Version {
		t.Errorf("%+v, %v", now, err)
	}
}

// A name node that was restarted is found again, although connections to it were kept.
func TestRestart(t *testing.T) {
	c := start(t)
	path, given := c.folder(t)
	u := mount(t, "hdfs://localhost:"+c.do(t, "port", "0")+path, given)
	write(t, u, "f", []byte("x"))
	c.do(t, "restart", "0")
	c.do(t, "active", "0")
	if info, err := u.Stat(t.Context(), "f"); err != nil || info.Size != 1 {
		t.Errorf("%+v, %v", info, err)
	}
}

func TestSafeMode(t *testing.T) {
	c := start(t)
	f := c.fixture(t)
	f.Put(t, "f", []byte("x"))
	u := impatient(f.UFS.(*UFS))
	c.do(t, "safemode", "enter")
	t.Cleanup(func() { c.do(t, "safemode", "leave") })
	err := u.PutDir(t.Context(), "d", 0o755)
	ufstest.WantErrno(t, err, syscall.EAGAIN)
	if !strings.Contains(err.Error(), "safe mode") {
		t.Error(err)
	}
	_, err = ufs.Create(t.Context(), u, "g", 0o644)
	ufstest.WantErrno(t, err, syscall.EAGAIN)
	if _, err := u.Stat(t.Context(), "f"); err != nil {
		t.Errorf("reading in safe mode: %v", err)
	}
}

func TestQuota(t *testing.T) {
	c := start(t)
	path, given := c.folder(t)
	u := mount(t, "hdfs://pair"+path, given)
	c.do(t, "quota", path, "3", fmt.Sprint(int64(1)<<40))
	must(t, u.PutDir(t.Context(), "a", 0o755))
	must(t, u.PutDir(t.Context(), "b", 0o755))
	ufstest.WantErrno(t, u.PutDir(t.Context(), "c", 0o755), syscall.EDQUOT)
	must(t, u.Remove(t.Context(), "b"))

	c.do(t, "quota", path, "9", "1000") // less than a block
	w, err := ufs.Create(t.Context(), u, "f", 0o644)
	must(t, err)
	if _, err = w.Write(ufstest.Bytes(5000)); err == nil {
		_, err = w.Commit(t.Context())
	}
	ufstest.WantErrno(t, err, syscall.EDQUOT)
	w.Abort()
	if all, err := ufstest.Collect(t.Context(), u, ""); err != nil || len(all) != 1 {
		t.Errorf("after a refused file: %v, %v", all, err)
	}
}

func TestPermission(t *testing.T) {
	c := start(t)
	path, given := c.folder(t)
	c.put(t, path+"/open/f", []byte("x"))
	c.do(t, "chmod", path+"/open/f", "600")
	c.put(t, path+"/closed/f", []byte("x"))
	c.do(t, "chmod", path+"/closed", "700")
	given[optionUser] = "bob"
	u := mount(t, "hdfs://pair"+path, given)
	ctx := t.Context()

	err := u.PutDir(ctx, "d", 0o755)
	ufstest.WantErrno(t, err, syscall.EACCES)
	if !strings.Contains(err.Error(), "bob") {
		t.Errorf("the error does not say who: %v", err)
	}
	info, err := u.Stat(ctx, "open/f")
	must(t, err)
	_, err = ufstest.Read(ctx, u, "open/f", info.Version, 0, 1)
	ufstest.WantErrno(t, err, syscall.EACCES)
	_, err = u.Stat(ctx, "closed/f")
	ufstest.WantErrno(t, err, syscall.EACCES)
	_, err = ufstest.Collect(ctx, u, "closed")
	ufstest.WantErrno(t, err, syscall.EACCES)
	_, err = ufs.Create(ctx, u, "f", 0o644)
	ufstest.WantErrno(t, err, syscall.EACCES)
	ufstest.WantErrno(t, u.Remove(ctx, "open/f"), syscall.EACCES)
	ufstest.WantErrno(t, ufstest.Rename(ctx, u, "open/f", "open/g"), syscall.EACCES)
}

// What Hadoop says of a file is what we say, both ways.
func TestAttributes(t *testing.T) {
	c := start(t)
	path, given := c.folder(t)
	u := mount(t, "hdfs://pair"+path, given)
	c.put(t, path+"/f", ufstest.Bytes(77))
	c.do(t, "chown", path+"/f", "ann", "staff")
	c.do(t, "chmod", path+"/f", "640")
	info, err := u.Stat(t.Context(), "f")
	must(t, err)
	got := fmt.Sprintf("%s %s %s %d %d", info.Owner, info.Group, info.Mode.String()[1:], info.Size, info.ModTime.UnixMilli())
	if want := c.do(t, "stat", path+"/f"); got != want || info.Owner != "ann" {
		t.Errorf("%s, Hadoop says %s", got, want)
	}
	total, used, err := u.Capacity(t.Context())
	if err != nil || total <= 0 || used < 0 || used > total {
		t.Errorf("%d of %d, %v", used, total, err)
	}
}

// Hadoop's own client reads what was written, in several blocks, each on the data node's disk.
func TestDurable(t *testing.T) {
	c := start(t)
	path, given := c.folder(t)
	given["dfs.block.size"], given["dfs.replication"] = "1m", "1"
	u := mount(t, "hdfs://pair"+path, given)
	data := ufstest.Bytes(2<<20 + 12345)
	before, err := strconv.Atoi(c.do(t, "fsyncs"))
	must(t, err)
	info := write(t, u, "f", data)
	after, err := strconv.Atoi(c.do(t, "fsyncs"))
	must(t, err)
	if after-before < 3 {
		t.Errorf("3 blocks were flushed %d times", after-before)
	}
	if sum := c.do(t, "sum", path+"/f"); sum != fmt.Sprintf("%x", sha256.Sum256(data)) {
		t.Error("Hadoop reads something else")
	}
	got, err := ufstest.Read(t.Context(), u, "f", info.Version, 1<<20-10, 1<<20+20) // across two borders
	if err != nil || !bytes.Equal(got, data[1<<20-10:2<<20+10]) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
}

// A file that changes while it is read is ESTALE, and no byte of the new one is given out.
func TestChangeWhileRead(t *testing.T) {
	c := start(t)
	for change, do := range map[string]func(path string){
		"replace": func(path string) { c.put(t, path, bytes.Repeat([]byte{1}, 4<<20)) },
		"append":  func(path string) { c.send(t, []byte("more"), "append", path, "4") },
		"remove":  func(path string) { c.do(t, "remove", path) },
	} {
		t.Run(change, func(t *testing.T) {
			path, given := c.folder(t)
			u := mount(t, "hdfs://pair"+path, given)
			data := ufstest.Bytes(4 << 20)
			c.put(t, path+"/f", data)
			info, err := u.Stat(t.Context(), "f")
			must(t, err)
			r, err := u.Open(t.Context(), "f", info.Version, 0, info.Size)
			must(t, err)
			defer r.Close()
			got := make([]byte, 1000)
			_, err = io.ReadFull(r, got)
			must(t, err)
			do(path + "/f")
			rest, err := io.ReadAll(r)
			ufstest.WantErrno(t, err, syscall.ESTALE, syscall.ENOENT)
			if got = append(got, rest...); !bytes.HasPrefix(data, got) || len(got) == len(data) {
				t.Errorf("%d bytes were given out, not all of the old file", len(got))
			}
		})
	}
}

func TestDataNodeGone(t *testing.T) {
	c := start(t)
	f := c.fixture(t)
	f.Put(t, "f", ufstest.Bytes(100))
	u := impatient(f.UFS.(*UFS))
	info, err := u.Stat(t.Context(), "f")
	must(t, err)
	c.do(t, "datanode", "stop")
	t.Cleanup(func() { c.do(t, "datanode", "start") })
	_, err = ufstest.Read(t.Context(), u, "f", info.Version, 0, 100)
	ufstest.WantErrno(t, err, syscall.EIO)
	if !ufs.Retryable(err) {
		t.Errorf("not to be tried again: %v", err)
	}
	c.do(t, "datanode", "start")
	if got, err := ufstest.Read(t.Context(), u, "f", info.Version, 0, 100); err != nil || len(got) != 100 {
		t.Errorf("when it is back: %d bytes, %v", len(got), err)
	}
}

// The bytes on the data nodes are not those of an erasure-coded file.
func TestErasureCoded(t *testing.T) {
	c := start(t)
	path, given := c.folder(t)
	u := mount(t, "hdfs://pair"+path, given)
	c.do(t, "mkdir", path+"/coded")
	c.do(t, "policy", path+"/coded", "XOR-2-1-1024k")
	c.put(t, path+"/coded/f", nil)
	info, err := u.Stat(t.Context(), "coded/f")
	must(t, err)
	_, err = u.Open(t.Context(), "coded/f", info.Version, 0, 0)
	ufstest.WantErrno(t, err, syscall.ENOTSUP)
	_, err = ufstest.Collect(t.Context(), u, "coded/f")
	ufstest.WantErrno(t, err, syscall.ENOTDIR)
	_, err = ufs.Create(t.Context(), u, "coded/g", 0o644)
	ufstest.WantErrno(t, err, syscall.ENOTSUP)
}

// Files of an encryption zone are listed, but neither read nor written.
func TestEncryptionZone(t *testing.T) {
	c := start(t, "pair=false", "hadoop.security.key.provider.path=jceks://file"+t.TempDir()+"/keys.jks")
	path, given := c.folder(t)
	u := mount(t, "hdfs://localhost:"+c.do(t, "port", "0")+path, given)
	c.do(t, "mkdir", path+"/zone")
	c.do(t, "zone", path+"/zone")
	c.put(t, path+"/zone/f", []byte("secret"))
	impatient(u)
	info, err := u.Stat(t.Context(), "zone/f")
	must(t, err)
	_, err = u.Open(t.Context(), "zone/f", info.Version, 0, info.Size)
	ufstest.WantErrno(t, err, syscall.ENOTSUP)
	if _, err = ufs.Create(t.Context(), u, "zone/g", 0o644); err == nil {
		t.Error("a file was begun in the zone")
	}
	if all, err := ufstest.Collect(t.Context(), u, "zone"); err != nil || len(all) != 1 {
		t.Errorf("the zone has %v, %v", all, err)
	}
}

func TestSweep(t *testing.T) {
	c := start(t)
	f := c.fixture(t)
	f.Put(t, "d/"+tempPrefix+"X"+tempSuffix, []byte("half"))
	f.Put(t, ufs.Staged("d/f", 7), []byte("staged"))
	f.Put(t, "d/f", []byte("whole"))
	u := f.UFS.(*UFS)
	for _, test := range []struct {
		age  time.Duration
		want int
	}{{time.Hour, 0}, {-time.Hour, 2}, {-time.Hour, 0}} {
		if n, err := u.Sweep(t.Context(), test.age); n != test.want || err != nil {
			t.Errorf("age %v: swept %d, %v; want %d", test.age, n, err, test.want)
		}
	}
	if _, err := u.Stat(t.Context(), "d/f"); err != nil {
		t.Error(err)
	}
}

// A name node that accepts connections and never answers ends no call late.
func TestSilence(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer l.Close()
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			defer c.Close()
		}
	}()
	uri := "hdfs://" + l.Addr().String() + "/d"
	u := impatient(mount(t, uri, map[string]string{optionUser: "root", socketTimeout: "50"}))
	_, err = u.Stat(t.Context(), "f")
	ufstest.WantErrno(t, err, syscall.EIO)
	if !ufs.Retryable(err) {
		t.Error(err)
	}

	u = mount(t, uri, map[string]string{optionUser: "root"}) // silent for a minute at most
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err = u.Stat(ctx, "f")
	ufstest.WantErrno(t, err, syscall.ETIMEDOUT)
}

func TestNobodyListens(t *testing.T) {
	address := host.ReservedAddress(t)
	u := impatient(mount(t, "hdfs://"+address, map[string]string{optionUser: "root"}))
	_, err := u.Stat(t.Context(), "f")
	ufstest.WantErrno(t, err, syscall.EIO)
	if !ufs.Retryable(err) || !strings.Contains(err.Error(), address) {
		t.Error(err)
	}
}
