package plan

import (
	"fmt"
	"time"

	"goosefs/internal/manifest"
)

// Seen is what there is of a cluster.
type Seen struct {
	Masters, Workers, Mounts Count
	Mounted                  bool   // the masters have the dataset
	NotMounted               string // why they do not, if that was tried
	Facts                    *Facts // what the masters say; nil: none leads
	Problem                  string // why it does not go on; empty: it does
	NoQuorum                 string // why the masters cannot elect a leader; empty: they can, or are only starting
	Loss                     string // what may have been lost with journals, until people have taken note
	Updating                 bool   // a mount waits for pods with its volume
	PendingPod               string // why a pod has not started
	Scaling                  string // why workers stay that are to go
	NotStored                string // why writes do not reach a source; empty: they do
}

// Count says how many pods of a role there are to be, and how many do their job.
type Count struct{ Desired, Ready int64 }

// phase is what Fluid calls it.
func (c Count) phase() string {
	switch {
	case c.Ready >= c.Desired:
		return "Ready"
	case c.Ready > 0:
		return "PartialReady"
	}
	return "NotReady"
}

// Facts are numbers of the masters. Bytes, and files.
type Facts struct {
	Capacity, Cached int64
	Total, Files     int64
	Counted          bool  // Total and Files are known
	Lost             int64 // files that only the cache held, and of which no worker has all bytes
}

// Bound says whether programs can use the dataset, or could if it were not scaled to no workers.
func (s Seen) Bound() bool {
	return s.Problem == "" && s.NoQuorum == "" && s.Mounted && s.Facts != nil && s.Masters.Ready > 0 && (s.Workers.Ready > 0 || s.Workers.Desired == 0)
}

const calculating = "[Calculating]"

// cacheStates are the texts that Fluid shows.
func cacheStates(f *Facts) (states map[string]any, total, files string) {
	total, files = calculating, calculating
	if f == nil {
		return map[string]any{}, total, files
	}
	states = map[string]any{"cacheCapacity": size(f.Capacity), "cached": size(f.Cached)}
	if f.Counted {
		total, files = size(f.Total), fmt.Sprint(f.Files)
		share := 0.0
		if f.Total > 0 {
			share = min(100, 100*float64(f.Cached)/float64(f.Total)) // the cache keeps checksums, too
		}
		states["cachedPercentage"] = fmt.Sprintf("%.1f%%", share)
	}
	return states, total, files
}

func size(bytes int64) string {
	value, units := float64(bytes), []string{"B", "KiB", "MiB", "GiB", "TiB", "PiB"}
	for value >= 1024 && len(units) > 1 {
		value, units = value/1024, units[1:]
	}
	return fmt.Sprintf("%.2f%s", value, units[0])
}

// RuntimeStatus is the status of the GooseFSRuntime.
func RuntimeStatus(name string, before map[string]any, s Seen, now time.Time) map[string]any {
	states, _, _ := cacheStates(s.Facts)
	status := map[string]any{
		"cacheStates": states,
		"selector":    "app=goosefs,release=" + name + ",role=" + roleWorker,
		"conditions":  conditions(before, s, now),
	}
	for role, count := range map[string]Count{"master": s.Masters, "worker": s.Workers, "fuse": s.Mounts} {
		title := string(role[0]-'a'+'A') + role[1:]
		status[role+"Phase"] = count.phase()
		status["desired"+title+"NumberScheduled"] = count.Desired
		status["current"+title+"NumberScheduled"] = count.Desired
		status[role+"NumberReady"] = count.Ready
	}
	if s.NoQuorum != "" {
		status["masterPhase"] = "NotReady" // a pod counts as ready for some seconds after its leader is gone
	}
	status["workerNumberAvailable"], status["fuseNumberAvailable"] = s.Workers.Ready, s.Mounts.Ready
	status["workerNumberUnavailable"], status["fuseNumberUnavailable"] = max(0, s.Workers.Desired-s.Workers.Ready), max(0, s.Mounts.Desired-s.Mounts.Ready)
	return status
}

