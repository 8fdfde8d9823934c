package mount

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"goosefs/test/need"

	"golang.org/x/sys/unix"
)

// Many files at once, so that each mount has more notices waiting. This is no program of TestSharedMounts, because the end of any lock of
// this process would publish the records.
func TestHeldRecords(t *testing.T) {
	need.Long(t, "uses much processor time")
	playSeeds(t, holdRecords)
}

// holdRecords has one host hold a record that is not published, while the other one overwrites bytes and changes the length. The first host
// sees that change with its record behind it, and its write to the same page of a mapping undoes nothing.
func holdRecords(s *scene, random *rand.Rand) error {
	want := randomBytes(random.Uint64(), 200+sizeOf(random))
	if err := s.begin(random, "held", want); err != nil {
		return err
	}
	for round := range 2 + random.IntN(2) {
		var err error
		if want, err = holdRecord(s, random, want); err != nil {
			return fmt.Errorf("record %d: %w", round, err)
		}
	}
	s.expect("held", want)
	return nil
}

func holdRecord(s *scene, random *rand.Rand, old []byte) (want []byte, err error) {
	host, record := random.IntN(2), randomBytes(random.Uint64(), []int{10, 3000, 70_000}[random.IntN(3)])
	f, err := os.OpenFile(s.on(host, "held"), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	log, err := os.OpenFile(s.on(host, "held"), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	mapped, err := s.mmap(f, len(old))
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, mapped.close()) }()

	_, inPlace := f.WriteAt(old[:1], 0) // it keeps the timer from publishing the record
	_, appended := log.Write(record)
	_, cached := mapped.read(0, len(old))
	theirs, changed := changeHeld(s.on(host+1, "held"), random, old)
	if err := errors.Join(inPlace, appended, cached, changed); err != nil {
		return nil, err
	}
	want = slices.Concat(theirs, record)
	if random.IntN(2) == 0 {
		got := make([]byte, len(want)+1)
		if n, err := unix.Pread(int(f.Fd()), got, 0); err != nil || !bytes.Equal(got[:n], want) {
			return nil, errors.Join(err, fmt.Errorf("by descriptor: %s", difference(got[:max(n, 0)], want)))
		}
	}
	want[150]++
	if err := errors.Join(mapped.writeAndSync(150, want[150:151]), f.Sync()); err != nil {
		return nil, err
	}
	return want, hasAt(s.on(host+1, "held"), want, 0)
}

// changeHeld overwrites bytes of the first page, and may make the file longer or shorter. It returns the new contents.
func changeHeld(path string, random *rand.Rand, old []byte) ([]byte, error) {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return nil, err
	}
	now := slices.Concat(old[:1], randomBytes(random.Uint64(), 99), old[100:])
	_, overwritten := f.WriteAt(now[1:100], 1)
	switch by := 1 + random.IntN(9000); random.IntN(3) {
	case 0:
		now = append(now, randomBytes(random.Uint64(), by)...)
		_, err = f.WriteAt(now[len(old):], int64(len(old)))
	case 1:
		now = now[:max(200, len(now)-by)]
		err = f.Truncate(int64(len(now)))
	}
	return now, errors.Join(overwritten, err, f.Close())
}
