package pack

import (
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// run returns the seeks and bytes that reads of a size cost a disk whose seek takes a time.
func run(reads []filePosition, size int64, seek time.Duration) (seeks, bytes int64) {
	var d SeekAhead
	cached := map[filePosition]bool{}
	for _, p := range reads {
		for from, to := d.plan(p); from < to; from += seekWindow {
			if w := (filePosition{p.file, from}); !cached[w] {
				cached[w], seeks, bytes = true, seeks+1, bytes+seekWindow
			}
		}
		var took time.Duration
		if !cached[filePosition{p.file, p.off / seekWindow * seekWindow}] {
			took, seeks, bytes = seek, seeks+1, bytes+size
		}
		time.Sleep(took)
		d.Took(int(size), took)
	}
	return seeks, bytes
}

// A pause of the process or the device ends many reads at once.
func TestOneStallDoesNotMakeADiskSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d SeekAhead
		for stall := 1; stall <= slowScore/2; stall++ {
			time.Sleep(10 * seekTime)
			for range 96 {
				d.Took(100<<10, 10*seekTime)
			}
			if d.Slow() != (stall == slowScore/2) {
				t.Fatalf("after %d stalls without a fast read: slow %v", stall, d.Slow())
			}
		}
	})
}

func TestSeeksAndBytes(t *testing.T) { synctest.Test(t, testSeeksAndBytes) }

func testSeeksAndBytes(t *testing.T) {
	const size, hard = 128 << 10, 7 * time.Millisecond
	r := rand.New(rand.NewPCG(1, 2))
	var rough, random, streams []filePosition
	for i := range int64(4096) {
		rough = append(rough, filePosition{0, i * size})
		random = append(random, filePosition{0, r.Int64N(1<<20) * size})
		streams = append(streams, filePosition{i % 8, i / 8 * size})
	}
	for some := range slices.Chunk(rough, 50) {
		r.Shuffle(len(some), func(i, j int) { some[i], some[j] = some[j], some[i] })
	}
	for name, c := range map[string]struct {
		reads        []filePosition
		seek         time.Duration
		seeks, extra int64
	}{
		"rough order": {rough, hard, 90, 2 * seekWindow},
		"streams":     {streams, hard, 140, 9 * seekWindow},
		"random":      {random, hard, 4096, 0},
		"fast disk":   {rough, time.Millisecond, 4096, 0},
	} {
		if seeks, bytes := run(c.reads, size, c.seek); seeks > c.seeks || bytes > 4096*size+c.extra {
			t.Errorf("%s: %d seeks, %d bytes", name, seeks, bytes)
		}
	}
}
