package wire

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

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
