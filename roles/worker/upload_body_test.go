package worker

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"math/rand/v2"
	"syscall"
	"testing"

	"goosefs/blockcache"
	"goosefs/internal/client"
	"goosefs/internal/crc"
	"goosefs/internal/host/memory"
	"goosefs/internal/wire"
	"goosefs/ufs/uploads"
)

// senderOf returns the sender of a file whose first blocks are cached, and the file's bytes.
func senderOf(t *testing.T, length, blockSize, cachedBlocks int64) (bodySender, []byte) {
	t.Helper()
	cache, err := blockcache.Open(blockcache.Options{
		Log: slog.New(slog.DiscardHandler), Tiers: []blockcache.Tier{{Alias: "SSD", High: 0.9, Low: 0.8, Dirs: []blockcache.Dir{{Path: t.TempDir(), Quota: 16 << 20}}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cache.Close() })
	data, info := make([]byte, length), client.Info{ID: wire.FileID(1 << 30), Length: length, BlockSize: blockSize}
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	for i := range cachedBlocks {
		w, err := cache.Create(wire.BlockID(info.ID, i), blockSize, true)
		if err == nil {
			_, err = w.Write(data[i*blockSize : min(length, (i+1)*blockSize)])
		}
		if err != nil || w.Commit() != nil {
			t.Fatal("cannot cache a block", err)
		}
	}
	open := func(id int64) *file {
		info, known := cache.Info(id)
		if cached, err := cache.Acquire(info); known && err == nil {
			return &file{Info: info, Cached: cached}
		}
		return nil
	}
	return bodySender{from: &pendingFile{info: info, cached: open}, memory: memory.NewPool(16 << 20)}, data
}

// A cached range is sent from the cache with its stored checksums. Any other is fetched once.
func TestBodiesHaveTheBytesOfTheirRange(t *testing.T) {
	const block, length = 5 * crc.Chunk, 12*crc.Chunk + 7
	for what, test := range map[string]struct {
		blocks, off, size int64
		summed            bool
		fetches           int
	}{
		"all":                    {blocks: 3, size: length, summed: true},
		"across blocks":          {blocks: 2, off: 4 * crc.Chunk, size: 3 * crc.Chunk, summed: true},
		"begins within a chunk":  {blocks: 3, off: 1, size: length - 1},
		"ends within a chunk":    {blocks: 3, size: block + 1},
		"one block is elsewhere": {blocks: 2, size: length, fetches: 1},
	} {
		t.Run(what, func(t *testing.T) {
			s, data := senderOf(t, length, block, test.blocks)
			want, fetches := data[test.off:][:test.size], 0
			fetch := func(_ context.Context, p []byte, off int64) error {
				fetches++
				copy(p, data[off:])
				return nil
			}
			err := s.send(t.Context(), test.off, test.size, fetch, func(_ context.Context, b uploads.Body) error {
				for range 2 { // as for MD5, or a repetition
					if got, err := io.ReadAll(io.NewSectionReader(b.Data, 0, b.Size)); err != nil || !bytes.Equal(got, want) {
						t.Errorf("the body has other bytes: %d; %v", len(got), err)
					}
				}
				if (b.CRC32C != nil) != test.summed || test.summed && *b.CRC32C != crc.Update(0, want) {
					t.Errorf("the body has the checksum %v", b.CRC32C)
				}
				return nil
			})
			if err != nil || fetches != test.fetches {
				t.Errorf("%d fetches; %v", fetches, err)
			}
		})
	}
}

// A read that fails ends the request, so that the link does not repeat it as a fault of the store.
func TestUnreadableBodyEndsItsRequest(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	w := &window{size: 2 * windowSize, failed: cancel, read: func(_ []byte, off int64) error {
		if off > 0 {
			return syscall.EIO
		}
		return nil
	}}
	if n, err := w.ReadAt(make([]byte, w.size), 0); n != windowSize || err != syscall.EIO || !errors.Is(context.Cause(ctx), syscall.EIO) {
		t.Errorf("%d bytes, %v; the request: %v", n, err, context.Cause(ctx))
	}
}
