package auth

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// listen returns a listener whose callers the kernel names so, and the connections that it hands on.
func listen(t *testing.T, uid uint32, failure error) (net.Listener, <-chan net.Conn) {
	l, err := network{wire.TCP{}, func(_, _ *net.TCPAddr) (uint32, error) { return uid, failure }}.Listen("127.0.0.1:0")
	must(t, err)
	return l, accepted(t, l)
}

func accepted(t *testing.T, l net.Listener) <-chan net.Conn {
	t.Cleanup(func() { l.Close() })
	conns := make(chan net.Conn, 1)
	go func() {
		defer close(conns)
		if conn, err := l.Accept(); err == nil {
			conns <- conn
		}
	}()
	return conns
}

func dialAsOwner(t *testing.T, l net.Listener) net.Conn {
	conn, err := net.Dial("tcp", l.Addr().String())
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn
}

// Servers use sendfile on the socket, so it must not be wrapped.
func TestOwnerAndRootGetTheBareSocket(t *testing.T) {
	own, err := OwnerNetwork(wire.TCP{}).Listen("127.0.0.1:0")
	must(t, err)
	roots, ofRoot := listen(t, 0, nil)
	for l, conns := range map[net.Listener]<-chan net.Conn{own: accepted(t, own), roots: ofRoot} {
		dialAsOwner(t, l)
		(<-conns).(*net.TCPConn).Close()
	}
	if _, err := OwnerNetwork(wire.TCP{}).Listen(own.Addr().String()); err == nil {
		t.Error("a port that is in use")
	}
}

func TestOthersAreToldWhoseClusterItIs(t *testing.T) {
	whose := "this cluster belongs to " + ProcessUser()
	for uid, failure := range map[uint32]error{uint32(os.Geteuid()) + 1: nil, 0: errors.New("on another host")} {
		l, conns := listen(t, uid, failure)
		for authorization, want := range map[string]string{"": whose, "AWS4-HMAC-SHA256 x": "<Code>AccessDenied</Code><Message>" + whose} {
			req, _ := http.NewRequest("GET", "http://"+l.Addr().String()+"/metrics", nil)
			req.Header.Set("Authorization", authorization)
			answer, err := http.DefaultClient.Do(req)
			must(t, err)
			text, _ := io.ReadAll(answer.Body)
			if answer.Body.Close(); answer.StatusCode != http.StatusForbidden || !strings.Contains(string(text), want) {
				t.Errorf("%s: %s", answer.Status, text)
			}
		}
		cc, err := wire.Dial(wire.TCP{}, l.Addr().String())
		must(t, err)
		_, err = pb.NewServiceVersionClientServiceClient(cc).GetServiceVersion(t.Context(), &pb.GetServiceVersionPRequest{})
		if cc.Close(); err == nil || !strings.Contains(err.Error(), "code = PermissionDenied desc = Permission denied: "+whose) {
			t.Error(err)
		}
		if l.Close(); <-conns != nil {
			t.Errorf("the server got a connection of user %d, %v", uid, failure)
		}
	}
}

func TestRefusedCallersHoldFewConnections(t *testing.T) { synctest.Test(t, holdFewConnections) }

func holdFewConnections(t *testing.T) {
	r := newRefuser(nil)
	take := func() net.Conn {
		ours, theirs := net.Pipe()
		r.take(ours)
		return theirs
	}
	for range mostRefused {
		take()
	}
	if _, err := take().Write([]byte("G")); err != io.ErrClosedPipe {
		t.Errorf("one more: %v", err)
	}
	time.Sleep(refusedFor)
	synctest.Wait()
	if _, err := take().Write([]byte("G")); err != nil {
		t.Errorf("after the silent ones are closed: %v", err)
	}
	r.stop()
	if _, err := take().Write([]byte("G")); err != io.ErrClosedPipe {
		t.Errorf("after the stop: %v", err)
	}
}

func TestRestrict(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o022))
	for name, c := range map[string]struct {
		mode    fs.FileMode // of the folder before; 0: there is none
		entries []string
		want    string // the modes of the folder and of logs in it
	}{
		"new":                 {want: "700 0"},
		"of an earlier start": {0o755, []string{"logs", "journal"}, "700 755"},
		"with other things":   {0o755, []string{"logs", "thesis"}, "755 700"},
		"for everybody":       {0o777 | fs.ModeSticky, nil, "777 700"},
	} {
		f := OwnerFolder{Dir: filepath.Join(t.TempDir(), "state"), Readable: []string{"logs"}, Rest: []string{"journal"}}
		if c.mode != 0 {
			must(t, os.Mkdir(f.Dir, 0o755))
			must(t, os.Chmod(f.Dir, c.mode))
		}
		for _, e := range c.entries {
			must(t, os.Mkdir(filepath.Join(f.Dir, e), 0o755))
		}
		logs := filepath.Join(f.Dir, "logs")
		must(t, f.Restrict(true))
		if got := fmt.Sprintf("%o %o", modeOf(f.Dir), modeOf(logs)); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
		must(t, f.Restrict(false))
		if modeOf(f.Dir) == 0o700 || modeOf(logs) == 0o700 {
			t.Errorf("%s: it stays closed", name)
		}
	}
}

func TestRestrictChangesNothingElse(t *testing.T) {
	dir, elsewhere := t.TempDir(), t.TempDir()
	must(t, os.Chmod(elsewhere, 0o755))
	must(t, os.Symlink(elsewhere, filepath.Join(dir, "logs")))
	must(t, os.WriteFile(filepath.Join(dir, "file"), nil, 0o644))
	must(t, OwnerFolder{Dir: dir, Readable: []string{"logs"}}.Restrict(true))
	if modeOf(elsewhere) != 0o755 {
		t.Error("a link was followed")
	}
	for _, f := range []OwnerFolder{{Dir: filepath.Join(dir, "file")}, {Dir: dir, Readable: []string{"file"}}} {
		if err := f.Restrict(true); err == nil {
			t.Errorf("%+v: a file was taken for a folder", f)
		}
	}
}

func modeOf(path string) fs.FileMode {
	info, err := os.Stat(path)
	if err != nil {
		return 0
	}
	return info.Mode().Perm()
}
