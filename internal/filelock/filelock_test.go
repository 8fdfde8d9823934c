package filelock

import (
	"math/rand/v2"
	"testing"
)

// byteOwners says for each byte of a small file who has it.
type byteOwners [2][12]map[Owner]bool // by kind; true: exclusively

func (b *byteOwners) of(flock bool) *[12]map[Owner]bool {
	if flock {
		return &b[1]
	}
	return &b[0]
}

func (b *byteOwners) free(want Lock) bool {
	for at := want.First; at <= want.Last; at++ {
		for owner, exclusive := range b.of(want.Flock)[at] {
			if owner != want.Owner && (exclusive || want.Exclusive) {
				return false
			}
		}
	}
	return true
}

func TestLikeByteByByte(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var held []Lock
	var model byteOwners
	for kind := range model {
		for at := range model[kind] {
			model[kind][at] = make(map[Owner]bool)
		}
	}
	taken, refused := 0, 0
	for step := range 20_000 {
		l := Lock{Owner: Owner{Session: r.Uint64N(2), Program: r.Uint64N(2), Flock: r.IntN(2) == 0}, Exclusive: r.IntN(2) == 0, First: r.Uint64N(12)}
		l.Last = l.First + r.Uint64N(12-l.First)
		if r.IntN(3) == 0 {
			held = Without(held, l.Owner, l.First, l.Last)
			for at := l.First; at <= l.Last; at++ {
				delete(model.of(l.Flock)[at], l.Owner)
			}
		} else if _, conflict := Conflict(held, l); conflict == model.free(l) {
			t.Fatalf("step %d: %+v conflicts: %v; held are %+v", step, l, conflict, held)
		} else if conflict {
			refused++
		} else {
			taken++
			held = With(held, l)
			for at := l.First; at <= l.Last; at++ {
				model.of(l.Flock)[at][l.Owner] = l.Exclusive
			}
		}
		count := make(map[Lock]int) // each byte of each lock
		for _, l := range held {
			for at := l.First; at <= l.Last; at++ {
				count[Lock{Owner: l.Owner, Exclusive: l.Exclusive, First: at}]++
			}
		}
		for _, kind := range model {
			for at, owners := range kind {
				for owner, exclusive := range owners {
					one := Lock{Owner: owner, Exclusive: exclusive, First: uint64(at)}
					if count[one] != 1 {
						t.Fatalf("step %d: byte %d is locked %d times by %+v; held are %+v", step, at, count[one], owner, held)
					}
					delete(count, one)
				}
			}
		}
		if len(count) != 0 {
			t.Fatalf("step %d: held but not locked: %+v", step, count)
		}
	}
	if taken < 1000 || refused < 1000 {
		t.Errorf("%d locks were taken and %d refused", taken, refused)
	}
}

// The end of a file is the greatest number there is.
func TestToTheEnd(t *testing.T) {
	all := Lock{Owner: Owner{Session: 1}, Exclusive: true, Last: ^uint64(0)}
	held := With(With(nil, all), all)
	if len(held) != 1 || held[0] != all {
		t.Errorf("%+v", held)
	}
	if held = Without(held, all.Owner, 10, ^uint64(0)); len(held) != 1 || held[0].Last != 9 {
		t.Errorf("%+v", held)
	}
}
