package mount

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// Files of a mount's folder.
const (
	lockFile   = "goosefs-mount.lock" // open and locked while a process has the folder
	recordFile = "mount.json"
	logFile    = "mount.log"
)

// lookEvery is how often a process that waits for another one reads its record.
const lookEvery = 20 * time.Millisecond

// Record is what the process of a mount tells others: those that wait for it, and the next one.
type Record struct {
	Source   string `json:"source"` // without a password
	Point    string `json:"point"`
	Dev      string `json:"dev,omitempty"` // of the mount, as in mountinfo; empty until there is one
	PID      int    `json:"pid"`
	Size     int64  `json:"defaultSize,omitempty"`
	Pending  bool   `json:"pending,omitempty"`  // there may be changes that the source has not got
	Stopping bool   `json:"stopping,omitempty"` // the mount has ended
	Status   string `json:"status,omitempty"`   // what it waits for then
	Failure  string `json:"failure,omitempty"`  // why it gave up; without Pending, which writes it has dropped
	Unstored string `json:"unstored,omitempty"` // what the source cannot hold

	Pins   map[string]string `json:"pins,omitempty"` // see [Identity]
	Master Master            `json:"master,omitzero"`
}

// Master names the journal that a folder's pending changes are in, if another host of a job has it. It is zero for the folder's own journal.
type Master struct {
	Cluster string `json:"cluster"`
	Host    string `json:"host"`
}

// remedy says how the pending changes of a folder get to its source.
func (r Record) remedy() string {
	switch {
	case r.Master != Master{}:
		return "repeat its goosefs run on hosts that include this one and " + r.Master.Host
	case r.Point == "":
		return "repeat its goosefs run --s3, with the same endpoint"
	}
	return "mount that at " + r.Point + " again, from the same endpoint"
}

// readRecord reads the record of a folder. Of one that cannot be read nothing is known, so changes may be pending.
func readRecord(dir string) Record {
	var r Record
	text, err := os.ReadFile(filepath.Join(dir, recordFile))
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	r.Pending = r.Pending || err != nil && !os.IsNotExist(err)
	return r
}

// write replaces the record of a folder in one step.
func (r Record) write(dir string) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	path := filepath.Join(dir, recordFile)
	f, err := os.OpenFile(path+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(append(text, '\n'))
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}

// inUse says whether a process has a folder. It takes no lock itself.
func inUse(dir string) bool {
	f, err := os.OpenFile(filepath.Join(dir, lockFile), os.O_RDONLY|unix.O_NONBLOCK|unix.O_NOFOLLOW, 0)
	if err != nil {
		return false
	}
	defer f.Close()
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	return unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, &lock) == nil && lock.Type != unix.F_UNLCK
}

// await waits until the process of the record last has left a folder, passes on its status, and returns the last record that it wrote.
func await(ctx context.Context, dir string, last Record, say func(format string, args ...any)) (Record, error) {
	for said := ""; ; {
		runs, now := inUse(dir), readRecord(dir)
		if now.PID != last.PID { // the next process has the folder, and goes on with what is pending
			return Record{}, nil
		}
		if last = now; !runs {
			return last, nil
		}
		if last.Status != said && last.Status != "" {
			say("%s", last.Status)
		}
		said = last.Status
		if err := pause(ctx); err != nil {
			return last, err
		}
	}
}

func pause(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(lookEvery):
		return nil
	}
}
