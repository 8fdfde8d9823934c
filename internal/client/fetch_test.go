package client

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"goosefs/internal/client/reader"
	"goosefs/internal/wire"
	"goosefs/internal/wire/lane"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
)

// What a worker says about the source is final: no other is asked.
func TestFinalAnswers(t *testing.T) { synctest.Test(t, testFinalAnswers) }

func testFinalAnswers(t *testing.T) {
	for errno, isFinal := range map[syscall.Errno]bool{
		syscall.EIO: true, syscall.ESTALE: true, syscall.EACCES: true, syscall.ENOENT: true, syscall.ERANGE: true, syscall.EINVAL: true,
		syscall.EAGAIN: false, syscall.ETIMEDOUT: false, syscall.ENOSPC: false, syscall.ECANCELED: false,
	} {
		p := newPlay(t, 1, 2)
		p.lead(0)
		_, x := p.file(p.client(), 1<<20)
		for _, w := range p.workers {
			w.set(func(w *prompter) {
				w.mu.do = func(*pb.ReadRequest, readStream) error {
					return &fs.PathError{Op: "read", Path: "http://source/f", Err: errno}
				}
			})
		}
		_, err := x.ReadAt(t.Context(), make([]byte, 10), 1000)
		if errnoOf(err) != errno || !strings.Contains(err.Error(), "http://source/f") {
			t.Errorf("%v became %v", errno, err)
		}
		if asked := len(p.workers[1].did()); asked != map[bool]int{true: 0, false: 1}[isFinal] {
			t.Errorf("%v: the other worker was asked %d times", errno, asked)
		}
	}
}

// A worker knows a file that was deleted by its id alone: the reader is told which one it is.
func TestAnswerNamesFile(t *testing.T) { synctest.Test(t, testAnswerNamesFile) }

func testAnswerNamesFile(t *testing.T) {
	p := newPlay(t, 1, 1)
	p.lead(0)
	f := p.client()
	_, x := p.file(f, 1<<20)
	p.workers[0].set(func(w *prompter) {
		w.mu.do = func(*pb.ReadRequest, readStream) error {
			return fmt.Errorf("file changed in UFS since open: %w", &fs.PathError{Op: "read", Path: "file 37", Err: syscall.ESTALE})
		}
	})
	_, err := x.ReadAt(t.Context(), make([]byte, 10), 1000)
	if errnoOf(err) != syscall.ESTALE || !strings.HasPrefix(err.Error(), "cannot read /f: file changed in UFS since open: ") {
		t.Error(err)
	}
}

// A frame takes what protobuf takes, however the message is cut into buffers, and refuses what protobuf refuses.
func FuzzFrames(f *testing.F) {
	for _, data := range [][]byte{nil, {1}, bytes.Repeat([]byte{7}, 300), bytes.Repeat([]byte{9}, 70_000)} {
		message, err := proto.Marshal(&pb.ReadResponse{Chunk: &pb.Chunk{Data: data}})
		if err != nil {
			f.Fatal(err)
		}
		f.Add(message, 5)
		f.Add(append(message, 16, 1), 100)                 // a field of a later version
		f.Add(append(bytes.Clone(message), message...), 1) // the chunk twice: the later counts
		f.Add(message[:len(message)/2], 3)                 // cut off
	}
	f.Add([]byte{10, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f, 10}, 2)
	f.Add([]byte{10, 6, 10, 9, 'a', 'b', 'c', 'd'}, 2) // the inner length goes beyond the outer
	f.Fuzz(func(t *testing.T, message []byte, cut int) {
		var want pb.ReadResponse
		wantErr := proto.Unmarshal(message, &want)
		var slices mem.BufferSlice
		cut = max(1, cut%1000)
		for rest := message; len(rest) > 0; rest = rest[min(cut, len(rest)):] {
			slices = append(slices, mem.SliceBuffer(rest[:min(cut, len(rest))]))
		}
		buf := make([]byte, 100_000)
		f := frame{Sink: new(reader.Slice(buf))}
		if err := lane.NewCodec().Unmarshal(slices, &f); err != nil {
			t.Fatal(err)
		}
		if got := buf[:len(buf)-f.Missing()]; (f.err != nil) != (wantErr != nil) || f.err == nil && !bytes.Equal(got, want.GetChunk().GetData()) {
			t.Fatalf("%x: %d bytes, %v; want %d, %v", message[:min(20, len(message))], len(got), f.err, len(want.GetChunk().GetData()), wantErr)
		}
		if n := len(want.GetChunk().GetData()); wantErr == nil && n > 0 {
			f := frame{Sink: new(reader.Slice(buf[:n-1]))}
			if err := lane.NewCodec().Unmarshal(slices, &f); err != nil || f.err != errTooMuch || f.Missing() != n-1 {
				t.Fatalf("%d bytes into %d: %v, %v", n, n-1, err, f.err)
			}
		}
	})
}

