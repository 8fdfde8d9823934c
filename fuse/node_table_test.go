package fuse

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"goosefs/fuse/names"
)

// newTable is a table in memory that the process after this one would get.
func newTable(t testing.TB) (file *os.File, table *nodeTable) {
	t.Helper()
	file, err := newKept()
	if err != nil {
		t.Fatal(err)
	}
	table = reopen(t, file)
	t.Cleanup(func() { file.Close() })
	return file, table
}

func reopen(t testing.TB, file *os.File) *nodeTable {
	t.Helper()
	k, err := mapKept(file)
	if err != nil {
		t.Fatal(err)
	}
	table, err := newNodeTable(file, k, k.servers.Add(1))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { table.close() })
	return table
}

// modelNode is what a simple program would remember.
type modelNode struct {
	dir     uint64
	name    string
	lookups uint64
}

// The table says what a map of nodes would say, whatever the kernel is told and forgets, and to each process.
func TestNodeTableAgainstModel(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	file, table := newTable(t)
	model, at := map[uint64]*modelNode{}, map[string]uint64{} // by number, and by place
	place := func(dir uint64, name string) string { return fmt.Sprint(dir, " ", name) }
	loseName := func(dir uint64, name string) {
		if n := model[at[place(dir, name)]]; n != nil {
			n.dir = 0
		}
		delete(at, place(dir, name))
	}
	dirs := []uint64{rootIno, 2, 3, 4, 5}
	for _, dir := range dirs[1:] {
		table.told(rootIno, fmt.Sprint("dir ", dir), dir, syscall.S_IFDIR, 0, 0)
		model[dir] = &modelNode{rootIno, fmt.Sprint("dir ", dir), 1}
	}
	const steps = 60_000
	for step := range steps {
		node, dir := 10+r.Uint64N(3000), dirs[r.IntN(len(dirs))]
		name := strings.Repeat("n", r.IntN(200)) + fmt.Sprint(r.IntN(1000))
		switch r.IntN(10) {
		case 0, 1, 2, 3, 4:
			if !table.told(dir, name, node, syscall.S_IFREG, int64(node), 1) {
				t.Fatal("no room")
			}
			n := model[node]
			if n == nil {
				n = &modelNode{}
				model[node] = n
			}
			if n.dir != dir || n.name != name {
				loseName(dir, name)
				loseName(n.dir, n.name)
				n.dir, n.name = dir, name
				at[place(dir, name)] = node
			}
			n.lookups++
		case 5, 6, 7, 8:
			if n := model[node]; n != nil {
				times := 1 + r.Uint64N(n.lookups)
				if gone := table.forget(node, times); gone != (times == n.lookups) {
					t.Fatalf("step %d: node %d gone: %v", step, node, gone)
				}
				if n.lookups -= times; n.lookups == 0 {
					loseName(n.dir, n.name)
					delete(model, node)
				}
			}
		case 9:
			if n := model[node]; n != nil && n.dir != 0 {
				table.loseName(n.dir, n.name)
				loseName(n.dir, n.name)
			}
		}
		if step%(steps/4) == steps/4-1 {
			table = reopen(t, file) // the one before was killed
			compareTable(t, table, model, dirs)
		}
	}
	if most := table.live*3/2 + minRing; table.size() > most {
		t.Errorf("the table takes %d bytes, %d at most for what is in it", table.size(), most)
	}
}

func compareTable(t *testing.T, table *nodeTable, model map[uint64]*modelNode, dirs []uint64) {
	t.Helper()
	if got, want := slices.Sorted(slices.Values(table.nodes())), slices.Sorted(maps.Keys(model)); !slices.Equal(got[1:], want) {
		t.Fatalf("%d nodes, want %d and the root", len(got), len(want))
	}
	in := map[uint64]int{}
	for node, n := range model {
		known, ok := table.get(node)
		if !ok || known.dir != n.dir || known.name != n.name {
			t.Fatalf("node %d is %+v, want %+v", node, known, n)
		}
		at := table.path("/", node)
		if dir := table.path("/", n.dir); n.dir != 0 && at != names.Child(dir, n.name) || n.dir == 0 && at != "" {
			t.Fatalf("node %d is at %q", node, at)
		}
		if child, ok := table.child(n.dir, n.name); n.dir != 0 && (!ok || child.node != node) {
			t.Fatalf("%q in %d is %+v, want %d", n.name, n.dir, child, node)
		}
		in[n.dir]++
	}
	for _, dir := range dirs {
		if got := len(table.children(dir)); got != in[dir] {
			t.Fatalf("%d nodes in %d, want %d", got, dir, in[dir])
		}
	}
}

// What is to be forgotten is decided by age and use.
func TestExcessNodes(t *testing.T) {
	_, table := newTable(t)
	table.told(rootIno, "d", 2, syscall.S_IFDIR, 0, 0)
	for node := uint64(3); node < 103; node++ {
		table.told(2, fmt.Sprint(node), node, syscall.S_IFREG, 0, 0)
	}
	table.use(3)
	table.use(4)
	table.told(2, "5", 5, syscall.S_IFREG, 0, 0) // asked for again
	for _, c := range []struct {
		listed, used int
		want         []uint64
	}{
		{100, 2, nil},
		{97, 2, []uint64{6, 7, 8}}, // with the root and the directory there are 100
		{97, 1, []uint64{3, 5, 6, 7}},
	} {
		if got := table.excess(c.listed, c.used); !slices.Equal(got, c.want) {
			t.Errorf("beyond %d listed and %d used: %d, want %d", c.listed, c.used, got, c.want)
		}
	}
}

// A million names take little, and the time for each does not grow with them.
func BenchmarkNodeTable(b *testing.B) {
	for _, names := range []int{100_000, 1_000_000} {
		b.Run(fmt.Sprint(names), func(b *testing.B) {
			for b.Loop() {
				_, table := newTable(b)
				for i := range names {
					if !table.told(rootIno, fmt.Sprintf("file-%08d", i), uint64(i+2), syscall.S_IFREG, 1, 1) {
						b.Fatal("no room")
					}
				}
				b.ReportMetric(float64(table.size()+int64(8*len(table.byNode)))/float64(names), "B/name")
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/float64(names), "ns/name")
		})
	}
}

// The push of a rename may come before its answer. The node keeps its new name, or later pushes would not find what is in it.
func TestRenameThatWasPushedFirst(t *testing.T) {
	_, table := newTable(t)
	table.told(rootIno, "old", 2, syscall.S_IFDIR, 0, 0)
	table.place(rootIno, "new", 2, 0)
	if table.moveName(2, rootIno, "old", rootIno, "new"); table.path("/", 2) != "/new" {
		t.Errorf("it is at %q", table.path("/", 2))
	}
}
