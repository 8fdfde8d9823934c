package queue

import (
	"bytes"
	"os"
	"slices"
	"testing"

	"goosefs/wire/clusterpb"
)

func newJournal(t *testing.T) *journal {
	j, err := createJournal(t.TempDir(), 7, "history", false)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { j.close(true) })
	return j
}

// add appends a change, and returns where its record ends.
func add(t *testing.T, j *journal, sequence, cancels uint64) int {
	t.Helper()
	c := &Change{Sequence: sequence, Kind: clusterpb.QueuedChange_CREATE, At: &clusterpb.Place{Path: "/f"}, Content: []byte("bytes")}
	if _, err := j.append(record{c, cancels, true}); err != nil {
		t.Fatal(err)
	}
	return int(j.offset)
}

func bytesOf(t *testing.T, j *journal) []byte {
	t.Helper()
	text, err := os.ReadFile(j.file.Name())
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func wantSequences(t *testing.T, text []byte, want ...uint64) {
	t.Helper()
	id, name, records, err := readJournal(bytes.NewReader(text))
	var got []uint64
	for _, r := range records {
		got = append(got, r.change.GetSequence())
	}
	if err != nil || id != 7 || name != "history" || !slices.Equal(got, want) {
		t.Fatalf("queue %d of %q has %v, want %v; %v", id, name, got, want, err)
	}
}

func TestDamagedJournalHasAPrefix(t *testing.T) {
	j, all := newJournal(t), []uint64{1, 2, 3}
	var ends []int
	for _, sequence := range all {
		ends = append(ends, add(t, j, sequence, 0))
	}
	text := bytesOf(t, j)
	wantSequences(t, text, all...)
	for at := headerBytes; at < len(text); at++ {
		whole, _ := slices.BinarySearch(ends, at+1)
		wantSequences(t, text[:at], all[:whole]...)
		flipped := bytes.Clone(text)
		flipped[at] ^= 0x40
		wantSequences(t, flipped, all[:whole]...)
	}
}

func TestRecordsFromBeforeARewindAreNotRead(t *testing.T) {
	j := newJournal(t)
	for sequence := range uint64(3) {
		add(t, j, sequence+1, 0)
	}
	j.rewind()
	add(t, j, 4, 0)
	wantSequences(t, bytesOf(t, j), 4)
}

func TestAmendedChangeIsLeftOut(t *testing.T) {
	j := newJournal(t)
	add(t, j, 1, 0)
	before := add(t, j, 2, 0)
	add(t, j, 3, 1)
	wantSequences(t, bytesOf(t, j), 2, 3)
	wantSequences(t, bytesOf(t, j)[:before], 1, 2)
}

func TestOtherFileIsNoJournal(t *testing.T) {
	for _, text := range []string{"", "goosefs queue 2\n0123456789", magic + "short"} {
		if _, _, _, err := readJournal(bytes.NewReader([]byte(text))); err != errNoHeader {
			t.Errorf("%q: %v", text, err)
		}
	}
}
