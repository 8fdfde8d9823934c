package mount

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"goosefs/roles/rolestest"

	"golang.org/x/sync/errgroup"
)

func TestPreparedFiles(t *testing.T) { playSeeds(t, prepareAndJoin) }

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
	return f, slices.Concat(now, head), errors.Join(err, failed)
}

func addPart(path string, flags int, part []byte, at int) error {
	f, err := os.OpenFile(path, os.O_WRONLY|flags, 0)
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

// Two hosts that write a file anew do not make each other publish: the later close wins as a whole.
func TestRewritersDoNotMix(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	write(t, h.Cluster, "f", []byte("old"))
	a, b := openAs(t, h.dirs[0]+"/f", anew), openAs(t, h.dirs[1]+"/f", anew)
	_, err := a.WriteString("aa")
	check(t, err)
	for range 2 {
		_, err := b.WriteString("bbb")
		check(t, err, b.Sync())
	}
	check(t, b.Close())
	stored(t, h, "/f", []byte("bbbbbb"))
	check(t, a.Close())
	stored(t, h, "/f", []byte("aa"))
}
