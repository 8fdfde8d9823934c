package client

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/blockcache/pack"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/test/wait"
)

// packLender is a worker on this host that has a file in pack 9, and in a file of its own for those who do not read packs.
type packLender struct {
	*lender
	play           *play
	data           []byte
	x              *File
	records, index *os.File

	told struct {
		sync.Mutex
		parts int // descriptors
		own   int // requests for a file of its own
		gone  bool
	}
}

func newPackLender(t *testing.T, socket *lender) *packLender {
	l := &packLender{lender: socket}
	l.play, l.data, l.x = lentFile(t, socket, 100<<10)
	id, header := l.x.info.ID, pack.Header{Salt: 5}
	l.records = l.file(t, "records", header.Encode())
	w, err := os.OpenFile(l.records.Name(), os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	r := pack.Record{ID: id, Length: l.x.info.Length, BlockSize: 1 << 20, Sums: pack.Sums(l.data)}
	if err := errors.Join(header.Write(w, pack.Page, r, l.data), w.Close()); err != nil {
		t.Fatal(err)
	}
	var index pack.Index
	index.Set(id, pack.Page)
	l.index = l.file(t, "index", index.Bytes())
	own := l.file(t, "own", l.data)
	l.says(func(req *clusterpb.HandoutRequest) (*clusterpb.HandoutReply, *os.File) {
		l.told.Lock()
		defer l.told.Unlock()
		switch open := req.GetPack().GetOpen(); {
		case req.GetPack() != nil && l.told.gone:
			return &clusterpb.HandoutReply{Refused: "no such pack"}, nil
		case open != clusterpb.PackRequest_NONE:
			l.told.parts++
			return &clusterpb.HandoutReply{Pack: 9, Here: true}, []*os.File{nil, l.records, l.index}[open]
		case req.GetPack() != nil, req.GetReadsPacks():
			return &clusterpb.HandoutReply{Pack: 9}, nil
		}
		l.told.own++
		return &clusterpb.HandoutReply{Here: true, Lent: 1, Ready: int64(len(l.data)) - req.GetOffset()}, own
	})
	return l
}

// read opens the file anew, and reads it in two parts.
func (l *packLender) read(t *testing.T) {
	t.Helper()
	x := l.x.fs.OpenInfo(l.x.info)
	defer x.Close()
	wantRead(t, x, l.data, 0, 70000)
	wantRead(t, x, l.data, 70000, int64(len(l.data))-70000)
}

func (l *packLender) counts() (parts, own int) {
	l.told.Lock()
	defer l.told.Unlock()
	return l.told.parts, l.told.own
}

func (l *packLender) borrowed() []*borrowedPack {
	return l.x.fs.packs.list()
}

func TestReadsFromAPack(t *testing.T) { withLender(t, testReadsFromAPack) }

func testReadsFromAPack(t *testing.T, socket *lender) {
	l := newPackLender(t, socket)
	const opens = 100
	for range opens {
		l.read(t)
	}
	closed := l.x.fs.OpenInfo(l.x.info)
	closed.Close()
	if _, err := closed.ReadAt(t.Context(), make([]byte, 1), 0); errnoOf(err) != syscall.EBADF {
		t.Errorf("a closed file: %v", err)
	}
	wait.Until(t, "the uses are reported", func() bool {
		calls := l.play.workers[0].uses()
		return len(calls) > 0 && slices.Equal(calls[0], []int64{l.x.info.ID})
	})
	if parts, own := l.counts(); parts != 2 || own != 0 || len(l.play.workers[0].did()) != 0 {
		t.Errorf("%d descriptors of the pack, %d of the file, streams: %v", parts, own, l.play.workers[0].did())
	}
	if got := l.x.fs.localReads.Load(); got != opens*int64(len(l.data)) {
		t.Errorf("%d bytes are counted", got)
	}
	l.read(t)
	b := l.borrowed()[0]
	l.x.fs.Close()
	if _, err := b.records.Stat(); !errors.Is(err, os.ErrClosed) {
		t.Errorf("the pack after Close: %v", err)
	}
}

func TestTheLastUsesAreToldAtClose(t *testing.T) { withLender(t, testTheLastUsesAreToldAtClose) }

func testTheLastUsesAreToldAtClose(t *testing.T, socket *lender) {
	l := newPackLender(t, socket)
	l.read(t)
	l.read(t)
	l.x.fs.Close()
	wait.Until(t, "the use is reported", func() bool { return len(l.play.workers[0].uses()) == 1 })
}

func TestUsesAreReportedInParts(t *testing.T) { synctest.Test(t, testUsesAreReportedInParts) }

func testUsesAreReportedInParts(t *testing.T) {
	p := newPlay(t, 1, 1)
	pool, to := newWorkers(p.connection()), useTarget{worker: "w0:9203"}
	defer pool.close()
	pool.uses.files = map[useTarget][]int64{} // no report is scheduled
	for id := range int64(maxUses + 5) {
		pool.noteUse(to, id+1)
	}
	pool.reportUses(t.Context(), wait.Limit)
	if calls := p.workers[0].uses(); len(calls) != maxUses/wire.MaxUses || len(slices.Concat(calls...)) != maxUses {
		t.Errorf("%d uses in %d calls", len(slices.Concat(calls...)), len(calls))
	}
}

func TestABadPackIsNotRead(t *testing.T) {
	change := func(name string, do func(p []byte) []byte) func(*packLender) error {
		return func(l *packLender) error {
			p, err := os.ReadFile(filepath.Join(l.dir, name))
			return errors.Join(err, os.WriteFile(filepath.Join(l.dir, name), do(p), 0o600))
		}
	}
	flip := func(at int) func([]byte) []byte { return func(p []byte) []byte { p[at] ^= 1; return p } }
	for what, damage := range map[string]func(*packLender) error{
		"header":       change("records", flip(20)),
		"id":           change("records", flip(pack.Page+8)),
		"bytes":        change("records", flip(pack.Page+pack.DataOffset+69999)),
		"cut off":      change("records", func(p []byte) []byte { return p[:2*pack.Page] }),
		"empty index":  change("index", func([]byte) []byte { return nil }),
		"zeroed index": change("index", func(p []byte) []byte { return make([]byte, len(p)) }),
		"wrong index":  change("index", func(p []byte) []byte { return bytes.Repeat([]byte{0xff, 0xff, 0xff, 1, 0, 0, 0, 0}, len(p)/8) }),
		"refused":      func(l *packLender) error { l.told.Lock(); defer l.told.Unlock(); l.told.gone = true; return nil },
	} {
		t.Run(what, func(t *testing.T) {
			withLender(t, func(t *testing.T, socket *lender) {
				l := newPackLender(t, socket)
				if err := damage(l); err != nil {
					t.Fatal(err)
				}
				l.read(t)
				if _, own := l.counts(); own != 1 {
					t.Errorf("%d requests for a file of its own", own)
				}
			})
		})
	}
}

// The ids in a pack mean something only while its worker is of our cluster.
func TestAPackIsReadOnlyWhileTheWorkerConfirmsIt(t *testing.T) {
	withLender(t, testAPackIsReadOnlyWhileTheWorkerConfirmsIt)
}

func testAPackIsReadOnlyWhileTheWorkerConfirmsIt(t *testing.T, socket *lender) {
	l := newPackLender(t, socket)
	l.read(t)
	b := l.borrowed()[0]
	l.told.Lock() // no report is answered
	b.until.Store(new(time.Now().Add(-2 * packLease).Add(packLease)))
	_, err := b.find(l.x.info.ID)
	l.told.gone = true
	l.told.Unlock()
	if err != errPackLease {
		t.Errorf("after the lease: %v", err)
	}
	wait.Until(t, "the pack is given back", func() bool { return len(l.borrowed()) == 0 })
	l.read(t)
}
