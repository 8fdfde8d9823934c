package worker

import (
	"bytes"
	"io"
	"math"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/test/wait"
)

// A file of which a part was read is whole in a moment once somebody wants the rest, and is handed out.
func TestBackgroundFill(t *testing.T) {
	s, path := handoutSite(t)
	data := randomBytes(11*mib + 3)
	block := s.put(1, "f", data)
	if _, _, err := read(t.Context(), s.client(), request(block, 0, mib)); err != nil {
		t.Fatal(err)
	}
	conn := dialHandouts(t, path)
	reply, f := askFor(t, conn, "one", block|wire.BlockMask)
	if f != nil || !reply.GetPartial() || reply.GetWorkerId() != s.worker.ID() {
		t.Fatalf("of a part: %v", reply)
	}
	for range 2 { // whoever asks again does no harm
		if _, err := (hintService{worker: s.worker}).Hint(t.Context(), &clusterpb.ReadHint{BlockId: block, Kind: clusterpb.ReadHint_COMPLETE}); err != nil {
			t.Fatal(err)
		}
	}
	wait.Until(t, "the block is whole", func() bool { _, f = askFor(t, conn, "one", block|wire.BlockMask); return f != nil })
	if got, err := io.ReadAll(f); err != nil || !bytes.Equal(got, data) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
}

// fetchedAfter returns how many bytes have come from the source when all flights have ended.
func (s *testWorker) fetchedAfter() int64 {
	wait.Until(s.t, "the flights end", func() bool { return s.worker.fills.Flights() == 0 })
	return s.worker.counts.fromUFS.Load()
}

func TestLargeFileIsNotCompleted(t *testing.T) {
	s, _ := handoutSite(t)
	large := s.put(1, "large", randomBytes(20*mib)) // of 64 MiB
	if err := s.worker.complete(t.Context(), large|wire.BlockMask); err != nil || s.fetchedAfter() != 0 {
		t.Errorf("%d bytes of a large file, %v", s.fetchedAfter(), err)
	}
	mustFail(t, s.worker.complete(t.Context(), 9<<24|wire.BlockMask), syscall.ESTALE)
}

func TestHints(t *testing.T) { synctest.Test(t, testHints) }

func testHints(t *testing.T) {
	s := newTestWorker(t, 1, Options{})
	block := s.put(1, "f", randomBytes(6*mib))
	hint := func(position int64, bounds ...int64) (*clusterpb.HintReply, error) {
		req := &clusterpb.ReadHint{BlockId: block, Position: position}
		for r := range slices.Chunk(bounds, 2) {
			req.Ranges = append(req.Ranges, &clusterpb.ReadHint_Range{Offset: r[0], Length: r[1]})
		}
		return hintService{worker: s.worker}.Hint(t.Context(), req)
	}
	for _, bad := range [][]int64{{-1, 0, 1}, {5, 0, 1}, {0, 0, 0}, {0, 5, math.MaxInt64}, {0, 10, 5, 0, 5}} {
		_, err := hint(bad[0], bad[1:]...)
		mustFail(t, err, syscall.EINVAL)
	}
	for range 2 {
		reply, err := hint(mib, mib, 3*mib, 4*mib, math.MaxInt64/2)
		if err != nil || reply.GetReached() < 6*mib || !reply.GetReserved() || s.fetchedAfter() != 5*mib {
			t.Errorf("%v, %v; the source was asked for %v", reply, err, s.source.asked())
		}
	}
}

// An official client asks for readahead with its reads.
func TestStreamsInOrderAreFetchedAhead(t *testing.T) {
	synctest.Test(t, testStreamsInOrderAreFetchedAhead)
}

func testStreamsInOrderAreFetchedAhead(t *testing.T) {
	for _, inOrder := range []bool{true, false} {
		s := newTestWorker(t, 1, Options{FillRange: mib})
		req := request(s.put(1, "f", randomBytes(16*mib)), 0, mib)
		want := int64(mib)
		if req.PositionShort = new(!inOrder); inOrder {
			req.PrefetchWindow, want = new(int32(16)), 5*mib
		}
		if _, _, err := read(t.Context(), s.client(), req); err != nil {
			t.Fatal(err)
		}
		if n := s.fetchedAfter(); n != want {
			t.Errorf("in order %v: %d bytes were fetched, want %d", inOrder, n, want)
		}
	}
}
