package up

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/proc"
	"goosefs/internal/wire/auth"
	"goosefs/roles/apply"

	"github.com/gofrs/flock"
)

// layout names every file of a cluster. Both paths are absolute, and Mount has no symbolic links.
type layout struct {
	Dir   string
	Mount string
}

// newLayout resolves what the user typed. An empty mount is DIR/mnt.
func newLayout(dir, mount string) (layout, error) {
	abs, err := filepath.Abs(dir)
	if err != nil {
		return layout{}, fmt.Errorf("--dir %s: %w", dir, err)
	}
	// These paths become items of lists in properties, where a comma separates and ${ begins a reference.
	if i := strings.IndexAny(abs, ",\n"); i >= 0 || strings.Contains(abs, "${") {
		return layout{}, usageError(fmt.Sprintf("--dir %q: this path must not contain a comma, a line end or ${; choose another folder", abs))
	}
	mount = cmp.Or(mount, filepath.Join(abs, "mnt"))
	at, err := filepath.Abs(mount)
	if err != nil {
		return layout{}, fmt.Errorf("--mount %s: %w", mount, err)
	}
	return layout{Dir: abs, Mount: proc.ResolvePoint(at)}, nil
}

func (l layout) conf() string              { return filepath.Join(l.Dir, "conf") }
func (l layout) run() string               { return filepath.Join(l.Dir, "run") }
func (l layout) podConf(pod string) string { return filepath.Join(l.Dir, "run", pod) }
func (l layout) pid(pod string) string     { return filepath.Join(l.Dir, "run", pod+".pid") }
func (l layout) record() string            { return filepath.Join(l.Dir, "run", "cluster.json") }
func (l layout) lock() string              { return filepath.Join(l.Dir, "run", "lock") }
func (l layout) logs() string              { return filepath.Join(l.Dir, "logs") }
func (l layout) log(pod string) string     { return filepath.Join(l.Dir, "logs", pod+".log") }
func (l layout) state(name string) string  { return filepath.Join(l.Dir, "state", name) }
func (l layout) key() string               { return filepath.Join(l.Dir, "secrets.key") }
func (l layout) tiers() string             { return filepath.Join(l.Dir, "tiers") }
func (l layout) sample() string            { return filepath.Join(l.Dir, "sample") }

// folder names all that is directly in Dir.
func (l layout) folder() auth.OwnerFolder {
	return auth.OwnerFolder{Dir: l.Dir, Readable: []string{"conf", "run", "logs", "state"}, Rest: []string{"secrets.key", "tiers", "sample", "mnt"}}
}

// short is a path as a user in the working directory would type it.
func short(path string) string {
	wd, err := os.Getwd()
	if err != nil {
		return path
	}
	rel, err := filepath.Rel(wd, path)
	if err != nil || strings.HasPrefix(rel, "..") {
		return path
	}
	return rel
}

// acquire takes the folder for this process. The lock goes with the process; a second `up` is told who has it.
func acquire(l layout) (*flock.Flock, error) {
	if err := os.MkdirAll(l.run(), 0o755); err != nil {
		return nil, fmt.Errorf("--dir %s: %w", short(l.Dir), err)
	}
	lock := flock.New(l.lock())
	ok, err := lock.TryLock()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", l.lock(), err)
	}
	if !ok {
		holder, _ := os.ReadFile(l.lock())
		pid := cmp.Or(strings.TrimSpace(string(holder)), "unknown")
		return nil, fmt.Errorf("a cluster already runs in %s (pid %s); stop it with `goosefs down --dir %s`, or choose another --dir", short(l.Dir), pid, short(l.Dir))
	}
	if err := os.WriteFile(l.lock(), []byte(strconv.Itoa(os.Getpid())+"\n"), 0o644); err != nil {
		return nil, err
	}
	return lock, nil
}

// Record is what `up` writes down for `get`, for `down` and for the next `up`: run/cluster.json. It holds no secrets.
type Record struct {
	Name      string `json:"name"`
	Namespace string `json:"namespace"`
	Network   string `json:"network"` // 127.81.22.0/24, for the life of the state

	Created time.Time  `json:"created"`           // the first `up` in this folder
	Started time.Time  `json:"started"`           // the latest
	Stopped *time.Time `json:"stopped,omitempty"` // nil while it runs, or died
	Up      *ProcessID `json:"up,omitempty"`      // the `up` that runs or ran; nil when it ended in order

	Sample  bool              `json:"sample"` // the dataset is the quick start's
	Mount   string            `json:"mount"`
	NoMount bool              `json:"noMount,omitempty"` // the host cannot mount, so nothing is at Mount
	Hosts   map[string]string `json:"hosts"`
	Masters []string          `json:"masters"`
	Pods    []PodRecord       `json:"pods"`
	Runtime RuntimeRecord     `json:"runtime"`
	Dataset DatasetRecord     `json:"dataset"`
}

// Status of a pod, in the words of kubectl.
type Status string

// The statuses.
const (
	StatusPending     Status = "Pending"          // not started yet
	StatusRunning     Status = "Running"          // the process lives
	StatusBackOff     Status = "CrashLoopBackOff" // it died and will be started again
	StatusTerminating Status = "Terminating"      // it was asked to end
	StatusCompleted   Status = "Completed"        // it ended because it was asked to
	StatusUnknown     Status = "Unknown"          // nobody looks after it: `up` is gone
)

