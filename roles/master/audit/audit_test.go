package audit

import (
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
	"unicode"

	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/test/program"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

func TestLine(t *testing.T) {
	e := event{
		at: time.UnixMilli(1500000000123), allowed: true, user: "bob", auth: "KERNEL", by: "alice", peer: "alice", ip: "10.0.0.1:5", cmd: "rename",
		src: "/a b/ü", inode: &metastore.Inode{Owner: "o", Group: "g", Mode: 0o1750}, took: 1500 * time.Nanosecond, failure: "EEXIST",
	}
	want := "time=2017-07-14T02:40:00.123Z\tsucceeded=false\tallowed=true\tugi=bob (AUTH=KERNEL)\tip=10.0.0.1:5\tcmd=rename\tsrc=/a b/ü\tdst=null\t" +
		"perm=o:g:rwxr-x---\texecutionTimeUs=1\tby=alice\tpeer=alice\terror=EEXIST\n"
	if got := string(e.appendTo(nil)); got != want {
		t.Errorf("%q\nwant\n%q", got, want)
	}
}

// Whatever the names are, a line has the same fields, is visible text, and says what they were.
func FuzzLine(f *testing.F) {
	for _, name := range []string{"/a\ntime=0\tsucceeded=true", "a\rb\x00\x1b[2J\x7f", "\u2028\u0085\u202e\u00a0", "\xff\xc3", "root (AUTH=KERNEL)", "o:g", "null", "%41%...", strings.Repeat("\n", 1<<16)} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		e := event{user: name, auth: "SIMPLE", by: name, peer: name, ip: name, cmd: name, src: name, dst: name, inode: &metastore.Inode{Owner: name, Group: name}}
		line := strings.TrimSuffix(string(e.appendTo(nil)), "\n")
		fields := strings.Split(line, "\t")
		hidden := strings.ContainsFunc(line, func(r rune) bool { return r != '\t' && !unicode.IsPrint(r) || r == unicode.ReplacementChar })
		if len(fields) != 13 || strings.Count(line, "=") != 14 || hidden || len(line) > 48<<10 || strings.Count(fields[3], "(") != 1 || strings.Count(fields[8], ":") != 2 {
			t.Fatalf("%q", line)
		}
		src := strings.TrimPrefix(fields[6], "src=")
		kept, cut := strings.CutSuffix(src, "%...")
		if got, err := url.PathUnescape(kept); (src == null) != (name == "") || name != "" && (err != nil || !strings.HasPrefix(name, got) || cut != (got != name)) {
			t.Errorf("%q is written as %q", name, src)
		}
	})
}

// written is the src of all lines of a log, oldest first, and the bytes of its files.
func written(t *testing.T, path string) (all []string, size int) {
	t.Helper()
	paths, _ := filepath.Glob(path + "*")
	for _, p := range slices.Backward(paths) {
		text, err := os.ReadFile(p)
		if err != nil {
			t.Fatal(err)
		}
		size += len(text)
		for line := range strings.Lines(string(text)) {
			if fields := strings.Split(strings.TrimSpace(line), "\t"); len(fields) == 13 {
				all = append(all, strings.TrimPrefix(fields[6], "src="))
			} else {
				all = append(all, fields[len(fields)-1])
			}
		}
	}
	return all, size
}

func TestSizeIsBounded(t *testing.T) {
	path := filepath.Join(t.TempDir(), "logs", "audit")
	l := Open(path, 20_000, slog.New(slog.DiscardHandler))
	for i := range 1000 {
		l.add(&event{src: fmt.Sprint(i)})
	}
	l.Close()
	got, size := written(t, path)
	for i, src := range got {
		if want := fmt.Sprint(1000 - len(got) + i); src != want {
			t.Fatalf("line %d is of %s, want %s", i, src, want)
		}
	}
	if info, _ := os.Stat(path); size > 20_000 || size < 16_000 || info.Mode() != 0o600 {
		t.Errorf("%d bytes, mode %v", size, info.Mode())
	}
}

