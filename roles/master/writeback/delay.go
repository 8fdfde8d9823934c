package writeback

import (
	"maps"
	"time"

	"goosefs/metastore"
)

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
