package mount

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"testing"

	"goosefs/internal/client"
	"goosefs/test/need"
	"goosefs/test/rolestest"
	"goosefs/test/wait"

	"golang.org/x/sync/errgroup"
)

// Three ranks on two hosts fill one array. Their parts share pages.
func TestSharedPages(t *testing.T) {
	need.Long(t, "uses much processor time")
	playSeeds(t, fillArray("rows"), fillArray("columns"))
}

const ranks = 3

// array is a file of cells, which belong to the ranks in turn.
type array struct {
	want []byte // each rank changes only its cells
	cell int
}

// fillArray works on a file that is there, or that each rank empties and makes long enough, as numpy.memmap does with "w+".
func fillArray(name string) sceneProgram {
	return func(s *scene, random *rand.Rand) (err error) {
		a := array{want: make([]byte, ranks*(1000+sizeOf(random)/20))}
		if a.cell = len(a.want) / ranks; name == "columns" {
			a.cell = []int{1, 4, 100, 1000}[random.IntN(4)]
			a.want = a.want[:len(a.want)/ranks/a.cell*ranks*a.cell]
		}
		flags, old := []int{os.O_RDWR, anew}[random.IntN(2)], randomBytes(random.Uint64(), len(a.want))
		if flags != anew {
			copy(a.want, old)
		}
		err = s.begin(random, name, old)
		var files [ranks]*os.File
		for rank := 0; rank < ranks && err == nil; rank++ {
			if files[rank], err = os.OpenFile(s.on(rank, name), flags, 0o644); err == nil {
				defer files[rank].Close()
			}
		}
		if err != nil {
			return err
		}
		var all errgroup.Group
		for rank, f := range files {
			random := fork(random)
			all.Go(func() error { return errors.Join(a.fill(s, f, rank, flags == anew, random), f.Close()) })
		}
		defer s.expect(name, a.want)
		if err := all.Wait(); err != nil {
			return fmt.Errorf("%s in cells of %d bytes: %w", name, a.cell, err)
		}
		return nil
	}
}

// fill has a rank change its cells a few times, by a mapping or by calls. What it has synced stays, whatever the others publish.
func (a array) fill(s *scene, f *os.File, rank int, resize bool, random *rand.Rand) (err error) {
	if resize {
		if err := f.Truncate(int64(len(a.want))); err != nil {
			return err
		}
	}
	mapped, err := s.mmap(f, len(a.want))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, mapped.close()) }()
	first, stride := rank*a.cell, ranks*a.cell
	for range 1 + random.IntN(4) {
		cells := randomBytes(random.Uint64(), len(a.want)/ranks)
		for i, most := 0, byte(1+random.IntN(2)*254); i < len(cells); i++ { // small numbers are often what was there
			cells[i] &= most
		}
		byCalls := a.cell >= 100 && random.IntN(4) == 0
		for i, cell := range slices.Collect(slices.Chunk(cells, a.cell)) {
			if copy(a.want[first+i*stride:], cell); byCalls && err == nil {
				_, err = f.WriteAt(cell, int64(first+i*stride))
			}
		}
		if !byCalls {
			err = mapped.scatter(first, a.cell, stride, cells)
		}
		if err == nil && random.IntN(3) > 0 {
			err = mapped.sync()
		}
		got, unread := mapped.read(0, len(a.want))
		if err := errors.Join(err, unread); err != nil {
			return err
		}
		for at := first; at < len(got); at += stride {
			if mine, want := got[at:at+a.cell], a.want[at:at+a.cell]; !bytes.Equal(mine, want) {
				return fmt.Errorf("rank %d has lost its cell at %d: %s", rank, at, difference(mine, want))
			}
		}
	}
	return nil
}

// gate is a host that holds up each patch until the test lets it pass.
type gate struct {
	lateHost
	held chan func() // which lets one pass
}

func (g gate) Yield(ctx context.Context, _ client.Demand) bool {
	passed, pass := context.WithCancel(ctx)
	defer pass()
	select {
	case g.held <- pass:
		<-passed.Done()
	case <-passed.Done():
	}
	return false
}

// pageScene is a file of one page and a half, which is mapped on both hosts.
type pageScene struct {
	hosts
	gate
	want   []byte
	files  [2]*os.File
	mapped [2]mapping
	open   func() // the gate, for good
}