// DatasetStatus is the status of the Dataset. Once bound, it stays so while processes come and go, or go on without an edit
// that is refused, unless the masters lose their quorum or files are lost. It is Updating, as in Fluid, while an edit of the mounts
// replaces the pods.
func DatasetStatus(d manifest.Dataset, before map[string]any, s Seen, now time.Time) map[string]any {
	states, total, files := cacheStates(s.Facts)
	phase := "NotBound"
	switch was, _ := before["phase"].(string); {
	case s.NoQuorum != "" || s.lostFiles() != "", s.Problem != "" && (was != "Bound" || s.Masters.Ready == 0 || s.Workers.Ready == 0 && s.Workers.Desired > 0):
		phase = "Failed"
	case was == "Bound" && s.Updating, was == "Updating" && !s.Bound():
		phase = "Updating"
	case s.Bound() || was == "Bound":
		phase = "Bound"
	}
	mounts := []any{}
	for _, m := range d.Mounts {
		mounts = append(mounts, map[string]any{"mountPoint": m.MountPoint, "name": m.Name, "path": m.AlluxioPath()})
	}
	return map[string]any{
		"phase": phase, "ufsTotal": total, "fileNum": files, "cacheStates": states, "mounts": mounts,
		"runtimes":   []any{map[string]any{"name": d.Name, "namespace": d.Namespace, "type": "goosefs", "category": "Accelerate"}},
		"hcfs":       map[string]any{"endpoint": fmt.Sprintf("goosefs://%s.%s:%d", MasterName(d.Name, 0), d.Namespace, masterPort)},
		"conditions": conditions(before, s, now),
	}
}

// condition is one of a status, without its time.
type condition struct{ kind, status, reason, message string }

// conditions are Ready, Quorum and FilesIntact, and WorkersScaled and Stored while these are False.
func conditions(before map[string]any, s Seen, now time.Time) []any {
	ready := s.ready()
	if ready.status == "False" && ready.reason != "Refused" && s.PendingPod != "" {
		ready.message += "; " + s.PendingPod
	}
	all := []condition{ready, s.quorum(), s.filesIntact()}
	if s.Scaling != "" {
		all = append(all, condition{"WorkersScaled", "False", "HandingOver", s.Scaling})
	}
	if s.NotStored != "" {
		all = append(all, condition{"Stored", "False", "NotStored", s.NotStored})
	}
	return stamp(before, now, all...)
}

// stamp gives each condition the time of its last change.
func stamp(before map[string]any, now time.Time, conditions ...condition) (all []any) {
	old, _ := before["conditions"].([]any)
	for _, c := range conditions {
		at := now.UTC().Format(time.RFC3339)
		for _, o := range old {
			if o, _ := o.(map[string]any); o["type"] == c.kind && o["status"] == c.status && o["lastTransitionTime"] != nil {
				at = fmt.Sprint(o["lastTransitionTime"])
			}
		}
		all = append(all, map[string]any{"type": c.kind, "status": c.status, "reason": c.reason, "message": c.message, "lastTransitionTime": at})
	}
	return all
}

func (s Seen) ready() condition {
	switch {
	case s.Problem != "":
		return condition{"Ready", "False", "Refused", s.Problem}
	case s.NoQuorum != "":
		return condition{"Ready", "False", "NoQuorum", s.NoQuorum}
	case s.Facts != nil && !s.Mounted && s.NotMounted != "":
		return condition{"Ready", "False", "NotMounted", s.NotMounted}
	case !s.Bound():
		return condition{"Ready", "False", "Starting", s.waitsFor()}
	case s.lostFiles() != "":
		return condition{"Ready", "False", "FilesLost", s.lostFiles()}
	case s.Workers.Desired == 0:
		return condition{"Ready", "False", "NoWorkers", "the runtime is scaled to 0 workers, so nothing is cached: raise spec.replicas"}
	}
	return condition{"Ready", "True", "Serving", "programs can use the dataset"}
}

const noAnswer = "no leading master has answered"

func (s Seen) quorum() condition {
	switch {
	case s.NoQuorum != "":
		return condition{"Quorum", "False", "NoQuorum", s.NoQuorum}
	case s.Facts == nil:
		return condition{"Quorum", "Unknown", "NoAnswer", noAnswer}
	}
	return condition{"Quorum", "True", "Leading", fmt.Sprintf("a master leads, and %d of %d are ready", s.Masters.Ready, s.Masters.Desired)}
}

func (s Seen) filesIntact() condition {
	switch {
	case s.lostFiles() != "":
		return condition{"FilesIntact", "False", "FilesLost", s.lostFiles()}
	case s.Loss != "":
		return condition{"FilesIntact", "False", "JournalsLost", s.Loss}
	case s.Facts == nil:
		return condition{"FilesIntact", "Unknown", "NoAnswer", noAnswer}
	}
	return condition{"FilesIntact", "True", "NoneLost", "no file is known to be lost"}
}

func (s Seen) lostFiles() string {
	if s.Facts == nil || s.Facts.Lost == 0 {
		return ""
	}
	return fmt.Sprintf("files that only the cache held are lost: %d. goosefs fsadmin report lost names them and their workers", s.Facts.Lost)
}

func (s Seen) waitsFor() string {
	switch {
	case s.Facts == nil:
		return fmt.Sprintf("waits for the masters: %d of %d are ready", s.Masters.Ready, s.Masters.Desired)
	case !s.Mounted:
		return "the masters do not have the dataset yet"
	}
	return fmt.Sprintf("waits for a worker: %d of %d are ready", s.Workers.Ready, s.Workers.Desired)
}
