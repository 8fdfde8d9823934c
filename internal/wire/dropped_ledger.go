package wire

import (
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"

	"goosefs/internal/wire/clusterpb"
)

// Limits of a ledger.
const (
	MostDropReports = 1000 // beyond that the oldest is forgotten
	MostDropReason  = 512  // bytes
)

// DroppedWrite describes bytes that could not be published.
type DroppedWrite struct {
	Number   int64 // of the file that the report follows; 0: the masters have none at Path
	Revision int64 // of that file, which lacks the bytes
	Path     string
	Bytes    int64 // 0: not known
	Reason   string
}

// report is an entry of a ledger. Its id changes with its Write.
type report struct {
	DroppedWrite
	ID    uint64
	Draft int64 // the number of the draft that still has the bytes; 0: they are dropped
	Ended bool  // by the leader, while the draft had the bytes

	Folder string `json:",omitempty"` // see [Parked]
}

// DroppedLedger has the reports of one mount. It tells the session what the leader has not heard yet, and keeps a copy in a file for the mount's
// next process. The methods that drafts call do nothing if it is nil.
type DroppedLedger struct {
	deliver func()

	mu        sync.Mutex
	log       *slog.Logger
	file      string   // empty: there is no copy
	reports   []report // oldest first
	connected bool     // the session has a stream, which gets the following
	unsent    []*clusterpb.DroppedWrite
	withdrawn []uint64
}

// NewDroppedLedger makes an empty ledger. deliver sends a report of the session, and waits for the leader if there is one.
func NewDroppedLedger(deliver func()) *DroppedLedger {
	return &DroppedLedger{deliver: deliver, log: slog.New(slog.DiscardHandler)}
}

// LogTo has each loss logged.
func (l *DroppedLedger) LogTo(log *slog.Logger) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.log = log
}

// Resume goes on with the reports that an earlier process left in a file, and keeps the copy there. It is called before the session runs.
func (l *DroppedLedger) Resume(file string) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.file = file
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &l.reports)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		l.log.Warn("cannot read the list of dropped writes", "err", err)
	}
}

func (l *DroppedLedger) saveLocked() {
	if l.file == "" {
		return
	}
	text, err := json.Marshal(l.reports)
	if err == nil {
		err = os.WriteFile(l.file+".next", text, 0o600)
	}
	if err == nil {
		err = os.Rename(l.file+".next", l.file)
	}
	if err != nil {
		l.log.Warn("cannot save the list of dropped writes", "err", err)
	}
}

// Fail reports bytes that a draft still has, in place of its earlier report.
func (l *DroppedLedger) Fail(draft int64, w DroppedWrite) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failLocked(draft, w)
	l.saveLocked()
}

func (l *DroppedLedger) failLocked(draft int64, w DroppedWrite) {
	w.Reason = CleanDropReason(w.Reason)
	if i := l.indexLocked(draft); i >= 0 && l.reports[i].Bytes == w.Bytes && l.reports[i].Number == w.Number {
		return // the first reason is the one that the program got
	} else if i >= 0 {
		l.withdrawLocked(i)
	}
	l.addLocked(report{DroppedWrite: w, Draft: draft})
}

func (l *DroppedLedger) addLocked(r report) {
	if len(l.reports) >= MostDropReports {
		l.withdrawLocked(0)
	}
	r.ID = rand.Uint64()
	l.reports = append(l.reports, r)
	if l.connected {
		l.unsent = append(l.unsent, r.message())
	}
}

// CleanDropReason makes a text one line of valid UTF-8, of about MostReason bytes at most.
func CleanDropReason(text string) string {
	text = strings.ToValidUTF8(text[:min(len(text), MostDropReason)], "?")
	return strings.Map(func(r rune) rune {
		if r < ' ' || r >= 0x7f && r < 0xa0 {
			return ' '
		}
		return r
	}, text)
}

func (l *DroppedLedger) indexLocked(draft int64) int {
	return slices.IndexFunc(l.reports, func(r report) bool { return r.Draft == draft })
}

func (l *DroppedLedger) withdrawLocked(i int) {
	if l.connected {
		l.withdrawn = append(l.withdrawn, l.reports[i].ID)
	}
	l.reports = slices.Delete(l.reports, i, i+1)
}

// Reported returns the report of the bytes that a draft still has, if there is one.
func (l *DroppedLedger) Reported(draft int64) (w DroppedWrite, found bool) {
	if l == nil {
		return w, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	i := l.indexLocked(draft)
	if i < 0 {
		return w, false
	}
	return l.reports[i].DroppedWrite, true
}

// Withdraw takes back [DroppedLedger.Fail], and says whether there was a report.
func (l *DroppedLedger) Withdraw(draft int64) bool {
	if l == nil {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	i := l.indexLocked(draft)
	if i < 0 {
		return false
	}
	l.withdrawLocked(i)
	l.saveLocked()
	return true
}

// Drop is [DroppedLedger.Fail] for bytes that the draft has no more. It logs them, and no later publication withdraws the report.
func (l *DroppedLedger) Drop(draft int64, w DroppedWrite) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failLocked(draft, w)
	l.log.Error("lost what was written to a file after it was closed", "path", w.Path, "bytes", w.Bytes, "err", w.Reason)
	i := l.indexLocked(draft)
	l.reports[i].Draft = 0
	if l.reports[i].Ended {
		l.withdrawLocked(i)
	}
	l.saveLocked()
}

// Deliver returns when the leader knows what the ledger has, or cannot be reached.
func (l *DroppedLedger) Deliver() {
	if l != nil {
		l.deliver()
	}
}

// Connect adds all reports to the first one of a stream.
func (l *DroppedLedger) Connect(first *clusterpb.SessionReport) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.connected, l.unsent, l.withdrawn = true, nil, nil
	for _, r := range l.reports {
		if !r.Ended {
			first.Dropped = append(first.Dropped, r.message())
		}
	}
}

// Disconnect notes the end of the stream.
func (l *DroppedLedger) Disconnect() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.connected, l.unsent, l.withdrawn = false, nil, nil
}

// AddChanges adds what has changed to a later report of the stream.
func (l *DroppedLedger) AddChanges(r *clusterpb.SessionReport) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r.Dropped, r.Withdrawn = l.unsent, l.withdrawn
	l.unsent, l.withdrawn = nil, nil
}

// End forgets the reports that the leader has ended. One whose draft is still open is only marked, or the release would report it anew.
func (l *DroppedLedger) End(ids []uint64) {
	if len(ids) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range ids {
		i := slices.IndexFunc(l.reports, func(r report) bool { return r.ID == id })
		switch {
		case i < 0:
		case l.reports[i].Draft != 0:
			l.reports[i].Ended = true
		default:
			folder := l.reports[i].Folder
			l.withdrawLocked(i)
			l.acceptLocked(folder)
		}
	}
	l.saveLocked()
}

func (r report) message() *clusterpb.DroppedWrite {
	return &clusterpb.DroppedWrite{Id: r.ID, Number: r.Number, Revision: r.Revision, Path: []byte(r.Path), Bytes: r.Bytes, Reason: r.Reason}
}
