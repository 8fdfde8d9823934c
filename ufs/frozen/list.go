package frozen

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"io"
	"sort"
	"sync"
	"syscall"

	"goosefs/ufs"
)

// Block is what the bytes of each file begin at a multiple of: the block size of the image.
const Block = 4096

// MaxFiles is how many files a state can have.
const MaxFiles = 4_000_000

// List is the files of a state, in the order of their bytes in data. Empty files are not in it.
type List struct {
	ids  []int64
	ends []int64 // where the bytes of each end, in data
}

// magic begins a stored list. The number is that of its format.
const magic = "goosefs frozen 1\n"

// Add appends a file and returns where its bytes begin.
func (l *List) Add(id, length int64) (off int64) {
	off = l.Length()
	l.ids, l.ends = append(l.ids, id), append(l.ends, off+length)
	return off
}

// Length is that of data: whole blocks.
func (l List) Length() int64 {
	if len(l.ends) == 0 {
		return 0
	}
	return roundUp(l.ends[len(l.ends)-1])
}

func roundUp(n int64) int64 { return (n + Block - 1) / Block * Block }

// begin is where the bytes of the i-th file begin.
func (l List) begin(i int) int64 {
	if i == 0 {
		return 0
	}
	return roundUp(l.ends[i-1])
}

// find is the index of the file whose blocks hold the byte at off.
func (l List) find(off int64) int {
	return sort.Search(len(l.ends), func(i int) bool { return roundUp(l.ends[i]) > off })
}

// State names the list's content: two lists with the same files have the same.
func (l List) State() string {
	sum := sha256.Sum256(l.Encode())
	return hex.EncodeToString(sum[:16])
}

// Encode is the list as it is stored: for each file its id and its length.
func (l List) Encode() []byte {
	b := binary.AppendUvarint([]byte(magic), uint64(len(l.ids)))
	for i, id := range l.ids {
		b = binary.AppendVarint(b, id)
		b = binary.AppendUvarint(b, uint64(l.ends[i]-l.begin(i)))
	}
	return b
}

// Decode reads what Encode wrote.
func Decode(b []byte) (List, error) {
	rest, ok := bytes.CutPrefix(b, []byte(magic))
	if !ok {
		return List{}, fmt.Errorf("no list of a frozen state, or one of a newer goosefs")
	}
	r := bytes.NewReader(rest)
	count, err := binary.ReadUvarint(r)
	if err != nil || count > MaxFiles {
		return List{}, fmt.Errorf("a damaged list of a frozen state: %d files, %v", count, err)
	}
	l := List{make([]int64, 0, count), make([]int64, 0, count)}
	for range count {
		id, err := binary.ReadVarint(r)
		if err != nil {
			return List{}, fmt.Errorf("a damaged list of a frozen state: %w", err)
		}
		length, err := binary.ReadUvarint(r)
		if err != nil || length == 0 || length > 1<<50 {
			return List{}, fmt.Errorf("a damaged list of a frozen state: a file of %d bytes, %v", length, err)
		}
		l.Add(id, int64(length))
	}
	if r.Len() > 0 {
		return List{}, fmt.Errorf("a damaged list of a frozen state: %d bytes too many", r.Len())
	}
	return l, nil
}

// loaded is a list that is read when it is first needed. A failure is forgotten.
type loaded struct {
	sync.Mutex
	list *List
}

func (l *loaded) load(read func() (List, error)) (List, error) {
	l.Lock()
	defer l.Unlock()
	if l.list != nil {
		return *l.list, nil
	}
	list, err := read()
	if err == nil {
		l.list = &list
	}
	return list, err
}

