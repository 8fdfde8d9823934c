package writeback

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"goosefs/internal/retry"
	"goosefs/metastore"
)

// A withheld file ([metastore.Withholding]) is stored when its writer says so. The leader ends the wait only if the writer is gone, or if
// nothing else can make room in the cache.

// Writers is what a Log needs of the mounts' sessions.
type Writers interface {
	// WriterOf reports whether a mount may be writing a file, and whether one that does is in touch with this leader.
	WriterOf(number int64) (possible, present bool)
}

// abandonedAfter is how long a withheld file may be without a writer. The next process of a mount registers again meanwhile.
const abandonedAfter = 3 * time.Second

// SetWithholding changes the state of a file if it is withheld. Its put is ordered among the changes of the client.
func (l *Log) SetWithholding(ctx context.Context, n *metastore.Inode, to metastore.Withholding, client string) error {
	if !n.Withheld || to == metastore.WithheldClosing && l.Store.RecordOf(n.ID, metastore.Put) != nil {
		return nil
	}
	c := metastore.SetWithholding{Header: l.Leader.Header(), File: n.ID, To: to}
	c.Client = client
	_, err := l.Leader.ProposeReserved(ctx, c)
	return err
}

// release stores what a file has so far.
func (l *Log) release(ctx context.Context, f metastore.File, reason string) error {
	l.Logger.Warn("storing a file that has not been closed", "path", f.Path, "bytes", f.Length, "reason", reason)
	l.Closed(f.ID)
	return l.SetWithholding(ctx, &f.Inode, metastore.NotWithheld, "unclosed "+f.Path)
}

// releaseAbandoned stores the files whose writers are gone, until the leadership ends.
func (l *Log) releaseAbandoned() {
	var since map[int64]time.Time // by id: when it was first seen without a writer
	for retry.Sleep(l.ctx, time.Second) {
		files, _ := l.Store.Withheld(l.ctx) // it fails only when the master stops
		before := since
		since = map[int64]time.Time{}
		for _, f := range files {
			if possible, _ := l.writerOf(f.FileNumber()); possible {
				continue
			}
			if since[f.ID] = cmp.Or(before[f.ID], time.Now()); time.Since(since[f.ID]) >= abandonedAfter {
				_ = l.release(l.ctx, f, "its mount is gone") // or the next round does
			}
		}
	}
}

// releaseForRoom stores the largest withheld file, unless pending ones are about to make room.
func (l *Log) releaseForRoom(ctx context.Context) error {
	files, err := withheldAt(ctx, l.Store, "/")
	if err != nil || len(files) == 0 {
		return err
	}
	if l.anyUnderWay(slices.DeleteFunc(l.pendingAt("/", 0), func(p *pending) bool { return p.Bytes() <= metastore.OwnBytes })) {
		return nil
	}
	largest := slices.MaxFunc(files, func(a, b metastore.File) int { return cmp.Compare(a.Length, b.Length) })
	if largest.Length <= metastore.MaxContent {
		return nil
	}
	return l.release(ctx, largest, "the cache is full")
}

// withheldAt lists the withheld files at and below a path that have no record.
func withheldAt(ctx context.Context, ns *metastore.Store, path string) ([]metastore.File, error) {
	files, err := ns.Withheld(ctx)
	return slices.DeleteFunc(files, func(f metastore.File) bool {
		return !metastore.PathWithin(f.Path, path) || ns.RecordOf(f.ID, metastore.Put) != nil
	}), err
}

// orphansAt lists those of them whose writers are silent or gone. They count as pending: either the writer returns, or they are stored.
func (l *Log) orphansAt(ctx context.Context, path string) (orphans []*pending, err error) {
	files, err := withheldAt(ctx, l.Store, path)
	for _, f := range files {
		if _, present := l.writerOf(f.FileNumber()); !present {
			orphans = append(orphans, pendingOf(l.Store, f))
		}
	}
	return orphans, err
}

// pendingOf describes a withheld file as a put without a number.
func pendingOf(ns *metastore.Store, f metastore.File) *pending {
	return &pending{Record: &metastore.Record{Kind: metastore.Put, Mount: ns.MountAt(f.Path).ID, File: f.ID, Length: f.Length}, paths: []string{f.Path}}
}

// Delay has the put of a file wait so long. It is called before the put is logged. Another leader does not know of it.
func (l *Log) Delay(file int64, d time.Duration) {
	l.setWait(file, wait{until: time.Now().Add(d), given: time.Now()})
}

// Open says that another version of a file follows soon, and Closed that none does.
func (l *Log) Open(file int64) { l.setWait(file, wait{given: time.Now()}) }

// Closed ends the wait of [Log.Open] or [Log.Delay].
func (l *Log) Closed(file int64) { l.setWait(file, wait{}) }

func (l *Log) setWait(file int64, w wait) {
	r := l.Store.RecordOf(file, metastore.Put)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.waits[file] = w; w.given.IsZero() {
		delete(l.mu.waits, file)
	}
	if len(l.mu.waits) > 2*len(l.mu.entries)+1024 { // versions were replaced before their turn
		maps.DeleteFunc(l.mu.waits, func(id int64, w wait) bool {
			return time.Since(w.given) > quietWait && l.Store.RecordOf(id, metastore.Put) == nil
		})
	}
	if r == nil {
		return
	}
	if e := l.mu.entry(r); !w.until.IsZero() && e.failures > 0 { // the caller may have mended what it failed of
		e.next = w.until
	} else if w.given.IsZero() {
		e.changed = time.Now()
	}
	l.mu.again = append(l.mu.again, r.Seq)
	l.wake()
}

// patchWait outlasts the wait of a change for a mount that does not answer.
const patchWait = 5 * time.Second

// AwaitPatch is for a stored file whose bytes a writer is about to put into the cache, because its patch needs them there. The put of that
// version waits for [Log.Patched], also if somebody waits for the store. Otherwise the writer might have to begin again, for ever.
func (l *Log) AwaitPatch(number int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(l.mu.bases, func(_ int64, until time.Time) bool { return until.Before(now) })
	l.mu.bases[number] = now.Add(patchWait)
}

// PatchDelayed prolongs the wait of [Log.AwaitPatch], if there is one: the patch has come, and may have to wait so long itself.
func (l *Log) PatchDelayed(number int64, by time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); l.mu.bases[number].After(now) {
		l.mu.bases[number] = now.Add(by + patchWait)
	}
}

// Patched ends the wait of [Log.AwaitPatch].
func (l *Log) Patched(number int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, waits := l.mu.bases[number]; waits {
		delete(l.mu.bases, number)
		l.mu.rouse()
		l.wake()
	}
}

// patchDueLocked is until when a record waits for a patch.
func (l *Log) patchDueLocked(r *metastore.Record) (until time.Time) {
	if len(l.mu.bases) == 0 || r.Kind != metastore.Put {
		return until
	}
	if n, _, err := l.Store.Get(r.File); err == nil {
		until = l.mu.bases[n.FileNumber()]
	}
	return until
}
