package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"slices"
	"sort"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/history"
	"goosefs/internal/wire/pb"

	"google.golang.org/protobuf/proto"
)

// errPlain says that a patched version has been persisted since, and is read like any other.
var errPlain = fmt.Errorf("the version has no parts any more: %w", syscall.ESTALE)

const (
	layoutsKept    = 8                     // of one open file
	replacingPause = 20 * time.Millisecond // while the under file system replaces a part
	replacingWait  = 30 * time.Second
)

// parts is what a reader knows of a patched version.
type parts struct {
	mu      sync.Mutex
	layouts []*layout       // the newest last
	files   map[int64]*File // by id
	plain   bool
	closed  bool
}

// layout says what a range of a version consists of.
type layout struct {
	from int64
	*clusterpb.FileLayout
}

func (p *parts) close() {
	p.mu.Lock()
	files := p.files
	p.files, p.layouts, p.closed = nil, nil, true
	p.mu.Unlock()
	for _, f := range files {
		f.Close()
	}
}

// layoutAt is the layout of a range that has an offset.
func (x *File) layoutAt(ctx context.Context, off int64) (*layout, error) {
	p := &x.parts
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := slices.IndexFunc(p.layouts, func(l *layout) bool { return l.from <= off && off < l.GetEnd() }); i >= 0 {
		return p.layouts[i], nil
	}
	if p.plain {
		return nil, errPlain
	}
	l := &layout{from: off}
	var err error
	l.FileLayout, err = clusterpb.NewFilesClient(x.fs.toLeader("read", x.info.Path)).Layout(history.Pin(ctx, x.info.ClusterID), &clusterpb.LayoutRequest{FileId: x.info.ID, Offset: off})
	if err != nil {
		return nil, err
	}
	if p.plain = l.GetPlain(); p.plain {
		p.layouts = nil
		return nil, errPlain
	}
	p.layouts = append(p.layouts[max(0, len(p.layouts)-layoutsKept+1):], l)
	return l, nil
}

func (p *parts) forgetLayouts() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.layouts = nil
}

// part finds a part of a layout; nil if it has none with that id.
func (l *layout) part(id int64) *clusterpb.LayoutPart {
	for _, part := range l.GetParts() {
		if part.GetInfo().GetFileId() == id {
			return part
		}
	}
	return nil
}

// openPart opens a part for as long as the version is open.
func (x *File) openPart(l *layout, id int64) (*File, error) {
	p := &x.parts
	p.mu.Lock()
	defer p.mu.Unlock()
	switch part := l.part(id); {
	case p.closed:
		return nil, &fs.PathError{Op: "read", Path: x.info.Path, Err: syscall.EBADF}
	case part == nil:
		return nil, &fs.PathError{Op: "read", Path: x.info.Path, Err: syscall.EPROTO}
	case p.files[id] == nil:
		f := x.fs.OpenInfo(infoOf(part.GetInfo()))
		f.checked = x.checked
		setKey(&p.files, id, f)
	}
	return p.files[id], nil
}

// ReadParts fills p with bytes of a patched version, all of which it has. Unlike [File.ReadAt] it asks no worker for the version itself,
// and fails with ESTALE once that is plain.
func (x *File) ReadParts(ctx context.Context, p []byte, off int64) error {
	var failed int64 // a part that was gone
	for began := time.Now(); len(p) > 0; {
		l, err := x.layoutAt(ctx, off)
		if err != nil {
			return err
		}
		n, part, err := x.readLayout(ctx, l, p, off)
		if p, off = p[n:], off+int64(n); err == nil {
			continue
		}
		// The part may have been replaced by a later version, or be about to.
		if !errors.Is(err, syscall.ESTALE) || part == failed && !l.GetReplacing() || time.Since(began) > replacingWait {
			return err
		}
		if part == failed {
			retry.Sleep(ctx, replacingPause)
		}
		failed = part
		x.parts.forgetLayouts()
	}
	return nil
}

// readLayout reads up to the end of one piece or hole. part is the id of what it reads from, if anything.
func (x *File) readLayout(ctx context.Context, l *layout, p []byte, off int64) (n int, part int64, err error) {
	piece, end := l.pieceAt(off)
	p = p[:min(int64(len(p)), end-off)]
	switch within := off - piece.GetOffset(); {
	case piece == nil:
		clear(p)
	case len(piece.GetContent()) > 0:
		copy(p, piece.GetContent()[within:])
	default:
		f, err := x.openPart(l, piece.GetSource())
		if err == nil {
			n, err = f.ReadAt(ctx, p, piece.GetAt()+within)
			if f.info.Length > wire.MaxFrame && piece.GetAt()+within+int64(n) == f.info.Length {
				f.reader.Drop() // a file may have thousands of such parts, which all stay open
			}
		}
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return n, piece.GetSource(), err
	}
	return len(p), 0, nil
}

// pieceAt finds the piece that has an offset, or nil for a hole, and where either ends.
func (l *layout) pieceAt(off int64) (piece *clusterpb.LayoutPiece, end int64) {
	all := l.GetPieces()
	switch i := sort.Search(len(all), func(i int) bool { return all[i].GetOffset()+all[i].GetLength() > off }); {
	case i == len(all):
		return nil, l.GetEnd()
	case off < all[i].GetOffset():
		return nil, all[i].GetOffset()
	default:
		return all[i], all[i].GetOffset() + all[i].GetLength()
	}
}

// Piece is a range of a patched version.
type Piece struct {
	Offset, Length int64
	Hole           bool  // it is zeros
	Stored, At     int64 // not 0: the id of a version in the under file system that has its bytes, and their offset there
}

// Pieces yields all of a patched version, in order.
func (x *File) Pieces(ctx context.Context) iter.Seq2[Piece, error] {
	return func(yield func(Piece, error) bool) {
		for off := int64(0); off < x.info.Length; {
			l, err := x.layoutAt(ctx, off)
			if err != nil {
				yield(Piece{}, err)
				return
			}
			piece, end := l.pieceAt(off)
			one := Piece{Offset: off, Length: min(end, x.info.Length) - off, Hole: piece == nil}
			if l.part(piece.GetSource()).GetStored() {
				one.Stored, one.At = piece.GetSource(), piece.GetAt()+off-piece.GetOffset()
			}
			if off += one.Length; !yield(one, nil) {
				return
			}
		}
	}
}

// InfoOfPatched is the patched version that the masters describe to a worker.
func InfoOfPatched(source *clusterpb.FileSource) (Info, error) {
	return decodeInfo(source.GetPatched())
}

func decodeInfo(encoded []byte) (Info, error) {
	var info pb.FileInfo
	err := proto.Unmarshal(encoded, &info)
	return infoOf(&info), err
}
