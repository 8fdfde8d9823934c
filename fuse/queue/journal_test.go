package queue

import (
	"bytes"
	"os"
	"slices"
	"testing"

	"goosefs/fuse/salvage"
	"goosefs/internal/wire/clusterpb"
)

func newJournal(t testing.TB) *journal {
	j, err := createJournal(t.TempDir(), 7, "history", false)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { j.close(true) })
	return j
}

// add appends a change, and returns where its record ends.
func add(t testing.TB, j *journal, sequence, cancels uint64) int {
	t.Helper()
	c := &Change{Sequence: sequence, Kind: clusterpb.QueuedChange_CREATE, At: &clusterpb.Place{Path: "/f"}, Content: []byte("bytes")}
	if _, err := j.append(record{c, cancels, true}); err != nil {
		t.Fatal(err)
	}
	return int(j.offset)
}

func bytesOf(t testing.TB, j *journal) []byte {
	t.Helper()
	text, err := os.ReadFile(j.file.Name())
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// sequences lists the changes of a journal. Those that are not to be sent are negative.
func sequences(text []byte) (all []int) {
	_, changes := readJournal(text, 7)
	for _, e := range changes {
		if all = append(all, int(min(e.GetSequence(), 99))); e.damage != nil {
			all[len(all)-1] *= -1
		}
	}
	return all
}

func wantSequences(t *testing.T, text []byte, want ...int) {
	t.Helper()
	if got := sequences(text); !slices.Equal(got, want) {
		t.Fatalf("the journal has %v, want %v", got, want)
	}
}

func flipped(text []byte, at int) []byte {
	text = bytes.Clone(text)
	text[at] ^= 1 << (at % 8)
	return text
}

// threeChanges returns a journal that was synced after some of them, and where they end.
func threeChanges(t testing.TB, synced uint64) (text []byte, ends []int) {
	j := newJournal(t)
	for sequence := uint64(1); sequence <= 3; sequence++ {
		if ends = append(ends, add(t, j, sequence, 0)); sequence == synced {
			if err := j.sync(sequence); err != nil {
				t.Fatal(err)
			}
		}
	}
	return bytesOf(t, j), ends
}

func TestTornTailIsNoDamage(t *testing.T) {
	text, ends := threeChanges(t, 1)
	for at := ends[0]; at < len(text); at++ {
		whole, _ := slices.BinarySearch(ends, at+1)
		wantSequences(t, text[:at], []int{1, 2, 3}[:whole]...)
		wantSequences(t, flipped(text, at), []int{1, 2, 3}[:whole]...)
	}
}

func TestDamageToSyncedRecordsIsFound(t *testing.T) {
	text, ends := threeChanges(t, 3)
	wantSequences(t, text, 1, 2, 3)
	for at := headerBytes; at < len(text); at++ {
		whole, _ := slices.BinarySearch(ends, at+1)
		want := []int{1, 2, 3}
		want[whole] *= -1
		wantSequences(t, flipped(text, at), want...)
		wantSequences(t, text[:at], append(want[:whole], -3)...)
	}
}

func TestDamagedHeaderHoldsBackAllChanges(t *testing.T) {
	text, _ := threeChanges(t, 3)
	for at := range headerBytes {
		if at < len(magic)+10+len("history") || markAt <= at && at < markAt+salvage.MarkSize {
			wantSequences(t, flipped(text, at), -1, -2, -3)
		} else {
			wantSequences(t, flipped(text, at), 1, 2, 3)
		}
	}
	wantSequences(t, text[:100], -99)
	wantSequences(t, []byte("another file"), -99)
	clear(text[:headerBytes])
	wantSequences(t, text, -1, -2, -3)
}

// Release 0.7 writes no mark, so only intact records tell of damage before them.
func TestJournalWithoutAMark(t *testing.T) {
	text, ends := threeChanges(t, 3)
	clear(text[markAt:headerBytes])
	if name, _ := readJournal(text, 7); name != "history" {
		t.Errorf("it is of %q", name)
	}
	wantSequences(t, text, 1, 2, 3)
	wantSequences(t, text[:len(text)-1], 1, 2)
	wantSequences(t, flipped(text, ends[0]), 1, -2, 3)
	wantSequences(t, text[:len(magic)+10+len("history")])
}

func TestRecordsFromBeforeARewindAreNotRead(t *testing.T) {
	j := newJournal(t)
	for sequence := range uint64(4) {
		add(t, j, sequence+1, 0)
	}
	j.promise(4)
	j.rewind()
	add(t, j, 5, 0)
	wantSequences(t, bytesOf(t, j), 5)
	add(t, j, 6, 0)
	add(t, j, 7, 0)
	wantSequences(t, flipped(bytesOf(t, j), headerBytes), -3, 4) // a torn one: the masters have these
	j.promise(7)
	wantSequences(t, flipped(bytesOf(t, j), headerBytes), -5, 6, 7)
}

func TestAmendedChangeIsLeftOut(t *testing.T) {
	j := newJournal(t)
	add(t, j, 1, 0)
	before := add(t, j, 2, 0)
	add(t, j, 3, 1)
	wantSequences(t, bytesOf(t, j), 2, 3)
	wantSequences(t, bytesOf(t, j)[:before], 1, 2)
	j.promise(3)
	wantSequences(t, flipped(bytesOf(t, j), headerBytes), 2, 3) // its damage does not matter
}

// Whatever overwrites a part of a synced journal, no change is missing without a trace, and none is sent behind a missing one.
func FuzzJournal(f *testing.F) {
	text, _ := threeChanges(f, 3)
	f.Add(uint16(3), []byte{1})
	f.Add(uint16(headerBytes+20), text[headerBytes:])
	f.Fuzz(func(t *testing.T, at uint16, other []byte) {
		readJournal(other, 7)
		damaged := bytes.Clone(text)
		copy(damaged[int(at)%len(text):], other)
		got := sequences(damaged)
		if !bytes.Equal(damaged[:headerBytes], text[:headerBytes]) && !bytes.Equal(damaged[headerBytes:], text[headerBytes:]) {
			return // it may be a torn journal without a mark
		}
		if len(got) > 0 && got[0] > 1 {
			return // other records begin it, as after a rewind
		}
		held := slices.IndexFunc(got, func(sequence int) bool { return sequence < 0 })
		if held < 0 && !slices.Equal(got, []int{1, 2, 3}) || held >= 0 && !slices.Equal(got[:held], []int{1, 2, 3}[:held]) {
			t.Errorf("the journal has %v", got)
		}
	})
}