// PodRecord is the latest news of a pod.
type PodRecord struct {
	Name     string     `json:"name"`
	Role     Role       `json:"role"`
	Address  string     `json:"address"`
	Port     int        `json:"port,omitempty"`
	Status   Status     `json:"status"`
	Ready    bool       `json:"ready"` // it has answered since it started
	Restarts int        `json:"restarts"`
	Created  time.Time  `json:"created"` // its first start under this `up`
	Started  time.Time  `json:"started"` // its latest
	Process  *ProcessID `json:"process,omitempty"`
	LastExit string     `json:"lastExit,omitempty"` // why it died last
}

// RuntimeRecord is the runtime as it was asked for.
type RuntimeRecord struct {
	Masters int           `json:"masters"`
	Workers int           `json:"workers"`
	Levels  []LevelRecord `json:"levels"`
}

// LevelRecord is a tier of each worker.
type LevelRecord struct {
	MediumType string   `json:"mediumtype"`
	Paths      []string `json:"paths"` // without the worker's own folder
	Quotas     []string `json:"quotas"`
	High       float64  `json:"high"`
	Low        float64  `json:"low"`
}

// DatasetRecord is the dataset as it was asked for, and what is known of its source.
type DatasetRecord struct {
	Mounts   []MountRecord `json:"mounts"`
	Counted  bool          `json:"counted"` // the next two are known
	UFSTotal int64         `json:"ufsTotal"`
	Files    int64         `json:"files"`
	Complete bool          `json:"complete"` // the masters know every file: the source need not be asked
}

// MountRecord is a mount as the manifest asked for it.
type MountRecord = apply.Record

// loadRecord reads run/cluster.json. No file is nil without an error.
func loadRecord(path string) (*Record, error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	r := new(Record)
	if err := json.Unmarshal(data, r); err != nil {
		return nil, fmt.Errorf("%s is damaged: %w; remove it, then `goosefs up` writes a new one", path, err)
	}
	return r, nil
}

// ledger is the record of a running `up`: every change goes to the file at once.
type ledger struct {
	path string
	mu   struct {
		sync.Mutex
		record Record
	}
}

func newLedger(path string, r Record) *ledger {
	l := &ledger{path: path}
	l.mu.record = r
	return l
}

// update changes the record and writes it. A reader sees the file before or after, never a part.
func (l *ledger) update(change func(*Record)) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	change(&l.mu.record)
	data, err := json.MarshalIndent(l.mu.record, "", "  ")
	if err != nil {
		return err
	}
	return writeFile(l.path, append(data, '\n'), 0o644)
}

// updatePod changes the entry of one pod.
func (l *ledger) updatePod(name string, change func(*PodRecord)) error {
	return l.update(func(r *Record) {
		i := slices.IndexFunc(r.Pods, func(p PodRecord) bool { return p.Name == name })
		if i >= 0 {
			change(&r.Pods[i])
		}
	})
}

// record returns a copy that does not change.
func (l *ledger) record() Record {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.mu.record
	r.Pods = slices.Clone(r.Pods)
	return r
}

// writeFile replaces a file as a whole, with its folder if need be.
func writeFile(path string, data []byte, mode os.FileMode) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	tmp, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-*")
	if err != nil {
		return err
	}
	_, err = tmp.Write(data)
	err = errors.Join(err, tmp.Chmod(mode), tmp.Close())
	if err == nil {
		err = os.Rename(tmp.Name(), path)
	}
	if err != nil {
		os.Remove(tmp.Name())
	}
	return err
}

// ProcessID names one process for all time: a pid alone may be somebody else's by now.
type ProcessID struct {
	PID   int    `json:"pid"`
	Start uint64 `json:"start"` // in clock ticks since the machine started
	Boot  string `json:"boot"`  // which start of the machine
}

// identify returns the process with that pid.
func identify(pid int) (ProcessID, error) {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ProcessID{}, err
	}
	start, _, err := proc.ProcessStat(pid)
	if err != nil {
		return ProcessID{}, err
	}
	return ProcessID{PID: pid, Start: start, Boot: strings.TrimSpace(string(boot))}, nil
}

// alive says if it still runs. A zombie does not, once all its threads are gone: until then they hold files and sockets.
func (p *ProcessID) alive() bool {
	if p == nil {
		return false
	}
	now, err := identify(p.PID)
	if err != nil || now != *p {
		return false
	}
	_, state, err := proc.ProcessStat(p.PID)
	if err != nil || state == 'X' {
		return false
	}
	if state != 'Z' {
		return true
	}
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", p.PID))
	return err == nil && len(threads) > 1
}

// signal sends s, to the whole group of a pod. A process that is gone already is no error.
func (p *ProcessID) signal(s syscall.Signal, group bool) error {
	if !p.alive() {
		return nil
	}
	pid := p.PID
	if group {
		pid = -pid
	}
	if err := syscall.Kill(pid, s); err != nil && !errors.Is(err, syscall.ESRCH) {
		return fmt.Errorf("signal %s to pid %d: %w", s, p.PID, err)
	}
	return nil
}

// awaitEnd waits until the process is gone, for at most that long, and says if it is.
func (p *ProcessID) awaitEnd(limit time.Duration) bool {
	for end := time.Now().Add(limit); p.alive(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}
