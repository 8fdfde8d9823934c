package mount

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// fork gives a goroutine a source of its own.
func fork(random *rand.Rand) *rand.Rand { return rand.New(rand.NewPCG(random.Uint64(), 0)) }

func readAllAt(f *os.File) ([]byte, error) { return io.ReadAll(io.NewSectionReader(f, 0, 1<<40)) }

// appendRecords has writers on both hosts append to one file. What one has closed or synced is there for the other at once, and in the end
// each record is there once, whole, and in its writer's order.
func appendRecords(s *scene, random *rand.Rand) error {
	head := bytes.Repeat([]byte("h"), sizeOf(random))
	if err := s.begin(random, "log", head); err != nil {
		return err
	}
	var writers errgroup.Group
	written := make([][]string, 2+random.IntN(2))
	for w := range written {
		random := fork(random)
		for i := range 5 + random.IntN(6) {
			written[w] = append(written[w], fmt.Sprintf("<%d %d %s>", w, i, strings.Repeat("x", []int{0, 50, 3000, 70_000}[random.IntN(4)])))
		}
		writers.Go(func() error { return appendAs(s, w, written[w], random) })
	}
	if err := writers.Wait(); err != nil {
		return err
	}
	all, err := os.ReadFile(s.on(0, "log"))
	s.expect("log", all)
	rest, whole := strings.CutPrefix(string(all), string(head))
	for whole && rest != "" {
		w := slices.IndexFunc(written, func(left []string) bool { return len(left) > 0 && strings.HasPrefix(rest, left[0]) })
		if whole = w >= 0; whole {
			rest, written[w] = rest[len(written[w][0]):], written[w][1:]
		}
	}
	if left := slices.Concat(written...); err == nil && (!whole || len(left) > 0) {
		err = fmt.Errorf("the log of %d bytes lacks %d records, and goes on with %.30q", len(all), len(left), rest)
	}
	return err
}

func appendAs(s *scene, host int, records []string, random *rand.Rand) (err error) {
	var f *os.File
	for i, record := range records {
		if f == nil {
			if f, err = os.OpenFile(s.on(host, "log"), os.O_APPEND|[]int{os.O_WRONLY, os.O_RDWR}[random.IntN(2)], 0); err != nil {
				return err
			}
		}
		_, err = f.WriteString(record)
		switch how := random.IntN(3); {
		case how == 0 || err != nil || i == len(records)-1:
			err, f = errors.Join(err, f.Close()), nil
		case how == 1:
			err = f.Sync()
		default:
			continue
		}
		seen, failed := os.ReadFile(s.on(host+1, "log"))
		if failed == nil && !bytes.Contains(seen, []byte(record)) {
			failed = fmt.Errorf("the other host has not got the record %.12q in its %d bytes", record, len(seen))
		}
		if err = errors.Join(err, failed); err != nil {
			f.Close()
			return err
		}
	}
	return nil
}

// writeRanges has each host write ranges of its own into one file. The other one sees them by a new descriptor, by one that was open
// before, and in a mapping.
func writeRanges(s *scene, random *rand.Rand) error {
	want := randomBytes(random.Uint64(), 8192+sizeOf(random))
	if err := s.begin(random, "ranges", want); err != nil {
		return err
	}
	const slots = 8
	size := len(want) / slots
	var writers errgroup.Group
	for host := range 2 {
		random := fork(random)
		writers.Go(func() error {
			mine, err := os.OpenFile(s.on(host, "ranges"), os.O_WRONLY, 0)
			if err != nil {
				return err
			}
			defer mine.Close()
			theirs, err := os.Open(s.on(host+1, "ranges"))
			if err != nil {
				return err
			}
			defer theirs.Close()
			mapped, err := s.mmap(theirs, len(want))
			if err != nil {
				return err
			}
			defer mapped.close()
			for range 4 + random.IntN(4) {
				n := 1 + random.IntN(size)
				at := (2*random.IntN(slots/2)+host)*size + random.IntN(size-n+1)
				part := want[at : at+n]
				copy(part, randomBytes(random.Uint64(), n))
				if _, err = mine.WriteAt(part, int64(at)); err == nil {
					err = mine.Sync()
				}
				if err := errors.Join(err, sees(s.on(host+1, "ranges"), theirs, mapped, part, at)); err != nil {
					return err
				}
			}
			return mine.Close()
		})
	}
	defer s.expect("ranges", want)
	return writers.Wait()
}

