package client

import (
	"context"
	"maps"
	"path"
	"strings"
	"sync"
	"time"

	"goosefs/wire"
	"goosefs/wire/clusterpb"
)

const (
	fillingPause = time.Second // without a new file, after which a directory is not being filled any more
	namesPerFile = 64          // names of a lease that cost about as much as to ask for one
	filledDirs   = 256         // directories that are remembered
)

// nameLeases knows the names of the directories that this client is filling with files, see [clusterpb.NameLease].
type nameLeases struct {
	mu   sync.Mutex
	dirs map[string]*filledDir
}

type filledDir struct {
	files int64     // that were made in a row
	last  time.Time // when the last one was
	lease uint64
	until time.Time
	names map[uint32]struct{}
}

// KnownAbsent says whether it is known, without a call, that nothing is at a clean path. That is so in a directory in which this
// client has just published files, and no other one has made any; and under a [Claim].
func (f *FS) KnownAbsent(at string) bool {
	if f.claims.free(at) {
		return true
	}
	l := &f.leases
	l.mu.Lock()
	defer l.mu.Unlock()
	d := l.dirs[path.Dir(at)]
	if d == nil || at == "/" || !time.Now().Before(d.until) {
		return false
	}
	_, taken := d.names[wire.NameHash(path.Base(at))]
	return !taken
}

// ask has the request for a new file ask for a lease of its directory, if that is worth it. got takes the answer.
func (l *nameLeases) ask(req *clusterpb.PublishRequest) (got func(*clusterpb.NameLease)) {
	dir, asked := path.Dir(path.Clean(req.GetPath())), time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	d := l.dirs[dir]
	if d == nil || asked.Sub(d.last) > fillingPause || len(d.names) > wire.MaxLeasedNames {
		d = l.beginLocked(dir, asked)
	}
	req.Lease, req.LeaseNamesMax = d.lease, d.files*namesPerFile
	d.files, d.last = d.files+1, asked
	return func(lease *clusterpb.NameLease) {
		if lease == nil {
			return
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		if lease.GetNumber() != d.lease {
			d.files = 1 // the next list of names is to be earned anew
		}
		for _, name := range lease.GetNames() {
			d.names[name] = struct{}{}
		}
		d.lease, d.until = lease.GetNumber(), asked.Add(time.Duration(lease.GetDurationMs())*time.Millisecond)
	}
}

// adding is the context of a call that may add or load something at a path, without ending the leases of this client. done must be called
// after it, whatever came of it.
func (f *FS) adding(ctx context.Context, at string) (call context.Context, done func()) {
	return wire.AsClient(ctx, f.id), func() { f.note(at, mayExist, time.Time{}) }
}

// note tells leases and claims what a call, which was sent at a time, has left at a path.
func (f *FS) note(at string, is outcome, sent time.Time) {
	at = path.Clean("/" + at)
	f.leases.added(at)
	if is == emptyDir {
		f.leases.made(at)
	}
	f.claims.note(at, is, sent)
}

// made notes a new directory: its names are few, so the first file in it asks for a lease.
func (l *nameLeases) made(dir string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.beginLocked(dir, time.Now()).files = 1
}

func (l *nameLeases) beginLocked(dir string, now time.Time) *filledDir {
	maps.DeleteFunc(l.dirs, func(_ string, d *filledDir) bool { return now.Sub(d.last) > fillingPause })
	if l.dirs == nil || len(l.dirs) >= filledDirs {
		l.dirs = make(map[string]*filledDir)
	}
	l.dirs[dir] = &filledDir{names: make(map[uint32]struct{}), last: now}
	return l.dirs[dir]
}

// added notes that a clean path may exist, with all above it and anything below it.
func (l *nameLeases) added(at string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	tree := at + "/"
	maps.DeleteFunc(l.dirs, func(dir string, _ *filledDir) bool { return dir == at || strings.HasPrefix(dir, tree) })
	for ; at != "/"; at = path.Dir(at) {
		if d := l.dirs[path.Dir(at)]; d != nil {
			d.names[wire.NameHash(path.Base(at))] = struct{}{}
		}
	}
}