func newPageScene(t *testing.T) *pageScene {
	t.Helper()
	s := &pageScene{hosts: twoHosts(t, rolestest.Options{Masters: 1, Workers: 1}), gate: gate{held: make(chan func())}, want: randomBytes(1, 6000)}
	w, err := s.admin.CreateFile(t.Context(), "/f", client.CreateOptions{Type: client.AsyncThrough}) // a mount's patch would share the pages
	check(t, err)
	_, err = w.Write(s.want)
	check(t, err, w.Close())
	session := s.Client().NewSession(1, s.gate)
	number := stat(t, s.admin, "/f").FileNumber()
	session.Open(t.Context(), number, nil)
	session.OpenForWriting(number)
	var running sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	running.Go(func() { _ = session.Run(ctx) })
	t.Cleanup(func() { stop(); running.Wait() })
	wait.Until(t, "the gate has a session", session.Leased)
	s.open = func() {
		running.Go(func() {
			for {
				select {
				case pass := <-s.held:
					pass()
				case <-ctx.Done():
					return
				}
			}
		})
	}
	return s
}

func (s *pageScene) mapOn(t *testing.T, host int) {
	t.Helper()
	var err error
	s.files[host] = openAs(t, s.dirs[host]+"/f", os.O_RDWR)
	s.mapped[host], err = s.mmap(s.files[host], len(s.want))
	check(t, err)
}

func (s *pageScene) set(t *testing.T, host, at int, text string) {
	t.Helper()
	copy(s.want[at:], text)
	check(t, s.mapped[host].write(at, []byte(text)))
}

// syncing begins msync on a host, and returns when the leader has told of its patch.
func (s *pageScene) syncing(host int) (pass func(), done chan error) {
	done = make(chan error, 1)
	go func() { done <- s.mapped[host].sync() }()
	return <-s.held, done
}

func (s *pageScene) end(t *testing.T) {
	t.Helper()
	for _, m := range s.mapped {
		check(t, m.sync())
	}
	for host, m := range s.mapped {
		if got, err := m.read(0, len(s.want)); err != nil || !bytes.Equal(got, s.want) {
			t.Errorf("the mapping of host %d has %s; %v", host, difference(got, s.want), err)
		}
		check(t, m.close(), s.files[host].Close())
	}
	stored(t, s.hosts, "/f", s.want)
}

// A page keeps the bytes of both hosts, at whichever moment of the other host's publication a program writes to it.
func TestPageIsWrittenDuringAPatch(t *testing.T) {
	for name, play := range map[string]func(*testing.T, *pageScene){
		"before": func(t *testing.T, s *pageScene) {
			s.mapOn(t, 1)
			s.set(t, 1, 100, "second")
			s.open()
			check(t, s.mapped[0].sync())
		},
		"between demand and patch": func(t *testing.T, s *pageScene) {
			s.mapOn(t, 1)
			pass, done := s.syncing(0)
			s.set(t, 1, 100, "second")
			pass()
			s.open()
			check(t, <-done)
		},
		"opened after the demand": func(t *testing.T, s *pageScene) {
			readOnce(t, s.dirs[1]+"/f", randomBytes(1, len(s.want))) // the kernel keeps the pages
			pass, done := s.syncing(0)
			s.mapOn(t, 1)
			s.set(t, 1, 100, "second")
			pass()
			s.open()
			check(t, <-done)
		},
		"both patches under way": func(t *testing.T, s *pageScene) {
			s.mapOn(t, 1)
			s.set(t, 1, 5000, "another page")
			passSecond, second := s.syncing(1)
			s.set(t, 1, 100, "held up by the publication")
			passFirst, first := s.syncing(0)
			passFirst()
			s.open()
			check(t, <-first)
			passSecond()
			check(t, <-second)
		},
		"both patches have the page": func(t *testing.T, s *pageScene) {
			s.mapOn(t, 1)
			s.set(t, 1, 100, "second")
			passSecond, second := s.syncing(1)
			passFirst, first := s.syncing(0)
			passFirst()
			s.open()
			check(t, <-first)
			passSecond()
			check(t, <-second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newPageScene(t)
			s.mapOn(t, 0)
			s.set(t, 0, 10, "first")
			play(t, s)
			s.end(t)
		})
	}
}

// A mapping is published, though each of its tries comes after another host's patch of other pages.
func TestMappingOutlastsABusyWriter(t *testing.T) {
	s := newPageScene(t)
	s.mapOn(t, 0)
	s.mapOn(t, 1)
	s.set(t, 0, 10, "first")
	pass, done := s.syncing(0)
	for overtaken := byte(0); pass != nil; overtaken++ {
		s.set(t, 1, 5000, string(rune('A'+overtaken)))
		written := make(chan error, 1)
		go func() { written <- s.mapped[1].sync() }()
		s.passUntil(t, written)
		pass()
		select {
		case pass = <-s.held:
		case err := <-done:
			check(t, err)
			pass = nil
		}
	}
	s.open()
	s.end(t)
}

// passUntil lets all further patches pass until a call returns.
func (s *pageScene) passUntil(t *testing.T, returned chan error) {
	t.Helper()
	for {
		select {
		case pass := <-s.held:
			pass()
		case err := <-returned:
			check(t, err)
			return
		}
	}
}
