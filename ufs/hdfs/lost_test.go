package hdfs

import (
	"bytes"
	"net"
	"sync/atomic"
	"testing"

	"goosefs/test/ufstest"
	"goosefs/ufs"
)

// lossy passes connections on to a name node, and can lose an answer.
type lossy struct {
	address string
	lose    atomic.Value // the method of the next call whose answer is lost: the connection ends instead
	lost    atomic.Int64
}

func startLossy(t testing.TB, target string) *lossy {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { l.Close() })
	w := &lossy{address: l.Addr().String()}
	w.lose.Store("")
	go func() {
		for {
			near, err := l.Accept()
			if err != nil {
				return
			}
			far, err := net.Dial("tcp", target)
			if err != nil {
				near.Close()
				continue
			}
			var losing atomic.Bool
			go w.pass(far, near, func(request []byte) bool {
				method := w.lose.Load().(string)
				if method != "" && bytes.Contains(request, []byte(method)) && w.lose.CompareAndSwap(method, "") {
					losing.Store(true)
				}
				return true
			})
			go w.pass(near, far, func([]byte) bool {
				if losing.Load() {
					w.lost.Add(1)
				}
				return !losing.Load()
			})
		}
	}()
	return w
}

// pass copies from one side to the other until look refuses, or one of them ends.
func (w *lossy) pass(to, from net.Conn, look func([]byte) bool) {
	defer to.Close()
	defer from.Close()
	for buffer := make([]byte, 64<<10); ; {
		n, err := from.Read(buffer)
		if err != nil || !look(buffer[:n]) {
			return
		}
		if _, err := to.Write(buffer[:n]); err != nil {
			return
		}
	}
}

// A Changer finds its own work when it tries again.
func TestLostAnswersOfChanges(t *testing.T) {
	c := start(t)
	path, given := c.folder(t)
	w := startLossy(t, "127.0.0.1:"+c.do(t, "port", "0"))
	u := mount(t, "hdfs://"+w.address+path, given)
	ctx, f := t.Context(), ufs.Object{Name: "d/f"}
	must(t, u.PutDir(ctx, "d", 0o755))
	for _, method := range []string{"create", "complete", "setTimes", "rename2"} {
		w.lose.Store(method)
		info, err := u.PutFile(ctx, ufstest.Draft(f.Name, f.Version), []byte(method))
		must(t, err)
		if got, err := ufstest.Read(ctx, u, f.Name, info.Version, 0, info.Size); string(got) != method {
			t.Fatalf("%q, %v", got, err)
		}
		f.Version = info.Version
	}
	w.lose.Store("rename2")
	_, err := u.MoveFile(ctx, f, ufs.Object{Name: "d/g"})
	must(t, err)
	w.lose.Store("delete")
	must(t, u.RemoveFiles(ctx, []ufs.Object{{Name: "d/g", Version: f.Version}})[0])
	must(t, u.RemoveDirs(ctx, []string{"d"})[0]) // nothing hidden stays
	if w.lost.Load() != 6 {
		t.Errorf("%d answers were lost", w.lost.Load())
	}
}
