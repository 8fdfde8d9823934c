package blockcache

import (
	"maps"
	"math/rand/v2"
	"testing"
)

func TestSameAsAMap(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var m smallMap[int, int]
	want := map[int]int{}
	for step := range 5000 {
		before, wantBefore := m.Clone(), maps.Clone(want)
		switch key := random.IntN(4); random.IntN(8) {
		case 0:
			for other := range m.All() {
				if other >= key {
					m.Delete(other)
					delete(want, other)
				}
			}
		case 1, 2, 3:
			m.Delete(key)
			delete(want, key)
		default:
			m.Set(key, step)
			want[key] = step
		}
		if got := maps.Collect(m.All()); !maps.Equal(got, want) || m.Len() != len(want) {
			t.Fatalf("step %d: has %v, %d entries; want %v", step, got, m.Len(), want)
		}
		for key := range 4 {
			if m.Get(key) != want[key] || before.Get(key) != wantBefore[key] {
				t.Fatalf("step %d: key %d has %d, and had %d; want %v and %v", step, key, m.Get(key), before.Get(key), want, wantBefore)
			}
		}
	}
}

func TestFirstEntryAllocatesNothing(t *testing.T) {
	allocations := testing.AllocsPerRun(10, func() {
		var m smallMap[int64, int]
		m.Set(7, 1)
		m.Set(7, 2)
	})
	if allocations != 0 {
		t.Errorf("%v allocations", allocations)
	}
}
