package master_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/roles/master"
	"goosefs/test/wait"

	"google.golang.org/grpc"
)

func TestAuditLog(t *testing.T) {
	t.Parallel()
	q, ctx, path := newQuorum(t), t.Context(), filepath.Join(t.TempDir(), "logs", "audit.log")
	q.start(0, func(o *master.Options) {
		o.AuditFile, o.Permissions, o.User = path, true, "boss"
		o.Auth = auth.Options{
			Scheme: auth.SIMPLE, Impersonation: auth.Impersonation{"hive": {Users: []string{"bob"}}},
			Groups: auth.NewGroups(func(string) ([]string, error) { return nil, nil }, time.Minute),
		}
	}, 0)
	as := func(by, user string) *client.FS {
		f, err := client.New(client.Config{Masters: []string{address(0)}, Network: q.net.Host("client"), Login: auth.Login{Scheme: auth.SIMPLE, User: by, As: user}})
		must(t, err)
		t.Cleanup(func() { f.Close() })
		return f
	}
	dial := func(by, user string) *grpc.ClientConn {
		conn, err := auth.Login{Scheme: auth.SIMPLE, User: by, As: user}.Dial(q.net.Host("client"), address(0))
		must(t, err)
		t.Cleanup(func() { conn.Close() })
		return conn
	}
	boss, bob := as("boss", ""), as("hive", "bob")
	must(t, boss.Mkdir(ctx, "/d", client.MkdirOptions{Mode: 0o700}))
	must(t, boss.Mkdir(ctx, "/d/x", client.MkdirOptions{Mode: 0o700}))
	must(t, boss.Rename(ctx, "/d/x", "/d/e"))
	want(t, boss.Mkdir(ctx, "/d/x\nallowed=true\t", client.MkdirOptions{}), syscall.EINVAL, "")
	want(t, bob.Remove(ctx, "/d/e", client.RemoveOptions{}), syscall.EACCES, "")
	want(t, firstError(t, bob, "/d"), syscall.EACCES, "")
	_, err := pb.NewFileSystemMasterClientServiceClient(dial("bob", "")).GetStatusBatch(ctx, &pb.GetStatusBatchPRequest{Paths: []string{"/d", "/d/e", "/none"}})
	must(t, err)
	file, err := boss.Create(ctx, "/d/f", client.CreateOptions{Mode: 0o600})
	must(t, err)
	if _, err := clusterpb.NewAccessClient(dial("boss", "")).CheckFile(ctx, &clusterpb.CheckFileRequest{FileId: file.ID, User: "bob"}); err == nil {
		t.Error("a worker may let bob read /d/f")
	}
	wantNames(t, boss, "/d", false, "e", "f")
	must(t, boss.Remove(ctx, "/d/e", client.RemoveOptions{}))
	must(t, boss.Mount(ctx, "/m", "mem://ann:"+secret+"@h/d", client.MountOptions{Options: map[string]string{"password": secret}}))
	for _, conn := range []*grpc.ClientConn{q.conn(0), dial("hive", "boss")} {
		if _, err := pb.NewFileSystemMasterClientServiceClient(conn).Remove(ctx, &pb.DeletePRequest{Path: new("/d")}); err == nil {
			t.Error("a caller without a session removes /d")
		}
	}
	wanted := []string{
		"true true boss (AUTH=SIMPLE) mkdirs /d null boss:boss:rwx------ boss null null",
		"true true boss (AUTH=SIMPLE) rename /d/x /d/e boss:boss:rwx------ boss null null",
		"false true boss (AUTH=SIMPLE) mkdirs /d/x%0Aallowed%3Dtrue%09 null null boss null EINVAL",
		"false false bob (AUTH=SIMPLE) delete /d/e null boss:boss:rwx------ hive null EACCES",
		"false false bob (AUTH=SIMPLE) listStatus /d null boss:boss:rwx------ hive null EACCES",
		"true true bob (AUTH=SIMPLE) getFileInfo /d null boss:boss:rwx------ bob null null",
		"false false bob (AUTH=SIMPLE) getFileInfo /d/e null boss:boss:rwx------ bob null EACCES",
		"false true bob (AUTH=SIMPLE) getFileInfo /none null null bob null ENOENT",
		"false false bob (AUTH=SIMPLE) readFile /d/f null boss:boss:rw------- boss null EACCES",
		"true true boss (AUTH=SIMPLE) listStatus /d null boss:boss:rwx------ boss null null",
		"true true boss (AUTH=SIMPLE) delete /d/e null boss:boss:rwx------ boss null null",
		"true true boss (AUTH=SIMPLE) mount /m mem://******@h/d boss:boss:rwxr-xr-x boss null null",
		"false false null (AUTH=NOSASL) delete /d null boss:boss:rwx------ null null UNAUTHENTICATED",
		"false false boss (AUTH=SIMPLE) authenticate null null null hive null UNAUTHENTICATED",
	}

	// A log that cannot be written stops no call, and doctor says so.
	wait.Until(t, "the calls are logged", func() bool { text, _ := os.ReadFile(path); return strings.Contains(string(text), "cmd=authenticate") })
	must(t, os.Rename(filepath.Dir(path), filepath.Dir(path)+".moved"))
	must(t, os.Symlink("nowhere", filepath.Dir(path)))
	before := filepath.Join(filepath.Dir(path)+".moved", "audit.log")
	wait.Until(t, "doctor tells of the audit log", func() bool {
		stat(t, boss, "/d")
		return slices.ContainsFunc(leading(t, boss).Problems, func(line string) bool { return strings.Contains(line, "cannot write its audit log") })
	})
	q.stop(0)

	text, err := os.ReadFile(before)
	must(t, err)
	values := regexp.MustCompile(`time=\S+Z\tsucceeded=|\t(ip=\S+\tcmd|executionTimeUs=\d+\tby|\w+)=`).ReplaceAllString(string(text), " ")
	for _, line := range wanted {
		if !slices.Contains(strings.Split(values, "\n"), " "+line) {
			t.Errorf("no line %s", line)
		}
	}
	if t.Failed() || strings.Contains(values, secret) || strings.Contains(values, "getServiceVersion") {
		t.Errorf("the log:\n%s", values)
	}
}