// sees checks that a range of a file has some bytes: by its path, and then by a descriptor and a mapping.
func sees(path string, f *os.File, m mapping, want []byte, at int) error {
	all, err := os.ReadFile(path)
	if err != nil || len(all) != m.length {
		return fmt.Errorf("%s has %d of %d bytes: %w", path, len(all), m.length, err)
	}
	read := make([]byte, len(want))
	_, err = f.ReadAt(read, int64(at))
	mapped, failed := m.read(at, len(want))
	for how, got := range map[string][]byte{"open": all[at : at+len(want)], "descriptor": read, "mapping": mapped} {
		if !bytes.Equal(got, want) {
			return errors.Join(err, failed, fmt.Errorf("%s, by %s, from %d on: %s", path, how, at, difference(got, want)))
		}
	}
	return nil
}

// countInTurns has programs count in one file under its lock, without fsync, by descriptors that stay open. The file grows and shrinks.
func countInTurns(s *scene, random *rand.Rand) error {
	want := make([]byte, 8+sizeOf(random))
	if err := s.begin(random, "count", want); err != nil {
		return err
	}
	lock := func(f *os.File, how int) error { return unix.Flock(int(f.Fd()), how) }
	if random.IntN(2) == 0 {
		lock = func(f *os.File, how int) error {
			return unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLKW, &unix.Flock_t{Type: map[int]int16{unix.LOCK_EX: unix.F_WRLCK, unix.LOCK_UN: unix.F_UNLCK}[how]})
		}
	}
	var state atomic.Pointer[[]byte] // nil while somebody has the lock
	state.Store(&want)
	var counters errgroup.Group
	for host := range 3 {
		random := fork(random)
		counters.Go(func() error {
			f, err := os.OpenFile(s.on(host, "count"), os.O_RDWR, 0)
			for i := 0; i < 4 && err == nil; i++ {
				for err = lock(f, unix.LOCK_EX); err == unix.EINTR; {
					err = lock(f, unix.LOCK_EX)
				}
				if err == nil {
					err = errors.Join(count(f, &state, random), lock(f, unix.LOCK_UN))
				}
			}
			return errors.Join(err, f.Close())
		})
	}
	if err := counters.Wait(); err != nil {
		return err
	}
	s.expect("count", *state.Load())
	return nil
}

func count(f *os.File, state *atomic.Pointer[[]byte], random *rand.Rand) error {
	held := state.Swap(nil)
	if held == nil {
		return errors.New("two programs hold one lock")
	}
	want := *held
	defer func() { state.Store(&want) }()
	if got, err := readAllAt(f); err != nil || !bytes.Equal(got, want) {
		return errors.Join(err, fmt.Errorf("under the lock: %s", difference(got, want)))
	}
	binary.BigEndian.PutUint64(want, binary.BigEndian.Uint64(want)+1)
	_, err := f.WriteAt(want[:8], 0)
	switch random.IntN(5) {
	case 0:
		more := randomBytes(random.Uint64(), 1+random.IntN(5000))
		_, failed := f.WriteAt(more, int64(len(want)))
		want, err = append(want, more...), errors.Join(err, failed)
	case 1:
		want = want[:max(8, len(want)-random.IntN(5000))]
		err = errors.Join(err, f.Truncate(int64(len(want))))
	case 2:
		want = append(want, make([]byte, random.IntN(9000))...)
		err = errors.Join(err, f.Truncate(int64(len(want))))
	case 3:
		want = want[:8]
		emptied := f.Truncate(0)
		_, failed := f.WriteAt(want, 0)
		err = errors.Join(err, emptied, failed)
	}
	return err
}

// replaceWhileRead has one host replace a file by renames while both open it. No open fails or finds a version that has been replaced, and
// all that is open can be read to its end after the last replacement.
func replaceWhileRead(s *scene, random *rand.Rand) error {
	var versions [][]byte
	for i := range 3 + random.IntN(4) {
		versions = append(versions, append([]byte{byte(i)}, randomBytes(random.Uint64(), sizeOf(random))...))
	}
	if err := s.begin(random, "model", versions[0]); err != nil {
		return err
	}
	var latest atomic.Int64
	var programs errgroup.Group
	last := int64(len(versions) - 1)
	programs.Go(func() error {
		defer latest.Store(last)
		for i, v := range versions[1:] {
			if err := errors.Join(os.WriteFile(s.on(0, "next"), v, 0o644), syscall.Rename(s.on(0, "next"), s.on(0, "model"))); err != nil {
				return err
			}
			latest.Store(int64(i + 1))
		}
		return nil
	})
	for host := range 2 {
		programs.Go(func() error { return readWhileReplaced(s.mapper, s.on(host, "model"), versions, &latest) })
	}
	s.expect("model", versions[last])
	return programs.Wait()
}

