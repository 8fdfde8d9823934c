package mount

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"syscall"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// growFile has both hosts reserve and fill slots at the end of one file, and leave some as holes. Nothing that one has synced is cut off.
func growFile(s *scene, random *rand.Rand) error {
	head := randomBytes(random.Uint64(), sizeOf(random))
	if err := s.begin(random, "grown", head); err != nil {
		return err
	}
	const slots = 10
	size := []int{100, 4096, 70_000}[random.IntN(3)]
	want := append(head, make([]byte, slots*size)...)
	var writers errgroup.Group
	for host := range 2 {
		random := fork(random)
		writers.Go(func() error {
			f, err := os.OpenFile(s.on(host, "grown"), os.O_RDWR, 0)
			for at := len(head) + host*size; at < len(want) && err == nil; at += 2 * size {
				slot := want[at : at+size]
				if err = unix.Fallocate(int(f.Fd()), 0, int64(at), int64(size)); err == nil && random.IntN(4) > 0 {
					copy(slot, randomBytes(random.Uint64(), size))
					_, err = f.WriteAt(slot, int64(at))
				}
				if err == nil && random.IntN(2) == 0 {
					err = errors.Join(f.Sync(), hasAt(s.on(host+1, "grown"), slot, at))
				}
			}
			return errors.Join(err, f.Close())
		})
	}
	defer s.expect("grown", want)
	return writers.Wait()
}

// hasAt checks a range of a file by a new descriptor.
func hasAt(path string, want []byte, at int) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	got := make([]byte, len(want))
	if n, err := f.ReadAt(got, int64(at)); !bytes.Equal(got[:n], want) {
		return errors.Join(err, fmt.Errorf("%s, from %d on: %s", path, at, difference(got[:n], want)))
	}
	return nil
}

// writeByTwoNames has each host write its half of a file by a name of its own, which it moves while the file is open. In the end both copies
// in the store have all that was written.
func writeByTwoNames(s *scene, random *rand.Rand) error {
	want := randomBytes(random.Uint64(), 2+sizeOf(random))
	if err := s.begin(random, "twin0", want); err != nil {
		return err
	}
	linker := random.IntN(2)
	if err := os.Link(s.on(linker, "twin0"), s.on(linker, "twin1")); err != nil {
		return err
	}
	half := len(want) / 2
	var writers errgroup.Group
	for host := range 2 {
		random, name := fork(random), fmt.Sprint("twin", host)
		writers.Go(func() error {
			f, err := os.OpenFile(s.on(host, name), os.O_WRONLY, 0)
			for i := 0; i < 5 && err == nil; i++ {
				n := 1 + random.IntN(half)
				at := host*half + random.IntN(half-n+1)
				part := want[at : at+n]
				copy(part, randomBytes(random.Uint64(), n))
				if _, err = f.WriteAt(part, int64(at)); err == nil && random.IntN(2) == 0 {
					mover, old := random.IntN(2), name
					name += "'"
					err = syscall.Rename(s.on(mover, old), s.on(mover, name))
				}
				if err == nil && random.IntN(2) == 0 {
					err = errors.Join(f.Sync(), hasAt(s.on(host+1, name), part, at))
				}
			}
			s.expect(name, want)
			return errors.Join(err, f.Close())
		})
	}
	return writers.Wait()
}

// rotateCheckpoints has both hosts fill a directory, which then takes the place of the last one: the names "new", "latest" and "old" mean
// other directories in each round. The files of the first checkpoint stay open, and readable.
func rotateCheckpoints(s *scene, random *rand.Rand) error {
	var first []*os.File
	var rounds [][2][]byte
	for round := range 3 + random.IntN(2) {
		shards := [2][]byte{randomBytes(random.Uint64(), sizeOf(random)), randomBytes(random.Uint64(), sizeOf(random))}
		rounds = append(rounds, shards)
		if err := saveCheckpoint(s, shards, round, random); err != nil {
			return fmt.Errorf("checkpoint %d: %w", round, err)
		}
		for rank, want := range shards {
			f, err := os.Open(s.on(rank+1, fmt.Sprint("latest/", rank)))
			if err != nil {
				return err
			}
			defer f.Close()
			if got, err := readAllAt(f); err != nil || !bytes.Equal(got, want) {
				return errors.Join(err, fmt.Errorf("%s of round %d: %s", f.Name(), round, difference(got, want)))
			}
			if round == 0 {
				first = append(first, f)
			} else {
				s.expect(fmt.Sprint("old/", rank), rounds[round-1][rank])
			}
			s.expect(fmt.Sprint("latest/", rank), want)
		}
	}
	for rank, f := range first {
		dropped := unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
		if got, err := readAllAt(f); err != nil || dropped != nil || !bytes.Equal(got, rounds[0][rank]) {
			return errors.Join(err, dropped, fmt.Errorf("shard %d, open since the first round: %s", rank, difference(got, rounds[0][rank])))
		}
	}
	return nil
}

func saveCheckpoint(s *scene, shards [2][]byte, round int, random *rand.Rand) error {
	var ranks errgroup.Group
	for rank, shard := range shards {
		ranks.Go(func() error {
			return errors.Join(os.MkdirAll(s.on(rank, "new"), 0o755), os.WriteFile(s.on(rank, fmt.Sprint("new/", rank)), shard, 0o644))
		})
	}
	move := func(from, to string) error {
		host := random.IntN(2)
		return syscall.Rename(s.on(host, from), s.on(host, to))
	}
	err := ranks.Wait()
	if err == nil && round > 0 {
		err = errors.Join(os.RemoveAll(s.on(random.IntN(2), "old")), move("latest", "old"))
	}
	return errors.Join(err, move("new", "latest"))
}