// What is written is on the wire what protobuf makes of it.
func TestWriteFrames(t *testing.T) {
	for _, n := range []int{1, 127, 128, 16383, 16384, 1 << 20} {
		data := bytes.Repeat([]byte{7}, n)
		want, err := proto.Marshal(&pb.WriteRequest{Value: &pb.WriteRequest_Chunk{Chunk: &pb.Chunk{Data: data}}})
		if err != nil {
			t.Fatal(err)
		}
		got, err := lane.NewCodec().Marshal(lane.Chunk{In: lane.WriteRequest, Data: mem.SliceBuffer(data)})
		if err != nil || !bytes.Equal(got.Materialize(), want) {
			t.Errorf("%d bytes: a message of %d bytes, %v; want %d", n, got.Len(), err, len(want))
		}
	}
}

// poisoned is a pool of buffers that spoils what it gets back, and never gives it out again.
type poisoned struct{ got, back atomic.Int64 }

func (p *poisoned) Get(n int) *[]byte {
	p.got.Add(1)
	buf := make([]byte, n)
	return &buf
}

func (p *poisoned) Put(buf *[]byte) {
	full := (*buf)[:cap(*buf)]
	for i := range full {
		full[i] = 0xdb
	}
	p.back.Add(1)
}

// Readers in order and here and there, of whom some leave in the middle, in messages of any size and with empty ones
// between: nobody reads from a buffer that went back to the pool.
func TestNoBufferIsReadAfterItsTime(t *testing.T) {
	for _, size := range []int{1500, 100_000, 1 << 20} {
		simulate(t, fmt.Sprint(size), func(t *testing.T) {
			p := newPlay(t, 1, 1)
			p.lead(0)
			f := p.client(func(c *Config) { c.ReadAhead = 4 << 20 })
			pool := new(poisoned)
			f.workers.buffers, f.readers.Pool = pool, pool
			data, x := p.file(f, 24<<20)
			p.workers[0].set(func(w *prompter) {
				w.mu.do = func(req *pb.ReadRequest, stream grpc.BidiStreamingServer[pb.ReadRequest, pb.ReadResponse]) error {
					off := (req.GetBlockId()&wire.BlockMask)*playBlock + req.GetOffset()
					for rest := data[off : off+req.GetLength()]; len(rest) > 0; rest = rest[min(size, len(rest)):] {
						for _, part := range [][]byte{nil, rest[:min(size, len(rest))]} {
							if err := stream.Send(&pb.ReadResponse{Chunk: &pb.Chunk{Data: part}}); err != nil {
								return err
							}
						}
					}
					return nil
				}
			})
			var group sync.WaitGroup
			for r := range int64(3) {
				group.Go(func() {
					buf := make([]byte, 300_000)
					for i := range int64(60) {
						off := (r*7<<20 + i*int64(len(buf))) % (20 << 20)
						ctx, cancel := context.WithCancel(t.Context())
						if i%10 == 9 {
							cancel() // leaves; the next read is elsewhere
							off = (off * 5) % (20 << 20)
						}
						n, err := x.ReadAt(ctx, buf, off)
						cancel()
						if i%10 != 9 && err != nil || !bytes.Equal(buf[:n], data[off:off+int64(n)]) {
							t.Errorf("at %d: %d bytes, %v", off, n, err)
							return
						}
					}
				})
			}
			group.Wait()
			if pool.back.Load() == 0 {
				t.Error("no buffer was ever used up")
			}
		})
	}
}

// A worker that ends early, or sends too much, fails no read as long as another has the bytes; what came of it is kept.
func TestStreamsOfWrongLength(t *testing.T) { synctest.Test(t, testStreamsOfWrongLength) }

func testStreamsOfWrongLength(t *testing.T) {
	p := newPlay(t, 1, 2)
	p.lead(0)
	f := p.client()
	data, x := p.file(f, 8<<20)
	for _, w := range p.workers {
		w.set(func(w *prompter) {
			w.mu.do = func(req *pb.ReadRequest, stream grpc.BidiStreamingServer[pb.ReadRequest, pb.ReadResponse]) error {
				off := (req.GetBlockId()&wire.BlockMask)*playBlock + req.GetOffset()
				n := req.GetLength()
				if n > 1000 {
					n /= 2 // short; the next worker is asked for the rest
				}
				return say(stream, data[off:off+n])
			}
		})
	}
	mustRead(t, x, data, 0, 2000)
	p.workers[0].set(func(w *prompter) {
		w.mu.do = func(req *pb.ReadRequest, stream grpc.BidiStreamingServer[pb.ReadRequest, pb.ReadResponse]) error {
			off := (req.GetBlockId()&wire.BlockMask)*playBlock + req.GetOffset()
			tooMuch := append(bytes.Clone(data[off:off+req.GetLength()]), 0xbb)
			return stream.Send(&pb.ReadResponse{Chunk: &pb.Chunk{Data: tooMuch}})
		}
	})
	p.workers[1].set(func(w *prompter) { w.mu.do = nil })
	mustRead(t, x, data, 4<<20, 3<<20)
}
