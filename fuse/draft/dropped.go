package draft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"
)

// Bytes that a close cannot publish are reported to the leader. Package dropped explains how.

const (
	ledgerFile = "dropped"       // in the folder of the journal
	locateWait = 2 * time.Second // for the masters to say which file a report is about
)

var errNotPublished = errors.New("the file was closed before they were published")

// ledger is nil without a session.
func (x *Files) ledger() *wire.DroppedLedger {
	if x.session == nil {
		return nil
	}
	return x.session.Dropped()
}

// unpublishedBytes counts the written bytes that no version has. A truncation has none.
func (c *changes) unpublishedBytes() int64 {
	if !c.Dirty {
		return 0
	}
	return c.Written.Within(c.SentTo, noEnd).Bytes()
}

// lacksWrites says whether the file's name leads to a version without some bytes that were written here.
func (f *File) lacksWrites() bool {
	return f.stage != removed && (f.unpublishedBytes() > 0 || f.loss() != nil)
}

// droppedWrite describes those bytes.
func (f *File) droppedWrite(path string, cause error) wire.DroppedWrite {
	w := wire.DroppedWrite{Path: cmp.Or(path, f.info.Path), Bytes: f.unpublishedBytes(), Reason: cause.Error()}
	if f.refusal() == nil {
		w.Number, w.Revision = f.info.FileNumber(), f.latest().Revision
	}
	return w
}

// reportPublication reports a close that has failed, or withdraws the report once the bytes are published. It gives up the lock while
// it waits for the leader.
func (f *File) reportPublication(path string, why occasion, err error) {
	ledger := f.files.ledger()
	switch {
	case ledger == nil:
	case !f.lacksWrites():
		f.withdrawReport()
	case why == closing && err != nil:
		f.reportFailure(f.droppedWrite(path, err), errors.Is(err, syscall.ESTALE))
	}
}

func (f *File) withdrawReport() {
	if ledger := f.files.ledger(); ledger.Withdraw(f.number) {
		f.unlocked(ledger.Deliver)
	}
}

// reportFailure reports bytes that the file still has. conflict says that the masters know more of the file than this mount.
func (f *File) reportFailure(w wire.DroppedWrite, conflict bool) {
	if conflict || w.Number == 0 {
		f.unlocked(func() { f.files.locate(&w) })
	}
	if f.lacksWrites() { // or another close has published them meanwhile
		f.files.ledger().Fail(f.number, w)
		f.unlocked(f.files.ledger().Deliver)
	}
}

// locate has a report follow the file as the masters have it now. If they have none of its number, because they refused to make it or its
// under file system has changed, that is the file at its path.
func (x *Files) locate(w *wire.DroppedWrite) {
	ctx, stop := context.WithTimeout(context.Background(), locateWait)
	defer stop()
	info, err := client.Info{}, error(syscall.ENOENT)
	if w.Number != 0 {
		info, err = x.fs.Find(ctx, w.Number)
	}
	if errors.Is(err, syscall.ENOENT) {
		w.Number, w.Revision = 0, 0
		info, err = x.fs.Stat(ctx, w.Path, client.StatOptions{})
	}
	if err == nil {
		w.Number, w.Revision = info.FileNumber(), info.Revision
	}
}

// reportDrop makes the report final, before the file's changes are dropped. cause may be nil.
func (f *File) reportDrop(cause error) {
	ledger := f.files.ledger()
	if !f.lacksWrites() {
		ledger.Withdraw(f.number)
		return
	}
	w, reported := ledger.Reported(f.number)
	if !reported {
		w = f.droppedWrite("", cmp.Or(cause, f.loss(), errNotPublished))
	}
	w.Bytes = f.unpublishedBytes()
	ledger.Drop(f.number, w)
}

// dropEarlier forgets a file of an earlier process that this one does not go on with, and reports its bytes.
func (x *Files) dropEarlier(number int64, s *state, cause error) {
	if bytes := s.unpublishedBytes(); bytes > 0 && !s.Removed {
		w, reported := x.ledger().Reported(number)
		if !reported {
			w = s.droppedWrite(fmt.Errorf("the mount's new process cannot take over the draft: %w", cause))
		}
		w.Bytes = bytes
		x.ledger().Drop(number, w)
	}
	_ = x.journal.note(entry{File: number, Forgotten: true}) // or the next process reports it again
}

func (s *state) droppedWrite(cause error) wire.DroppedWrite {
	return wire.DroppedWrite{Path: s.Published.Path, Reason: cause.Error(), Number: s.Published.info().FileNumber(), Revision: s.Published.Revision}
}