func readWhileReplaced(m mapper, path string, versions [][]byte, latest *atomic.Int64) error {
	open := map[int64]*os.File{} // by the least version that it must be
	for least := int64(-1); least < int64(len(versions)-1); {
		least = latest.Load()
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		if open[least] == nil {
			defer f.Close()
			open[least] = f
		} else {
			f.Close()
		}
	}
	for least, f := range open {
		info, err := f.Stat()
		if err != nil {
			return err
		}
		mapped, err := m.mmap(f, int(info.Size()))
		if err != nil {
			return err
		}
		got, err := mapped.read(0, mapped.length)
		if err = errors.Join(err, mapped.close()); err != nil {
			return fmt.Errorf("%s, opened at version %d: %w", path, least, err)
		}
		if int64(got[0]) < least || int(got[0]) >= len(versions) || !bytes.Equal(got, versions[got[0]]) {
			return fmt.Errorf("%s, opened at version %d, says it is %d: %s", path, least, got[0], difference(got, versions[least]))
		}
	}
	return nil
}

// changeNames makes, links, moves and removes names on both hosts in turn. After each step the other host finds what the model has, with the
// same inode numbers, also from a directory that it has open and that is moved.
func changeNames(s *scene, random *rand.Rand) error {
	type file struct {
		content []byte
		ino     uint64
	}
	dir, names, model := "d0", []string{"a", "b", "c"}, map[string]*file{}
	if err := os.Mkdir(s.on(0, dir), 0o755); err != nil {
		return err
	}
	var roots [2]*os.Root
	for host := range roots {
		root, err := os.OpenRoot(s.on(host, dir))
		if err != nil {
			return err
		}
		defer root.Close()
		roots[host] = root
	}
	for step := range 12 {
		host, p, q, kind := random.IntN(2), names[random.IntN(3)], names[random.IntN(3)], random.IntN(6)
		var err error
		switch here, f := roots[host], model[p]; {
		case kind == 0:
			next := fmt.Sprint("d", step+1)
			err, dir = syscall.Rename(s.on(host, dir), s.on(host, next)), next
		case f == nil || kind == 1:
			model[p] = &file{}
			if f != nil {
				model[p] = f
			}
			model[p].content = randomBytes(random.Uint64(), sizeOf(random))
			err = here.WriteFile(p, model[p].content, 0o644)
		case kind == 2:
			err = here.Remove(p)
			delete(model, p)
		case kind == 3 && model[q] == nil:
			err, model[q] = here.Link(p, q), f
		case kind == 4 && model[q] != f:
			err, model[q] = here.Rename(p, q), f
			delete(model, p)
		default:
			var open *os.File
			if open, err = here.OpenFile(p, os.O_WRONLY|os.O_APPEND, 0); err == nil {
				_, err = open.WriteString("more")
				err, f.content = errors.Join(err, open.Close()), append(f.content, "more"...)
			}
		}
		if err != nil {
			return fmt.Errorf("step %d of kind %d: %w", step, kind, err)
		}
		for _, name := range names {
			f, links := model[name], uint64(0)
			for _, other := range model {
				if other == f {
					links++
				}
			}
			for _, host := range []int{1 - host, host} {
				var st unix.Stat_t
				err := unix.Stat(s.on(host, dir+"/"+name), &st)
				got, failed := roots[host].ReadFile(name)
				if f == nil && err == unix.ENOENT && errors.Is(failed, unix.ENOENT) {
					continue
				}
				if f == nil || err != nil || failed != nil || !bytes.Equal(got, f.content) || st.Size != int64(len(got)) || uint64(st.Nlink) != links || f.ino != 0 && f.ino != st.Ino {
					return fmt.Errorf("after step %d of kind %d, host %d has of %s (exists: %t): %d bytes, size %d, %d of %d links, inode %d; %v, %v",
						step, kind, host, name, f != nil, len(got), st.Size, st.Nlink, links, st.Ino, err, failed)
				}
				f.ino = st.Ino
			}
		}
	}
	for name, f := range model {
		s.expect(dir+"/"+name, f.content)
	}
	return nil
}
