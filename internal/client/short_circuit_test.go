package client

import (
	"bytes"
	"context"
	"fmt"
	"hash/crc32"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"goosefs/internal/crc"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/test/wait"
)

// lender is a worker's socket on this host. It says what the test tells it to say.
type lender struct {
	path  string
	dir   string
	once  bool       // it hangs up after each answer
	files []*os.File // of the test, until the end

	mu struct {
		sync.Mutex
		asked  []string
		data   []byte // whose checksums it tells
		answer func(req *clusterpb.HandoutRequest) (*clusterpb.HandoutReply, *os.File)
	}
}

func newLender(t *testing.T) *lender {
	l := &lender{dir: t.TempDir()}
	l.path = filepath.Join(l.dir, "socket")
	on, err := wire.ListenHandouts(l.path)
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	over, end := context.WithCancel(context.Background())
	t.Cleanup(func() {
		on.Close()
		end()
		wg.Wait()
		for _, f := range l.files {
			f.Close()
		}
	})
	wg.Go(func() {
		for {
			conn, err := on.AcceptUnix()
			if err != nil {
				return
			}
			wg.Go(func() { l.serve(over, conn) })
		}
	})
	return l
}

// withLender runs a test in simulated time. The lender is outside the bubble, so the clock stands still while the client waits on its socket.
func withLender(t *testing.T, test func(*testing.T, *lender)) {
	t.Helper()
	l := newLender(t)
	synctest.Test(t, func(t *testing.T) { test(t, l) })
}

func (l *lender) serve(over context.Context, conn *net.UnixConn) {
	defer context.AfterFunc(over, func() { conn.Close() })()
	defer conn.Close()
	for {
		var req clusterpb.HandoutRequest
		if _, err := wire.ReceivePacket(conn, &req); err != nil {
			return
		}
		l.mu.Lock()
		l.mu.asked = append(l.mu.asked, fmt.Sprintf("%d+%d %d", req.GetOffset(), req.GetLength(), req.GetLent()))
		answer, data := l.mu.answer, l.mu.data
		l.mu.Unlock()
		reply, f := answer(&req)
		if reply == nil {
			return
		}
		for at := req.GetOffset() / crc.Chunk * crc.Chunk; req.GetVerifies() && at < min(req.GetOffset()+reply.GetReady(), int64(len(data))); at += crc.Chunk {
			reply.Checksums = append(reply.Checksums, crc32.Checksum(data[at:min(at+crc.Chunk, int64(len(data)))], crc32.MakeTable(crc32.Castagnoli)))
		}
		if wire.SendPacket(conn, reply, f) != nil || l.once {
			return
		}
	}
}

// says sets what is answered; nil ends the connection.
func (l *lender) says(answer func(req *clusterpb.HandoutRequest) (*clusterpb.HandoutReply, *os.File)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.answer = answer
}

// knows sets the bytes whose checksums it tells.
func (l *lender) knows(data []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.data = data
}

func (l *lender) did() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return append([]string(nil), l.mu.asked...)
}

// file is a cache file that holds data.
func (l *lender) file(t *testing.T, name string, data []byte) *os.File {
	t.Helper()
	path := filepath.Join(l.dir, name)
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	l.files = append(l.files, f)
	return f
}

// lentFile is a file of which a worker on this host lends what it has.
func lentFile(t *testing.T, l *lender, size int64) (p *play, data []byte, x *File) {
	p = newPlay(t, 1, 1)
	p.lead(0)
	f := p.client()
	data, x = p.file(f, size)
	x.info.Blocks[0].Locations[0].Socket = l.path
	l.knows(data)
	return p, data, x
}

func wantRead(t *testing.T, x *File, data []byte, off, n int64) {
	t.Helper()
	got := make([]byte, n)
	if _, err := x.ReadAt(context.Background(), got, off); err != nil || !bytes.Equal(got, data[off:off+n]) {
		t.Errorf("%d bytes from %d on: %v", n, off, err)
	}
}

// What is ready is read without a question, and no stream is opened.
func TestReadsWhatIsLent(t *testing.T) { withLender(t, testReadsWhatIsLent) }