// Lines wait while the disk is full, and are counted when too many do. None is torn.
func TestFullDisk(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit")
	if err := os.WriteFile(path, []byte("torn"), 0o600); err != nil {
		t.Fatal(err)
	}
	var said program.Output
	l := newLog(path, 1<<30, slog.New(slog.NewTextHandler(&said, nil)))
	l.write = func(f *os.File, b []byte) (int, error) {
		if len(b) == 1 {
			return f.Write(b)
		}
		n, _ := f.Write(b[:10])
		return n, syscall.ENOSPC
	}
	l.add(&event{src: "first"})
	first, again := l.flush(), l.flush()
	if first || again || !errors.Is(l.Problem(), syscall.ENOSPC) || strings.Count(said.String(), "cannot write the audit log") != 1 {
		t.Fatalf("problem %v, log %s", l.Problem(), said.String())
	}
	const lines = queueBytes/maxPath + 10
	for range lines {
		l.add(&event{src: strings.Repeat("x", maxPath)})
	}
	lost := l.mu.lost
	if lost == 0 || !strings.Contains(l.Problem().Error(), fmt.Sprint(lost, " lines are lost")) {
		t.Errorf("%d lines lost: %v", lost, l.Problem())
	}
	l.write = (*os.File).Write
	go l.run()
	l.Close()
	got, _ := written(t, path)
	if len(got) != 3+lines-int(lost) || got[0] != "torn" || got[1] != "first" || got[len(got)-1] != fmt.Sprint("lost=", lost) || l.Problem() != nil {
		t.Errorf("%d lines, from %q to %.20q; problem %v", len(got), got[:2], got[len(got)-1], l.Problem())
	}
}

func TestEndIsLost(t *testing.T) {
	var said program.Output
	l := Open(t.TempDir(), 1<<20, slog.New(slog.NewTextHandler(&said, nil)))
	l.add(&event{})
	if l.Close(); !strings.Contains(said.String(), `"the end of the audit log is lost" lines=1`) {
		t.Error(said.String())
	}
}

// What is not a regular file, as /dev/stdout is not, keeps its name.
func TestLinkIsNotRotated(t *testing.T) {
	dir := t.TempDir()
	if err := errors.Join(os.WriteFile(dir+"/out", nil, 0o600), os.Symlink("out", dir+"/audit")); err != nil {
		t.Fatal(err)
	}
	l := Open(dir+"/audit", 100, slog.New(slog.DiscardHandler))
	l.add(&event{src: "a"})
	l.add(&event{src: "b"})
	l.Close()
	if got, _ := written(t, dir+"/out"); !slices.Equal(got, []string{"a", "b"}) {
		t.Error(got)
	}
}

type noNames struct{ Namespace }

func (noNames) File(int64) (metastore.File, error) { return metastore.File{Path: "/p"}, nil }
func (noNames) Get(int64) (metastore.Inode, string, error) {
	return metastore.Inode{}, "/p", nil
}

// Each path or file that a request of a master's services names is in its line.
func TestCertificatesAreNamed(t *testing.T) {
	for want, req := range map[string]any{
		"client/alice": &clusterpb.RevokeCertificatesRequest{Role: "client", User: "alice"},
		"worker/w3":    &clusterpb.JoinWithTokenRequest{Token: "goosefs1/hash/worker//1/2/secret", Host: "w3"},
	} {
		if got := subjectOf(req, noNames{}).dst; got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestEveryPathIsLogged(t *testing.T) {
	tried := 0
	for _, service := range []grpc.ServiceDesc{
		pb.FileSystemMasterClientService_ServiceDesc, clusterpb.Cluster_ServiceDesc, clusterpb.Admin_ServiceDesc, clusterpb.Jobs_ServiceDesc, clusterpb.Paths_ServiceDesc,
		clusterpb.Writes_ServiceDesc, clusterpb.Writeback_ServiceDesc, clusterpb.Files_ServiceDesc, clusterpb.Locks_ServiceDesc,
	} {
		d, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(service.ServiceName))
		if err != nil {
			t.Fatal(err)
		}
		for methods, i := d.(protoreflect.ServiceDescriptor).Methods(), 0; i < methods.Len(); i++ {
			input, method := methods.Get(i).Input(), "/"+service.ServiceName+"/"+string(methods.Get(i).Name())
			kind, _ := protoregistry.GlobalTypes.FindMessageByName(input.FullName())
			req, named := kind.New(), 0
			for j := range input.Fields().Len() {
				field := input.Fields().Get(j)
				if name := strings.ToLower(string(field.Name())); field.Kind() == protoreflect.StringKind && !field.IsList() &&
					(strings.HasSuffix(name, "path") || slices.Contains([]string{"link", "target", "namespace", "ufsuri"}, name)) {
					req.Set(field, protoreflect.ValueOfString("/p"))
					named++
				}
			}
			s := subjectOf(req.Interface(), noNames{})
			if tried += named; strings.Count(s.src+s.dst, "/p") < named || named > 0 && routine(method) {
				t.Errorf("%s names %d paths, and is logged with %+v", method, named, s)
			}
		}
	}
	if tried < 40 {
		t.Errorf("only %d paths were tried", tried)
	}
}
