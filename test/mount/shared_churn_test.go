package mount

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// churnOneName has programs on both hosts create, write and remove one name. No call fails, whenever the file loses its name.
func churnOneName(s *scene, random *rand.Rand) error {
	var writers errgroup.Group
	flags := os.O_WRONLY | os.O_CREATE | []int{os.O_APPEND, os.O_TRUNC}[random.IntN(2)]
	remove := func(host int) error {
		if err := unix.Unlink(s.on(host, "churn")); !errors.Is(err, fs.ErrNotExist) {
			return os.NewSyscallError("unlink", err)
		}
		return nil
	}
	for host := range 4 {
		random := fork(random)
		writers.Go(func() error {
			for range 6 {
				f, err := os.OpenFile(s.on(host, "churn"), flags, 0o644)
				if err != nil {
					return err
				}
				_, err = f.Write(make([]byte, 999))
				if err = errors.Join(err, f.Close()); err == nil && random.IntN(2) == 0 {
					err = remove(host)
				}
				if err != nil {
					return fmt.Errorf("with flags %#o: %w", flags, err)
				}
			}
			return nil
		})
	}
	return errors.Join(writers.Wait(), remove(0))
}

// readBusyLog has programs on both hosts append without fsync, and read the log meanwhile. All that they read is a beginning of the final file.
func readBusyLog(s *scene, random *rand.Rand) error {
	if err := s.begin(random, "busy", nil); err != nil {
		return err
	}
	const records = 8
	size := []int{33, 5001, 5001, 300_001}[random.IntN(4)]
	var writers errgroup.Group
	var seen [3][][]byte
	for w := range seen {
		random := fork(random)
		writers.Go(func() error {
			f, err := os.OpenFile(s.on(w, "busy"), os.O_WRONLY|os.O_APPEND, 0)
			for i, mine := 1, []byte{byte('a' + w)}; i <= records && err == nil; i++ {
				if _, err = f.Write(bytes.Repeat(mine, size)); err != nil || random.IntN(4) > 0 {
					continue
				}
				var got []byte
				if got, err = os.ReadFile(s.on(w, "busy")); err == nil && bytes.Count(got, mine) != i*size {
					err = fmt.Errorf("a writer reads %d of its %d bytes, in a log of %d", bytes.Count(got, mine), i*size, len(got))
				}
				seen[w] = append(seen[w], got)
			}
			return errors.Join(err, f.Close())
		})
	}
	if err := writers.Wait(); err != nil {
		return err
	}
	all, err := os.ReadFile(s.on(0, "busy"))
	if s.expect("busy", all); err != nil || len(all) != len(seen)*records*size {
		return errors.Join(err, fmt.Errorf("the busy log has %d bytes, in records of %d", len(all), size))
	}
	for _, reads := range seen {
		for _, got := range reads {
			if !bytes.HasPrefix(all, got) {
				return fmt.Errorf("a reader of the busy log got %s", difference(got, all))
			}
		}
	}
	return nil
}
