package wire

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/wire/clusterpb"
)

// A dropped write is bytes that a program wrote to a mount, and that the mount could not publish.
//
// The program gets an error from close, but a shell ignores that. So the mount also reports to the leader, which tells fs flush, status,
// umount and run:
//
//   - The mount reports before the close returns, because the kernel releases the file only afterwards. Until then the bytes are still
//     there, and a publication that succeeds withdraws the report (package draft).
//   - The mount's [DroppedLedger] has its reports for as long as it lives. Its session takes them to each new leader.
//   - The leader keeps them in memory, also after the session. It ends a report when the file is removed or written anew, or when a user
//     acknowledges it, and tells the mount so (package master).
//   - What is [Parked] stays on the mount's disk, so its reports outlive both the mount and the leader.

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

// ParkedPrefix begins the name of each [Parked] folder.
const ParkedPrefix = "goosefs-parked-"

const (
	reportFile     = "report.json"
	acceptedSuffix = ".accepted" // of an empty file beside the folder
)

// Parked is a folder on a mount's host with changes that the masters will not get, or with a damaged journal. Every mount that starts
// there reports it, until its reports have ended or it is removed. That needs nothing but the folder's name, so neither a full disk nor
// damage to the folder hides it.
type Parked struct {
	Folder  string         `json:"-"`
	Cluster string         // empty: not known
	Writes  []DroppedWrite // one without a path stands for the whole mount
}

// ParkedFolder returns the path for a new folder in dir. what tells it from others of the same second.
func ParkedFolder(dir, what string) string {
	return filepath.Join(dir, ParkedPrefix+time.Now().UTC().Format("20060102T150405Z")+"-"+what)
}

// Save writes the reports into the folder.
func (p Parked) Save() error {
	text, err := json.Marshal(p)
	return cmp.Or(err, os.WriteFile(filepath.Join(p.Folder, reportFile), text, 0o600))
}

// Unaccepted returns this user's parked folders in dir whose reports have not ended.
func Unaccepted(dir string) (all []Parked) {
	entries, _ := os.ReadDir(dir) // there may be none yet
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), ParkedPrefix) || strings.HasSuffix(e.Name(), acceptedSuffix) {
			continue
		}
		p := Parked{Folder: filepath.Join(dir, e.Name())}
		if info, err := e.Info(); err != nil || int(info.Sys().(*syscall.Stat_t).Uid) != os.Geteuid() {
			continue
		}
		if _, err := os.Lstat(p.Folder + acceptedSuffix); err == nil {
			continue
		}
		text, err := os.ReadFile(filepath.Join(p.Folder, reportFile))
		if err != nil || json.Unmarshal(text, &p) != nil || len(p.Writes) == 0 {
			host, _ := os.Hostname()
			p.Cluster, p.Writes = "", []DroppedWrite{{Reason: fmt.Sprintf("changes are parked in %s on %s", p.Folder, host)}}
		}
		all = append(all, p)
	}
	return all
}

// Error is the reason of the first report.
func (p Parked) Error() string { return p.Writes[0].Reason }

// Report adds the reports of a parked folder, unless the ledger has them. root is the directory that the mount shows.
func (l *DroppedLedger) Report(p Parked, root string) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.reportsOnLocked(p.Folder) {
		return
	}
	for _, w := range p.Writes {
		w.Path, w.Reason = cmp.Or(w.Path, root), CleanDropReason(w.Reason)
		l.addLocked(report{DroppedWrite: w, Folder: p.Folder})
	}
	l.log.Error("changes are parked: take what you need, and accept the loss by goosefs fs resolve --keep store", "folder", p.Folder, "err", p.Error())
	l.saveLocked()
}

func (l *DroppedLedger) reportsOnLocked(folder string) bool {
	return slices.ContainsFunc(l.reports, func(r report) bool { return r.Folder == folder })
}

// acceptLocked is called when a report has ended. After the last one of a parked folder, no mount reports that again.
func (l *DroppedLedger) acceptLocked(folder string) {
	if _, err := os.Lstat(folder); errors.Is(err, os.ErrNotExist) || l.reportsOnLocked(folder) {
		return
	}
	if err := os.WriteFile(folder+acceptedSuffix, nil, 0o600); err != nil {
		l.log.Warn("the next mount reports a parked folder again, unless it is removed", "folder", folder, "err", err)
	}
}

// DroppedQuery selects reports.
type DroppedQuery struct {
	Path  string // the files are at or below it
	Point string // of a mount on the caller's host; empty: all mounts
}

// DroppedFile is a file that lacks bytes which were written to it.
type DroppedFile struct {
	Path   string `json:"path,omitempty"` // this and Reason are only for superusers
	Bytes  int64  `json:"bytes"`          // 0: not known
	Reason string `json:"reason,omitempty"`
}

// DroppedFiles are sorted by path.
type DroppedFiles []DroppedFile

// DroppedFilesOf converts the leader's answer.
func DroppedFilesOf(reports []*clusterpb.DroppedWrite) (files DroppedFiles) {
	for _, r := range reports {
		files = append(files, DroppedFile{string(r.GetPath()), r.GetBytes(), r.GetReason()})
	}
	return files
}

func (f DroppedFile) String() string {
	amount := "some bytes"
	if f.Bytes > 0 {
		amount = fmt.Sprintf("%d byte(s)", f.Bytes)
	}
	if f.Path == "" {
		return amount + " of a file whose name only superusers see"
	}
	return fmt.Sprintf("%q, %s: %s", f.Path, amount, f.Reason)
}

// Problem is one sentence about all files.
func (files DroppedFiles) Problem() string {
	return fmt.Sprintf("writes to %d file(s) were dropped, because the mount could not publish them", len(files))
}

// mostLines is how many files a message names.
const mostLines = 100

// Lines describes each file.
func (files DroppedFiles) Lines() (lines []string) {
	for _, f := range files[:min(len(files), mostLines)] {
		lines = append(lines, f.String())
	}
	if len(files) > mostLines {
		lines = append(lines, fmt.Sprintf("and %d more", len(files)-mostLines))
	}
	return lines
}

// String is the problem, and below it the lines.
func (files DroppedFiles) String() string {
	return files.Problem() + ":\n    " + strings.Join(files.Lines(), "\n    ")
}
