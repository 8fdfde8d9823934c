package draft

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/crc"
	"goosefs/internal/extent"

	"golang.org/x/sys/unix"
)

const testBlock = 16 * crc.Chunk

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func writeTo(t *testing.T, to io.WriterAt, p []byte, off int64) {
	t.Helper()
	_, err := to.WriteAt(p, off)
	must(t, err)
}

func holds(t *testing.T, from io.ReaderAt, want []byte, off int64) {
	t.Helper()
	got := make([]byte, len(want))
	if _, err := from.ReadAt(got, off); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("the %d bytes at %d differ; %v", len(want), off, err)
	}
}

// Whatever is written, cut, released or resumed, the data has the written bytes, and no file that was offered as immutable changes.
func TestOfferedSegmentsNeverChange(t *testing.T) {
	const units, unit = 12, testBlock / 4
	for seed := range uint64(4) {
		dir, random, named := t.TempDir(), rand.New(rand.NewPCG(seed, 0)), seed > 0
		x := New(nil, Options{Dir: dir})
		if named {
			x = resumed(t, dir)
		}
		d, want, offered := x.newData(1, testBlock), make([]byte, units*unit), map[*os.File][]byte{}
		var written extent.Spans
		for step := range 120 {
			from := random.Int64N(units) * unit
			to := min(units*unit, from+(1+random.Int64N(8))*unit)
			switch op := random.IntN(10); {
			case op == 0:
				must(t, d.Truncate(from))
				written = written.Within(0, from)
			case op == 1:
				d.release(from, to)
				written = append(written.Within(0, from), written.Within(to, noEnd)...)
			case op == 2 && named && len(written) > 0:
				names, err := listData(dir)
				d = x.newData(1, testBlock)
				must(t, err, d.resume(names[1], written))
			case op < 6:
				from -= from % testBlock
				if to, is := written.Next(from, from+testBlock); is {
					b := d.offer(from, to-from)
					defer b.File.Close()
					if holds(t, b.File, want[from:to], b.Offset); b.Immutable {
						offered[b.File] = bytes.Clone(want[from:to])
					}
				}
			default:
				copy(want[from:], bytes.Repeat([]byte{byte(1 + step)}, int(to-from)))
				writeTo(t, d, want[from:to], from)
				written = written.Add(from, to)
			}
			for _, s := range written {
				holds(t, d, want[s.From:s.To], s.From)
			}
		}
		d.Close()
		for file, was := range offered {
			holds(t, file, was, 0)
		}
		if left, _ := listData(dir); len(offered) == 0 || len(left[1]) > len(x.mu.spares) {
			t.Errorf("seed %d: %d were offered, and %v is left", seed, len(offered), left)
		}
	}
}

func TestSegmentsOfAnEarlierProcess(t *testing.T) {
	want := bytes.Repeat([]byte("goose"), testBlock/2)
	for what, c := range map[string]struct {
		change func(name string) error
		left   int // files; 0: the draft is dropped
	}{
		"killed while it copies": {func(name string) error { return os.WriteFile(name+".0.copy", nil, 0o600) }, 3},
		"one is missing":         {func(name string) error { return os.Remove(name + ".1048576") }, 0},
	} {
		t.Run(what, func(t *testing.T) {
			dir := t.TempDir()
			writeTo(t, resumed(t, dir).Open(client.Info{ID: 1, Number: 1, BlockSize: testBlock}), want, 0)
			if _, err := os.Stat(dir + "/1"); err == nil {
				t.Error("the first segment has no offset in its name")
			}
			must(t, c.change(dir+"/1"))
			f := resumed(t, dir).Number(1)
			if names, _ := listData(dir); len(names[1]) != c.left || (f == nil) != (c.left == 0) {
				t.Fatalf("resumed: %t, with %v", f != nil, names)
			}
			if f != nil {
				writeTo(t, f.data, want, int64(len(want)))
				holds(t, f.data, bytes.Repeat(want, 2), 0)
			}
		})
	}
}

// An offered file stays as it is if it cannot be copied, and if a new draft finds it under its own name.
func TestOfferedSegmentOutlivesFaults(t *testing.T) {
	dir, want := t.TempDir(), bytes.Repeat([]byte{1}, 2*testBlock)
	x := resumed(t, dir)
	d := x.newData(1, testBlock)
	writeTo(t, d, want, 0)
	b := d.offer(testBlock, testBlock)
	defer b.File.Close()
	must(t, os.MkdirAll(dir+"/1.1048576.copy/blocked", 0o700))
	if _, err := d.WriteAt([]byte{2}, testBlock); err == nil {
		t.Error("it was written without a copy")
	}
	holds(t, d, want, 0)
	writeTo(t, x.newData(1, testBlock), make([]byte, 2*testBlock), 0)
	holds(t, b.File, want[testBlock:], 0)
}

func TestSegmentsLeaveDescriptors(t *testing.T) {
	const limit = 1024
	var was unix.Rlimit
	must(t, unix.Getrlimit(unix.RLIMIT_NOFILE, &was))
	must(t, unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: limit, Max: was.Max}))
	defer unix.Setrlimit(unix.RLIMIT_NOFILE, &was)
	d := New(nil, Options{Dir: t.TempDir()}).newData(1, testBlock)
	defer d.Close()
	for i := range int64(limit) {
		writeTo(t, d, []byte{byte(i)}, i*testBlock)
		holds(t, d, []byte{byte(i)}, i*testBlock)
	}
	if len(d.segments) > limit/2 {
		t.Errorf("%d files are open", len(d.segments))
	}
}