func testReadsWhatIsLent(t *testing.T, l *lender) {
	p, data, x := lentFile(t, l, 6<<20)
	file := l.file(t, "one", data)
	l.says(func(req *clusterpb.HandoutRequest) (*clusterpb.HandoutReply, *os.File) {
		reply := &clusterpb.HandoutReply{Ready: min(1<<20, 6<<20-req.GetOffset()), Lent: 7, Here: req.GetLent() != 7}
		if reply.Here {
			return reply, file
		}
		return reply, nil
	})
	for off := int64(0); off < 6<<20; off += 256 << 10 {
		wantRead(t, x, data, off, 256<<10)
	}
	wantRead(t, x, data, 5<<20+1, 77)
	if asked := l.did(); len(asked) != 6 || asked[0] != "0+262144 0" || asked[1] != fmt.Sprintf("%d+262144 7", 1<<20) {
		t.Errorf("asked %d times: %v", len(asked), asked)
	}
	if reads := p.workers[0].did(); len(reads) != 0 {
		t.Errorf("streams were opened: %v", reads)
	}
}

// Where a worker will not lend, lies, or is not there, streams give the bytes, and it is left alone for a while.
func TestStreamsWhereNothingIsLent(t *testing.T) {
	for what, answer := range map[string]func(t *testing.T, l *lender, data []byte) (*clusterpb.HandoutReply, *os.File){
		"refused": func(*testing.T, *lender, []byte) (*clusterpb.HandoutReply, *os.File) {
			return &clusterpb.HandoutReply{Refused: "no"}, nil
		},
		"foreign": func(*testing.T, *lender, []byte) (*clusterpb.HandoutReply, *os.File) {
			return &clusterpb.HandoutReply{Foreign: true, Refused: "no"}, nil
		},
		"nothing said": func(*testing.T, *lender, []byte) (*clusterpb.HandoutReply, *os.File) {
			return &clusterpb.HandoutReply{}, nil
		},
		"hangs up": func(*testing.T, *lender, []byte) (*clusterpb.HandoutReply, *os.File) { return nil, nil },
		"no file": func(*testing.T, *lender, []byte) (*clusterpb.HandoutReply, *os.File) {
			return &clusterpb.HandoutReply{Here: true, Ready: 5, Lent: 1}, nil
		},
		"wrong length": func(t *testing.T, l *lender, data []byte) (*clusterpb.HandoutReply, *os.File) {
			return &clusterpb.HandoutReply{Here: true, Ready: 4096, Lent: 1}, l.file(t, "short", data[:4096])
		},
	} {
		t.Run(what, func(t *testing.T) {
			withLender(t, func(t *testing.T, l *lender) {
				p, data, x := lentFile(t, l, 2<<20)
				l.says(func(*clusterpb.HandoutRequest) (*clusterpb.HandoutReply, *os.File) { return answer(t, l, data) })
				wantRead(t, x, data, 0, 4096)
				wantRead(t, x, data, 1<<20, 4096)
				if len(l.did()) != 1 || len(p.workers[0].did()) == 0 {
					t.Errorf("asked %v, streams %v", l.did(), p.workers[0].did())
				}
			})
		})
	}
	withLender(t, func(t *testing.T, l *lender) {
		p, data, x := lentFile(t, l, 2<<20)
		x.info.Blocks[0].Locations[0].Socket = l.path + "-of-another-host"
		wantRead(t, x, data, 0, 2<<20)
		if len(p.workers[0].did()) == 0 {
			t.Error("who gave the bytes?")
		}
	})
}

// A cache file that gets shorter under the reader costs it nothing but the descriptor.
func TestALentFileIsCutOff(t *testing.T) { withLender(t, testALentFileIsCutOff) }

func testALentFileIsCutOff(t *testing.T, l *lender) {
	p, data, x := lentFile(t, l, 2<<20)
	file := l.file(t, "one", data)
	l.says(func(*clusterpb.HandoutRequest) (*clusterpb.HandoutReply, *os.File) {
		return &clusterpb.HandoutReply{Here: true, Ready: 2 << 20, Lent: 1}, file
	})
	wantRead(t, x, data, 0, 4096)
	if err := os.Truncate(file.Name(), 1<<20); err != nil {
		t.Fatal(err)
	}
	wantRead(t, x, data, 1<<20-100, 200)
	if len(p.workers[0].did()) == 0 || len(x.shortCircuit.mu.files) != 0 {
		t.Errorf("the file is trusted still; streams %v", p.workers[0].did())
	}
}

