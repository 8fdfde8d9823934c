package fuse

import (
	"context"
	"errors"
	"io"
	"syscall"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// Read fills buf from an offset, up to the end of the file. It never answers with less: the kernel would take the file to
// end there.
func (s *fileSystem) Read(cancel <-chan struct{}, in *gofuse.ReadIn, buf []byte) (gofuse.ReadResult, gofuse.Status) {
	s.m.stats.reads.Add(1)
	n, ctx, off := node{s.m, in.NodeId}, request(cancel, &in.InHeader), int64(in.Offset)
	h := s.m.handles.file(in.Fh)
	if f := n.draft(); f != nil {
		result, errno := n.readDraft(ctx, f, buf, off)
		return result, status(errno)
	}
	if h == nil {
		result, errno := n.readUnopened(ctx, buf, off)
		return result, status(errno)
	}
	want := buf[:max(0, min(int64(len(buf)), h.size-off))]
	if len(want) > 0 && h.direct != nil {
		result, errno := h.readDirect(want, off)
		return result, status(errno)
	}
	result, errno := n.fill(ctx, h.file, want, off)
	return result, status(errno)
}

// fill reads all of want.
func (n node) fill(ctx context.Context, file File, want []byte, off int64) (gofuse.ReadResult, syscall.Errno) {
	if len(want) == 0 {
		return gofuse.ReadResultData(nil), 0
	}
	ctx, stop := withInterruptGrace(ctx)
	defer stop()
	for done := 0; done < len(want); {
		got, err := file.ReadAt(ctx, want[done:], off+int64(done))
		done += got
		if done == len(want) {
			break
		}
		if err == nil && got == 0 || errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		if err != nil {
			n.m.prefetcher.failed()
			return nil, n.m.failed("read", n.path(), err)
		}
	}
	n.m.stats.bytes.Add(int64(len(want)))
	return gofuse.ReadResultData(want), 0
}
