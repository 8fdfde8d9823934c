package mount

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"goosefs/internal/client"
	"goosefs/test/rolestest"
	"goosefs/test/wait"

	"golang.org/x/sys/unix"
)

// reading is a program that reads a directory with a small buffer, while it and others change that.
type reading struct {
	*testing.T
	*rand.Rand
	hosts
	path    string
	fd      int
	stable  map[string]bool // names that have been there all the time
	seen    []string
	offsets []int64 // behind each of seen
}

// randomName returns names of many lengths, of which some begin with others.
func randomName(r *rand.Rand) string {
	return fmt.Sprint(r.IntN(300), strings.Repeat("x", r.IntN(3)*r.IntN(60)), []string{"", "-1", ".txt", "é"}[r.IntN(4)])
}

// next reads once, and reports whether something has come.
func (r *reading) next() bool {
	buffer := make([]byte, 300+r.IntN(700))
	n, err := unix.ReadDirent(r.fd, buffer)
	check(r.T, err)
	for b := buffer[:n]; len(b) > 0; b = b[binary.NativeEndian.Uint16(b[16:]):] { // struct linux_dirent64
		r.seen, r.offsets = append(r.seen, unix.ByteSliceToString(b[19:])), append(r.offsets, int64(binary.NativeEndian.Uint64(b[8:])))
	}
	return n > 0
}

// victim returns a name that is to change: mostly the one at which the reader stands.
func (r *reading) victim() string {
	name := r.seen[len(r.seen)-1]
	if r.IntN(3) == 0 {
		name = r.seen[r.IntN(len(r.seen))]
	}
	if r.IntN(4) == 0 || strings.HasPrefix(name, ".") {
		name = randomName(r.Rand)
	}
	delete(r.stable, name)
	return r.path + "/" + name
}

// disturb does one thing between two reads. Changes may fail, since their names are random.
func (r *reading) disturb() {
	host := r.dirs[r.IntN(2)]
	switch r.IntN(10) {
	case 0, 1, 2:
		os.Remove(host + r.victim())
	case 3:
		os.WriteFile(host+r.victim(), nil, 0o644)
	case 4:
		os.Rename(host+r.victim(), host+r.victim())
	case 5:
		check(r.T, r.flush(r.Context(), r.path))
		os.Remove(r.Root + r.victim())
		os.WriteFile(r.Root+r.victim(), nil, 0o644)
		for _, err := range r.admin.List(r.Context(), r.path, client.StatOptions{Sync: true}) {
			check(r.T, err)
		}
	case 6:
		_, err := os.ReadDir(r.dirs[0] + r.path)
		check(r.T, err)
	case 7:
		check(r.T, unix.Fadvise(r.fd, 0, 0, unix.FADV_DONTNEED))
	case 8:
		back := max(1, len(r.seen)-r.IntN(8))
		_, err := unix.Seek(r.fd, r.offsets[back-1], 0)
		check(r.T, err)
		r.seen, r.offsets = r.seen[:back], r.offsets[:back]
	}
}

// A name that exists during a whole reading comes once, whatever the reader, another host and the source do meanwhile.
func TestReadersOfChangingDirectories(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	for seed := *firstSeed; seed < *firstSeed+uint64(*seeds); seed++ {
		r := &reading{T: t, Rand: rand.New(rand.NewPCG(seed, 1)), hosts: h, path: fmt.Sprint("/", seed), stable: map[string]bool{}}
		check(t, os.Mkdir(h.Root+r.path, 0o755))
		for range 50 + r.IntN(150) {
			name := randomName(r.Rand)
			check(t, os.WriteFile(h.Root+r.path+"/"+name, nil, 0o644))
			r.stable[name] = true
		}
		_, err := h.admin.Stat(t.Context(), r.path, client.StatOptions{Sync: true})
		check(t, err)
		for range r.IntN(4) { // so it reads from the masters, the table or the kernel
			_, err := os.ReadDir(h.dirs[0] + r.path)
			check(t, err)
		}
		r.fd, err = unix.Open(h.dirs[0]+r.path, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		check(t, err)
		t.Cleanup(func() { unix.Close(r.fd) })
		for r.next() {
			r.disturb()
		}
		times := map[string]int{}
		for _, name := range r.seen {
			times[name]++
		}
		for name := range r.stable {
			if times[name] != 1 {
				t.Fatalf("seed %d: %s came %d times", seed, name, times[name])
			}
		}
		r.compareHosts(seed)
	}
}

// compareHosts checks that both tables have ended up with the names of the masters.
func (r *reading) compareHosts(seed uint64) {
	var want []string
	for info, err := range r.admin.List(r.Context(), r.path, client.StatOptions{}) {
		check(r.T, err)
		want = append(want, info.Name)
	}
	for _, dir := range r.dirs {
		wait.Until(r.T, fmt.Sprint("a host has the names of seed ", seed), func() bool { // nobody waits for the push of a source's change
			entries, err := os.ReadDir(dir + r.path)
			return err == nil && slices.EqualFunc(entries, want, func(e os.DirEntry, name string) bool { return e.Name() == name })
		})
	}
}