// The worker dropped the file and lends another one: both are right, and the first is closed.
func TestTheNextLentFile(t *testing.T) { withLender(t, testTheNextLentFile) }

func testTheNextLentFile(t *testing.T, l *lender) {
	_, data, x := lentFile(t, l, 2<<20)
	one, two := l.file(t, "one", append(bytes.Clone(data[:1<<20]), make([]byte, 1<<20)...)), l.file(t, "two", append(make([]byte, 1<<20), data[1<<20:]...))
	l.says(func(req *clusterpb.HandoutRequest) (*clusterpb.HandoutReply, *os.File) {
		if req.GetOffset() < 1<<20 {
			return &clusterpb.HandoutReply{Here: true, Ready: 1<<20 - req.GetOffset(), Lent: 1}, one
		}
		return &clusterpb.HandoutReply{Here: true, Ready: 2<<20 - req.GetOffset(), Lent: 2}, two
	})
	wantRead(t, x, data, 5, 1000)
	first := x.shortCircuit.mu.files["w0:9203"].f
	wantRead(t, x, data, 1<<20, 1000)
	wantRead(t, x, data, 1<<20-10, 20)
	if err := first.Close(); err == nil {
		t.Error("the first was left open")
	}
	if len(l.did()) != 4 {
		t.Errorf("asked %v", l.did())
	}
}

// Close gives descriptors back, also while somebody reads, and a silent worker holds no reader for ever.
func TestCloseGivesBack(t *testing.T) {
	l := newLender(t) // in real time, in which the test can poll while others read
	_, data, x := lentFile(t, l, 4<<20)
	file := l.file(t, "one", data)
	l.says(func(req *clusterpb.HandoutRequest) (*clusterpb.HandoutReply, *os.File) {
		return &clusterpb.HandoutReply{Here: req.GetLent() == 0, Ready: 4<<20 - req.GetOffset(), Lent: 1}, map[bool]*os.File{true: file}[req.GetLent() == 0]
	})
	var readers sync.WaitGroup
	for range 4 {
		readers.Go(func() {
			for off := int64(0); off < 4<<20; off += 4096 {
				got := make([]byte, 4096)
				if _, err := x.ReadAt(context.Background(), got, off); err != nil {
					if !strings.Contains(err.Error(), "bad file descriptor") {
						t.Error(err)
					}
					return
				}
				if !bytes.Equal(got, data[off:off+4096]) {
					t.Errorf("wrong bytes at %d", off)
				}
			}
		})
	}
	wait.Until(t, "they read", func() bool { return len(l.did()) > 0 })
	x.Close()
	readers.Wait()
	if len(x.shortCircuit.mu.files) != 0 {
		t.Error("a descriptor is left")
	}
}

// No byte of a damaged chunk is returned, whatever part of it is read. A worker that tells no checksums is not believed.
func TestLentBytesAreVerified(t *testing.T) {
	const bad = 1<<20 + 100
	for what, c := range map[string]struct {
		off, n        int64
		old, streamed bool
	}{
		"all":          {off: 0, n: 2 << 20, streamed: true},
		"the byte":     {off: bad, n: 1, streamed: true},
		"its neighbor": {off: bad + 1, n: 1, streamed: true},
		"before it":    {off: 1<<20 - 5000, n: 5000},
		"no checksums": {off: bad, n: 1, old: true, streamed: true},
	} {
		t.Run(what, func(t *testing.T) {
			withLender(t, func(t *testing.T, l *lender) {
				p, data, x := lentFile(t, l, 2<<20)
				damaged := bytes.Clone(data)
				damaged[bad] ^= 1
				file := l.file(t, "one", damaged)
				if c.old {
					l.knows(nil)
				}
				l.says(func(req *clusterpb.HandoutRequest) (*clusterpb.HandoutReply, *os.File) {
					return &clusterpb.HandoutReply{Here: true, Ready: 2<<20 - req.GetOffset(), Lent: 1}, file
				})
				wantRead(t, x, data, c.off, c.n)
				if streams := p.workers[0].did(); len(streams) > 0 != c.streamed || len(l.did()) != 1 {
					t.Errorf("asked %v, streams %v", l.did(), streams)
				}
			})
		})
	}
}