// readList reads the list, which must be that of this state.
func (u *UFS) readList(ctx context.Context) (List, error) {
	raw, err := u.files.ReadList(ctx, u.path)
	if err != nil {
		return List{}, u.failed("open", Data, &ufs.Reason{
			Errno: syscall.EIO, Temporary: ufs.Retryable(err),
			Text: fmt.Sprintf("the list of the frozen files cannot be read (%v); if that lasts, freeze the tree again: goosefs fs freeze %s", err, Tree(u.uri)),
		})
	}
	list, err := Decode(raw)
	if err == nil && (list.State() != u.state || list.Length() != u.length) {
		err = fmt.Errorf("it lists another state")
	}
	if err != nil {
		return List{}, u.failed("open", Data, &ufs.Reason{Errno: syscall.EIO, Text: fmt.Sprintf("%s: %v", u.path, err)})
	}
	return list, nil
}

// Release 0.4 stored the lists of a tree's snapshots in a directory of that tree. Such lists are still found, and no snapshot includes them.
const oldListDir = ".goosefs-snapshots"

// OldListPath returns where that release stored the list of a snapshot, below its tree.
func OldListPath(name string) string { return oldListDir + "/" + name + listSuffix }

const (
	pieceMax = 1 << 20 // bytes of a file that are read at once
	ahead    = 32      // pieces that are read at the same time
)

// piece is a range of data within the blocks of one file. What the file does not fill is zeros.
type piece struct {
	id, off int64 // in the file
	bytes   int64 // of the file
	length  int64 // of the piece
}

// pieces are those that a range of data consists of.
func (l List) pieces(off, n int64) (all []piece) {
	for i, end := l.find(off), off+n; off < end; i++ {
		begin := l.begin(i)
		for stop := min(end, roundUp(l.ends[i])); off < stop; {
			p := piece{id: l.ids[i], off: off - begin, length: min(pieceMax, stop-off)}
			p.bytes = max(0, min(p.length, l.ends[i]-off))
			all = append(all, p)
			off += p.length
		}
	}
	return all
}

// composed is a range of data that is being read: many files at the same time, handed over in their order.
type composed struct {
	ctx     context.Context
	cancel  context.CancelFunc
	place   string // for errors
	reading sync.WaitGroup
	next    chan chan result
	left    int64  // bytes to hand over
	rest    []byte // of the piece that is being handed over
	err     error
}

type result struct {
	p   []byte
	err error
}

func (u *UFS) compose(ctx context.Context, l List, off, n int64) *composed {
	ctx, cancel := context.WithCancel(ctx)
	c := &composed{ctx: ctx, cancel: cancel, place: u.uri + "/" + Data, next: make(chan chan result, ahead), left: n}
	c.reading.Go(func() {
		defer close(c.next)
		for _, p := range l.pieces(off, n) {
			done := make(chan result, 1)
			select {
			case c.next <- done:
			case <-ctx.Done():
				return
			}
			c.reading.Go(func() { done <- u.read(ctx, p) })
		}
	})
	return c
}

func (u *UFS) read(ctx context.Context, p piece) result {
	b := make([]byte, p.length)
	if p.bytes == 0 {
		return result{p: b}
	}
	return result{b, u.files.ReadFile(ctx, p.id, b[:p.bytes], p.off)}
}

// Proven says that each byte is right when it is handed over.
func (c *composed) Proven() bool { return true }

// Read implements [io.Reader].
func (c *composed) Read(p []byte) (int, error) {
	for len(c.rest) == 0 && c.err == nil {
		done, more := <-c.next
		if !more {
			if c.err = io.EOF; c.left > 0 {
				c.err = ufs.Ended("read", c.place, c.ctx.Err())
			}
			break
		}
		r := <-done
		c.rest, c.err = r.p, r.err
		if r.err != nil {
			c.rest = nil
		}
	}
	if len(c.rest) == 0 {
		return 0, c.err
	}
	n := copy(p, c.rest)
	c.rest, c.left = c.rest[n:], c.left-int64(n)
	return n, nil
}

// Close ends what is being read.
func (c *composed) Close() error {
	c.cancel()
	c.reading.Wait()
	return nil
}
