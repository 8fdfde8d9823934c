package draft

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"goosefs/internal/extent"
	"goosefs/internal/host"
	"goosefs/internal/wire/history"
)

// saveAfter leaves a save 10 s, of the 30 s within which a local disk has what was written.
const saveAfter = 20 * time.Second

// saves say what outlives the host of changes that are not published. A file that is being overwritten or edited cannot be published
// unasked, so it is saved instead: its data file is synced, and then a state in the journal that names the synced ranges. Nobody sees that,
// and no writer waits for it. If the mount dies, the next one publishes those ranges (recover.go). It trusts no others: after a power cut
// they may hold zeros, or the bytes of another file.
//
// The state also has a digest of the saved bytes, by which the next mount tells damage. It cannot tell that from a later write whose line
// of the journal was lost, so the first write over such bytes withdraws the digest, and waits for one sync of the journal.
//
// Invariant: before saved bytes are freed or published, or those of a digest overwritten, the disk has a state that says so. See [pledge].
type saves struct {
	Saved   bool         `json:",omitempty"` // the changes count after a crash
	OnDisk  extent.Spans `json:",omitempty"` // as far as they are in these ranges
	Unsaved time.Time    `json:",omitzero"`  // of the oldest change that no save has begun with
	Locked  bool         `json:",omitempty"` // the file was, on this host
	Digest  digest       `json:",omitzero"`  // of some bytes in OnDisk

	begun   bool         // a save is under way for these changes
	syncing extent.Spans // and will have these ranges
	next    digest       // and this digest
}

func (s saves) within(from, to int64) saves {
	s.OnDisk, s.syncing = s.OnDisk.Within(from, to), s.syncing.Within(from, to)
	return s
}

// after is what is left when all below an offset is published.
func (s saves) after(from int64) saves {
	s = s.within(from, noEnd)
	s.Saved, s.begun = len(s.OnDisk) > 0, len(s.syncing) > 0
	return s
}

// pledge is what a state makes the next mount do.
type pledge struct {
	saved    bool
	bytes    int64
	inDoubt  bool
	verified extent.Spans
}

func (s *state) pledge() pledge {
	return pledge{s.Saved && s.Dirty && !s.Removed, s.OnDisk.Bytes(), s.Doubt != nil, s.Digest.Of}
}

// isBrokenBy reports whether the next mount would go wrong if it missed a later state.
func (p pledge) isBrokenBy(next pledge) bool {
	return p.saved && (!next.saved || next.bytes < p.bytes || next.inDoubt != p.inDoubt ||
		p.verified.Common(next.verified).Bytes() < p.verified.Bytes())
}

// Origin says whose a saved draft is.
type Origin struct {
	Point   string       // of the mount
	History history.Name // that its numbers are of
}

func (x *Files) origin() Origin {
	if x.opts.Origin == nil {
		return Origin{}
	}
	return x.opts.Origin()
}

func (f *sendingFile) saveIfDue() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.stage == removed && f.pledge.saved:
		return f.note()
	case f.stage == removed, f.files.journal == nil, !f.Dirty, f.saving, f.Unsaved.IsZero(), time.Since(f.Unsaved) < saveAfter:
		return nil
	}
	return f.save()
}

// save gives up the lock while it syncs.
func (f *sendingFile) save() (err error) {
	for f.saving {
		f.changed.Wait()
	}
	f.saving, f.begun, f.syncing, f.Unsaved = true, true, slices.Clone(f.Written), time.Time{}
	f.next = f.sums.digest(f.local())
	data, j := f.data, f.files.journal
	f.unlocked(func() {
		err = errors.Join(data.sync(), host.SyncDir(f.files.opts.Dir), host.SyncDir(filepath.Dir(f.files.opts.Dir)))
	})
	if err == nil && f.begun { // or they have been published meanwhile
		f.Saved, f.OnDisk, f.Digest = true, f.syncing, f.next
		f.Locked = f.Locked || f.files.opts.LockLease != nil && f.files.opts.LockLease(f.number) != 0
		if err = f.note(); err == nil {
			f.unlocked(func() { err = j.sync() })
		}
	}
	f.saving, f.begun, f.syncing, f.next = false, false, nil, digest{}
	f.changed.Broadcast()
	if err == nil {
		return nil
	}
	if f.Dirty && f.Unsaved.IsZero() {
		f.Unsaved = time.Now()
	}
	return fmt.Errorf("cannot sync its draft, which a crash would lose: %w", err)
}

// withdrawDigest is called before a range of the data file is written.
func (f *sendingFile) withdrawDigest(from, to int64) error {
	if len(f.next.Of.Within(from, to)) > 0 {
		f.next = digest{}
	}
	if len(f.Digest.Of.Within(from, to)) == 0 && len(f.pledge.verified.Within(from, to)) == 0 {
		return nil
	}
	f.Digest = digest{}
	return f.note()
}

// sync returns when the disk has all that was written before. It opens the segments anew, so that a worker which syncs a lent one still
// hears of a disk error.
func (d *dataFile) sync() error {
	if d == nil {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.synced = true
	for _, s := range slices.Clone(d.segments) {
		if d.unsynced != nil || s.synced || !slices.Contains(d.segments, s) {
			continue
		}
		file, err := openData(d.nameOf(s.start), 0)
		if err != nil {
			return err
		}
		s.synced = true
		d.mu.Unlock()
		err = errors.Join(file.Sync(), file.Close())
		d.mu.Lock()
		d.unsynced = err
	}
	return errors.Join(d.unsynced, d.torn)
}