// A miss goes to a stream at once, and the worker's disk is tried again for the next read.
func TestMissesAreStreamed(t *testing.T) { withLender(t, testMissesAreStreamed) }

func testMissesAreStreamed(t *testing.T, l *lender) {
	p, data, x := lentFile(t, l, 2<<20)
	l.says(func(req *clusterpb.HandoutRequest) (*clusterpb.HandoutReply, *os.File) {
		return &clusterpb.HandoutReply{Partial: req.GetCachedOnly()}, nil
	})
	wantRead(t, x, data, 0, 4096)
	wantRead(t, x, data, 1<<20, 4096)
	if n := len(l.did()); n != 2 || len(p.workers[0].did()) != 2 {
		t.Errorf("asked %d times, streams %v", n, p.workers[0].did())
	}
}

// A worker closes connections that are idle for long, and all of them when it ends. That costs nobody a stream.
func TestTheWorkerHungUp(t *testing.T) { withLender(t, testTheWorkerHungUp) }

func testTheWorkerHungUp(t *testing.T, l *lender) {
	p, data, x := lentFile(t, l, 2<<20)
	l.once = true
	file := l.file(t, "one", data)
	l.says(func(req *clusterpb.HandoutRequest) (*clusterpb.HandoutReply, *os.File) {
		return &clusterpb.HandoutReply{Here: true, Ready: 4096, Lent: uint64(1 + req.GetOffset())}, file
	})
	for off := int64(0); off < 10*crc.Chunk; off += crc.Chunk {
		wantRead(t, x, data, off, 4096)
	}
	if asked, reads := l.did(), p.workers[0].did(); len(asked) != 10 || len(reads) != 0 {
		t.Errorf("asked %v, streams %v", asked, reads)
	}
}

// Several ask at the same time: what all were told is known, in one descriptor.
func TestManyAskAtOnce(t *testing.T) {
	var all sync.WaitGroup // of the lender, so outside the bubble
	all.Add(4)
	withLender(t, func(t *testing.T, l *lender) {
		p, data, x := lentFile(t, l, 2<<20)
		file := l.file(t, "one", data)
		l.says(func(req *clusterpb.HandoutRequest) (*clusterpb.HandoutReply, *os.File) {
			if len(l.did()) <= 4 {
				all.Done()
				all.Wait()
			}
			return &clusterpb.HandoutReply{Here: true, Ready: 4096, Lent: 1}, file
		})
		var readers sync.WaitGroup
		for i := range int64(4) {
			readers.Go(func() { wantRead(t, x, data, i*100_000, 4096) })
		}
		readers.Wait()
		for i := range int64(4) {
			wantRead(t, x, data, i*100_000, 4096)
		}
		if asked, reads := l.did(), p.workers[0].did(); len(asked) != 4 || len(reads) != 0 {
			t.Errorf("asked %v, streams %v", asked, reads)
		}
	})
}

func TestACheckedFileBorrowsNothing(t *testing.T) { withLender(t, testACheckedFileBorrowsNothing) }

func testACheckedFileBorrowsNothing(t *testing.T, l *lender) {
	_, data, plain := lentFile(t, l, 1000)
	rotten := l.file(t, "rotten", make([]byte, len(data)))
	l.says(func(*clusterpb.HandoutRequest) (*clusterpb.HandoutReply, *os.File) {
		return &clusterpb.HandoutReply{Here: true, Ready: int64(len(data)), Lent: 1}, rotten
	})
	x := plain.fs.OpenChecked(plain.info)
	defer x.Close()
	wantRead(t, x, data, 0, 1000)
	if _, err := x.Direct(t.Context()); err == nil {
		t.Error("it gave a descriptor")
	}
	if asked := l.did(); len(asked) > 0 {
		t.Errorf("it asked for descriptors: %v", asked)
	}
}
