package link

import (
	"sync"
	"time"

	"goosefs/internal/meter"
	"goosefs/ufs"
)

// RequestCounts are the requests to a source, and what came of them.
type RequestCounts struct {
	Get, List, Head, Put, Other int64 // requests, repeated ones too
	Received, Sent              int64 // bytes of bodies
	Errors                      int64 // requests without an answer, or with one that says nothing of an object
	Throttled                   int64 // answers that asked for fewer requests
}

// RequestMeter counts the requests of one mount.
type RequestMeter Meter

// Counts are what was counted so far.
func (m *RequestMeter) Counts() RequestCounts { return RequestCounts((*Meter)(m).Counts()) }

// Metered is an ability of a UFS that counts its requests.
type Metered interface {
	// CountOn has all requests counted on m. It comes before the first of them.
	CountOn(m *RequestMeter)
}

// Meters are those of the mounts of one process, by the number of the mount. A mount that is opened anew, with other options
// for example, goes on with its meter.
type Meters struct {
	mu struct {
		sync.Mutex
		since   time.Time
		byMount map[int64]*RequestMeter
		cleared map[int64]RequestCounts // what each had counted when the counts were cleared
	}
}

// NewMeters begins to count.
func NewMeters() *Meters {
	m := &Meters{}
	m.Forget()
	return m
}

// Forget begins anew with other mounts: their numbers have another meaning.
func (m *Meters) Forget() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.since, m.mu.byMount, m.mu.cleared = time.Now(), make(map[int64]*RequestMeter), make(map[int64]RequestCounts)
}

// Attach has the requests of u counted, if it is able to, as those of a mount.
func (m *Meters) Attach(mount int64, u ufs.UFS) {
	metered, able := u.(Metered)
	if !able {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.byMount[mount] == nil {
		m.mu.byMount[mount] = &RequestMeter{}
	}
	metered.CountOn(m.mu.byMount[mount])
}

// Clear begins anew.
func (m *Meters) Clear() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.since = time.Now()
	for mount, meter := range m.mu.byMount {
		m.mu.cleared[mount] = meter.Counts()
		(*Meter)(meter).Directories().Clear()
	}
}

// Counts are those of all mounts that were opened, and since when.
func (m *Meters) Counts() (since time.Time, byMount map[int64]RequestCounts) {
	m.mu.Lock()
	defer m.mu.Unlock()
	byMount = make(map[int64]RequestCounts)
	for mount, meter := range m.mu.byMount {
		byMount[mount] = meter.Counts().minus(m.mu.cleared[mount])
	}
	return m.mu.since, byMount
}

// Busiest returns the directories that have caused most of the requests of a mount.
func (m *Meters) Busiest(mount int64) []meter.BusyDirectory {
	m.mu.Lock()
	defer m.mu.Unlock()
	if meter := m.mu.byMount[mount]; meter != nil {
		return (*Meter)(meter).Directories().Busiest()
	}
	return nil
}

func (c RequestCounts) minus(o RequestCounts) RequestCounts {
	return RequestCounts{
		Get: c.Get - o.Get, List: c.List - o.List, Head: c.Head - o.Head, Put: c.Put - o.Put, Other: c.Other - o.Other,
		Received: c.Received - o.Received, Sent: c.Sent - o.Sent, Errors: c.Errors - o.Errors, Throttled: c.Throttled - o.Throttled,
	}
}
