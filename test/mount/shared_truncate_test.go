package mount

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"goosefs/test/need"
)

// Two hosts keep a file open, and write, truncate and sync it in any order. Each record that a local disk would keep is kept. Each that a
// local disk would lose is gone, unless the other host had not synced it by then.
func TestTruncationsInTurns(t *testing.T) {
	need.Long(t, "uses much processor time")
	playSeeds(t, truncateInTurns("table", 0), truncateInTurns("image", 0), truncateInTurns("log", os.O_APPEND))
}

// turns is a file of records of one size. Each consists of its number, and no place is written twice.
type turns struct {
	paths [2]string
	files [2]*os.File
	flags int
	size  int

	disk     []byte    // the numbers that a local disk has; 0: a hole
	unsynced [2][]byte // by host
	excused  []byte    // they were unsynced when the other host truncated the file
	free     []int     // places
	calls    []string
}

const turnPlaces = 12

func truncateInTurns(name string, flags int) sceneProgram {
	return func(s *scene, random *rand.Rand) error {
		f := &turns{
			paths: [2]string{s.on(0, name), s.on(1, name)}, flags: flags | os.O_WRONLY,
			size: []int{10, 4096, 30_000}[random.IntN(3)], free: random.Perm(turnPlaces),
		}
		var old []byte
		for i := range byte(random.IntN(3) * turnPlaces / 2) {
			f.disk, old = append(f.disk, 100+i), append(old, f.record(100+i)...)
		}
		err := s.begin(random, name, old)
		for number := byte(1); number <= turnPlaces && err == nil; number++ {
			err = f.play(random.IntN(2), number, random)
		}
		for _, host := range random.Perm(2) {
			err = errors.Join(err, f.close(host))
		}
		got, unread := os.ReadFile(f.paths[0])
		s.expect(name, got)
		if err := errors.Join(err, unread, f.compare(got)); err != nil {
			return fmt.Errorf("%s of %d records, after %s: %w", name, len(old)/f.size, strings.Join(f.calls, ", "), err)
		}
		return nil
	}
}

func (f *turns) record(number byte) []byte { return bytes.Repeat([]byte{number}, f.size) }

func (f *turns) appends() bool { return f.flags&os.O_APPEND != 0 }

func (f *turns) note(host int, call ...any) {
	f.calls = append(f.calls, string("AB"[host])+" "+fmt.Sprint(call...))
}

// play makes one call on a host.
func (f *turns) play(host int, number byte, random *rand.Rand) (err error) {
	switch file, choice := f.files[host], random.IntN(10); {
	case file == nil && choice < 5:
		f.note(host, "opens")
		f.files[host], err = os.OpenFile(f.paths[host], f.flags, 0)
	case file == nil:
		f.note(host, "opens with O_TRUNC")
		f.cut(host, 0)
		f.files[host], err = os.OpenFile(f.paths[host], f.flags|os.O_TRUNC, 0)
	case choice < 4:
		err = f.write(host, number)
	case choice < 6:
		to := max(0, random.IntN(turnPlaces+3)-3)
		if f.appends() { // the order of unsynced records is open
			to = 0
		}
		f.note(host, "truncates to ", to)
		f.cut(host, to)
		err = file.Truncate(int64(to * f.size))
	case choice < 8:
		f.note(host, "syncs")
		f.unsynced[host], err = nil, file.Sync()
	case choice < 9:
		f.note(host, "stats")
		_, err = file.Stat()
	default:
		err = f.close(host)
	}
	return err
}

func (f *turns) write(host int, number byte) (err error) {
	at := len(f.disk)
	if f.appends() {
		_, err = f.files[host].Write(f.record(number))
	} else {
		at, f.free = f.free[0], f.free[1:]
		_, err = f.files[host].WriteAt(f.record(number), int64(at*f.size))
	}
	f.note(host, "writes ", number, " at ", at)
	f.disk = append(f.disk, make([]byte, max(0, at+1-len(f.disk)))...)
	f.disk[at], f.unsynced[host] = number, append(f.unsynced[host], number)
	return err
}

func (f *turns) cut(host, to int) {
	f.disk, f.excused = f.disk[:min(to, len(f.disk))], append(f.excused, f.unsynced[1-host]...)
}

func (f *turns) close(host int) error {
	file := f.files[host]
	if file == nil {
		return nil
	}
	f.note(host, "closes")
	f.files[host], f.unsynced[host] = nil, nil
	return file.Close()
}

func (f *turns) compare(content []byte) error {
	var got []byte
	for record := range slices.Chunk(content, f.size) {
		if got = append(got, record[0]); !bytes.Equal(record, f.record(record[0])) {
			return fmt.Errorf("record %d is torn", len(got)-1)
		}
	}
	if !bytes.Equal(f.essence(got), f.essence(f.disk)) {
		return fmt.Errorf("it has the records %v, and a local disk has %v", got, f.disk)
	}
	return nil
}

// essence leaves out what may differ from a local disk: excused records, holes at the end, and the order in a log.
func (f *turns) essence(numbers []byte) (left []byte) {
	for _, n := range numbers {
		if slices.Contains(f.disk, n) || !slices.Contains(f.excused, n) {
			left = append(left, n)
		} else if !f.appends() {
			left = append(left, 0)
		}
	}
	if f.appends() {
		slices.Sort(left)
	}
	return bytes.TrimRight(left, "\x00")
}
