package worker

import (
	"testing"
	"time"

	"goosefs/blockcache"
)

func TestSequentialReadersAreCounted(t *testing.T) {
	const far = 10 * rangeReady
	var readers sequentialReaders
	now := time.Now()
	for i, step := range []struct {
		after      time.Duration
		file, rest int64
		want       int64
	}{
		{0, 1, far, 1},
		{0, 1, far, 1},
		{0, 2, far, 2},
		{0, 3, rangeReady, 2},
		{0, 4, far, 3},
		{0, 2, 1, 2}, // its reader is near the end
		{readerIdle / 2, 4, far, 2},
		{readerIdle / 2, 4, far, 1},
	} {
		now = now.Add(step.after)
		readers.note(step.file, step.rest, now)
		if got := readers.count(now); got != step.want {
			t.Errorf("step %d: %d readers, want %d", i, got, step.want)
		}
	}
}

func TestReadersShareTheRoomForReadahead(t *testing.T) {
	const quota = 16 * mib
	tier := blockcache.Tier{Alias: "SSD", Dirs: []blockcache.Dir{{Path: t.TempDir(), Quota: quota}}}
	b := newTestFills(t, Options{FillRange: mib}, blockcache.Options{Tiers: []blockcache.Tier{tier}})
	var files []*file
	for i := range int64(4) {
		b.put(i+1, string(rune('a'+i)), rangeReady+2*mib)
		files = append(files, b.open(i+1))
	}
	wantAhead := func(x *file, want int64) {
		t.Helper()
		if got := b.fills.readahead(x, 0, aheadMost); got != want {
			t.Errorf("%d MiB ahead, want %d", got/mib, want/mib)
		}
	}
	wantAhead(files[0], quota/4)

	// The readers are noted in the future, so none becomes idle on a slow machine.
	for _, x := range files[1:] {
		b.fills.readers.note(x.info.ID, x.info.Length, time.Now().Add(time.Hour))
	}
	wantAhead(files[0], quota/16)

	// With less than a segment for each, a stream's fetch is not rounded up to one.
	b.fills.readers.note(5, 2*rangeReady, time.Now().Add(time.Hour))
	b.fills.readers.note(6, 2*rangeReady, time.Now().Add(time.Hour))
	fl := b.fills.join(files[0].src, files[0], want{off: 0, n: chunk, ahead: true})
	defer b.fills.release(fl)
	if fl.size() != chunk {
		t.Errorf("%d bytes are fetched for a read of %d", fl.size(), chunk)
	}
}
