package mount

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"goosefs/test/need"
	"goosefs/test/rolestest"
	"goosefs/test/wait"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

func TestPreparedFiles(t *testing.T) {
	need.Long(t, "uses much processor time")
	playSeeds(t, prepareAndJoin, emptyOnBothHosts)
}

// prepareAndJoin has one host prepare a file and keep it open, as the first rank of a job does. Then the other host adds its part. The result is
// that of a local disk, whichever closes first.
func prepareAndJoin(s *scene, random *rand.Rand) error {
	for round := range 3 {
		name, old := fmt.Sprint("prepared", round), randomBytes(random.Uint64(), sizeOf(random))
		if err := s.begin(random, name, old); err != nil {
			return err
		}
		host := random.IntN(2)
		first, want, err := prepare(s.on(host, name), random, old)
		if err != nil {
			return errors.Join(err, first.Close())
		}
		part := randomBytes(random.Uint64(), 1+sizeOf(random)%100_000)
		s.expect(name, slices.Concat(want, part))
		var closing errgroup.Group
		early := random.IntN(3) == 0
		if early {
			closing.Go(first.Close)
		}
		if err = addPart(s.on(host+1, name), []int{0, os.O_APPEND}[random.IntN(2)], part, len(want)); !early {
			closing.Go(first.Close)
		}
		if err := errors.Join(err, closing.Wait()); err != nil {
			return err
		}
	}
	return nil
}

// prepare may empty or shorten a file, and may write at its end. It returns the new contents.
func prepare(path string, random *rand.Rand, old []byte) (f *os.File, now []byte, err error) {
	how := random.IntN(3)
	if f, err = os.OpenFile(path, os.O_WRONLY|[]int{os.O_TRUNC, 0, 0}[how], 0); err != nil {
		return nil, nil, err
	}
	if now = old[:len(old)*how/2]; how == 1 {
		err = f.Truncate(int64(len(now)))
	}
	head := randomBytes(random.Uint64(), []int{0, 4, 70_000}[random.IntN(3)])
	_, failed := f.WriteAt(head, int64(len(now)))
	if len(head) > 0 && random.IntN(3) == 0 {
		head = head[:2]
		failed = errors.Join(failed, f.Truncate(int64(len(now)+2)))
	}
	return f, slices.Concat(now, head), errors.Join(err, failed)
}

func addPart(path string, flags int, part []byte, at int) error {
	f, err := os.OpenFile(path, os.O_WRONLY|flags, 0o644)
	if err != nil {
		return err
	}
	if flags&os.O_APPEND != 0 {
		_, err = f.Write(part)
	} else {
		_, err = f.WriteAt(part, int64(at))
	}
	return errors.Join(err, f.Close())
}

// emptyOnBothHosts has both hosts open a file with O_TRUNC before either writes. Then they share it in one of the usual ways.
func emptyOnBothHosts(s *scene, random *rand.Rand) error {
	for i, share := range []func([2]*os.File, []byte, *rand.Rand) error{addUnderLock, addAfterOneHeader} {
		name, want := fmt.Sprint("emptied", i), randomBytes(random.Uint64(), 8+sizeOf(random))
		if err := s.begin(random, name, randomBytes(random.Uint64(), sizeOf(random))); err != nil {
			return err
		}
		s.expect(name, want)
		a, first := os.OpenFile(s.on(0, name), anew, 0)
		b, second := os.OpenFile(s.on(1, name), anew, 0)
		if err := errors.Join(first, second, share([2]*os.File{a, b}, want, random), a.Close(), b.Close()); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// addUnderLock has the hosts write at the end in turns.
func addUnderLock(files [2]*os.File, want []byte, random *rand.Rand) error {
	for part := range slices.Chunk(want, len(want)/3) {
		f := files[random.IntN(2)]
		locked := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		_, sought := f.Seek(0, io.SeekEnd)
		_, written := f.Write(part)
		if err := errors.Join(locked, sought, written, unix.Flock(int(f.Fd()), unix.LOCK_UN)); err != nil {
			return err
		}
	}
	return nil
}

// addAfterOneHeader has each host write the same first byte, and its half. When one has synced, the other reads all.
func addAfterOneHeader(files [2]*os.File, want []byte, random *rand.Rand) error {
	for host, f := range files {
		from, to := host*len(want)/2, (host+1)*len(want)/2
		_, header := f.WriteAt(want[:1], 0)
		_, half := f.WriteAt(want[from:to], int64(from))
		if err := errors.Join(header, half); err != nil {
			return err
		}
	}
	first := random.IntN(2)
	if err := files[first].Sync(); err != nil || random.IntN(2) == 0 {
		return err
	}
	return hasAt(files[1-first].Name(), want, 0)
}

// Another host's timer does not get a half-written replacement published. Its records wait, and follow the new contents.
func TestTimerLeavesAReplacementAlone(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	write(t, h.Cluster, "f", []byte("good"))
	model, log := openAs(t, h.dirs[0]+"/f", anew), openAs(t, h.dirs[1]+"/f", os.O_WRONLY|os.O_APPEND)
	_, half := model.WriteString("ne")
	_, appended := log.WriteString(" record")
	check(t, half, appended)
	clock := openAs(t, h.dirs[1]+"/clock", os.O_WRONLY|os.O_CREATE|os.O_APPEND)
	for ticks := range int64(2) {
		_, err := clock.WriteString("x")
		check(t, err)
		wait.Until(t, "the timer has run", func() bool { return stat(t, h.admin, "/clock").Length > ticks })
	}
	stored(t, h, "/f", []byte("good"))
	_, err := model.WriteString("w")
	check(t, err, model.Close(), log.Close())
	stored(t, h, "/f", []byte("new record"))
}
