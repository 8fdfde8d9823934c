package blockcache

import (
	"cmp"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/host/memory"
)

const (
	defaultHigh          = 0.95
	defaultLow           = 0.7
	defaultOpenFiles     = 512
	defaultSharedFiles   = 1024
	defaultScrubInterval = 10 * time.Minute
)

// withDefaults returns the options with every default filled in, or the first
// thing that is wrong with them.
func (o Options) withDefaults() (Options, error) {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.open == nil {
		o.open = openOS
	}
	if o.OpenFiles == 0 {
		o.OpenFiles = defaultOpenFiles
	}
	o.SharedFiles = cmp.Or(o.SharedFiles, defaultSharedFiles)
	if o.IndexMemory <= 0 {
		o.IndexMemory = memory.Default().Worker().Index
	}
	if o.Policy == "" {
		o.Policy = ADAPTIVE
	}
	if !slices.Contains([]string{ADAPTIVE, TINYLFU, LRU, NONE}, o.Policy) {
		return o, refuse(o.Policy, "no such eviction policy, use %s, %s, %s or %s", ADAPTIVE, TINYLFU, LRU, NONE)
	}
	tiers := make([]Tier, len(o.Tiers))
	seen := map[string]bool{}
	for i, t := range o.Tiers {
		if t.High == 0 && t.Low == 0 {
			t.High, t.Low = defaultHigh, defaultLow
		}
		if !(0 < t.Low && t.Low <= t.High && t.High <= 1) {
			return o, refuse(t.Alias, "watermarks need 0 < low <= high <= 1, not low %v, high %v", t.Low, t.High)
		}
		t.Dirs = append([]Dir(nil), t.Dirs...)
		for j, d := range t.Dirs {
			path, err := filepath.Abs(d.Path)
			if d.Path == "" || err != nil {
				return o, refuse(t.Alias, "a directory has no path")
			}
			if d.Quota <= 0 {
				return o, refuse(path, "the quota must be above 0")
			}
			if seen[path] {
				return o, refuse(path, "the directory is given twice")
			}
			seen[path] = true
			t.Dirs[j].Path = path
		}
		tiers[i] = t
	}
	if len(seen) == 0 {
		return o, refuse("", "a cache needs at least one directory")
	}
	o.Tiers = tiers
	if o.ScrubInterval <= 0 {
		o.ScrubInterval = defaultScrubInterval
	}
	o.Memory = slices.Clone(o.Memory)
	for i, path := range o.Memory {
		o.Memory[i], _ = filepath.Abs(path) // that of its tier was checked
	}
	if o.Spool.Path == "" {
		return o, nil
	}
	path, err := filepath.Abs(o.Spool.Path)
	if err != nil || seen[path] || o.Spool.Quota < 0 {
		return o, refuse(o.Spool.Path, "the spool needs a directory of its own, and no quota below 0")
	}
	o.Spool.Path = path
	return o, nil
}

// refuse is an EINVAL with a reason a person can act on.
func refuse(path, format string, args ...any) error {
	return because(&fs.PathError{Op: "open cache", Path: path, Err: syscall.EINVAL}, format, args...)
}

// because adds a reason to an error whose errno stays within reach.
func because(err error, format string, args ...any) error {
	return fmt.Errorf("%w: %s", err, fmt.Sprintf(format, args...))
}
