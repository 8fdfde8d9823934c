package queue

import (
	"cmp"
	"sync"
)

// losses are the failures that programs have yet to hear of.
type losses struct {
	mu         sync.Mutex
	files      map[int64]error // by number
	versions   map[int64]error // by id: no worker will ever have them
	unreported map[int64]error // by the number of a file or directory: its next sync fails
	parked     error           // the last time; each is another value
}

// mostLosses is how many files are remembered: those of several full queues.
const mostLosses = 8 * mostPending

func (l *losses) note(number int64, why error) { l.add(&l.files, number, why) }

func (l *losses) noteVersion(id int64, why error) { l.add(&l.versions, id, why) }

func (l *losses) add(to *map[int64]error, key int64, why error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if *to == nil || len(*to) >= mostLosses {
		*to = map[int64]error{}
	}
	(*to)[key] = cmp.Or((*to)[key], why)
}

func (l *losses) ofVersion(id int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.versions[id]
}

func (l *losses) of(number int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.files[number]
}

func (l *losses) forget(number int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.files, number)
}

func (l *losses) noteParked(changes []*entry, why error) {
	for _, e := range changes {
		for _, number := range []int64{e.GetId(), e.GetAt().GetFile(), e.GetAt().GetDirectory(), e.GetTo().GetDirectory()} {
			if number != 0 {
				l.add(&l.unreported, number, why)
			}
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.parked = why
}

func (l *losses) lastParked() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.parked
}

func (l *losses) takeUnreported(number int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	err := l.unreported[number]
	delete(l.unreported, number)
	return err
}
