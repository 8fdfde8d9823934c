package operator

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	goosefs "goosefs/internal/client"
	"goosefs/internal/manifest"
	"goosefs/internal/wire"
	"goosefs/kubernetes/plan"
	"goosefs/roles/apply"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// mountedBy remembers what the operator has mounted, so that it can take away what is no longer in the Dataset.
const mountedBy = "goosefs.io/mounts"

// mounter is what an edit of the mounts needs of a cluster's masters.
type mounter interface {
	apply.Cluster
	DiscardMount(ctx context.Context, path string) (changes, bytes int64, err error)
}

// discarding unmounts without waiting for pending changes, which must not reach the next volume instead.
type discarding struct{ mounter }

func (d discarding) Unmount(ctx context.Context, path string) error {
	_, _, err := d.DiscardMount(ctx, path)
	return err
}

func mountRecords(runtime *unstructured.Unstructured) (records []apply.Record, err error) {
	if text := runtime.GetAnnotations()[mountedBy]; text != "" {
		if err := json.Unmarshal([]byte(text), &records); err != nil {
			return nil, fmt.Errorf("annotation %s: %w", mountedBy, err)
		}
	}
	return records, nil
}

// mountTable asks the masters for their mounts.
func (rs *runtimes) mountTable(ctx context.Context, masters apply.Cluster, runtime *unstructured.Unstructured) (t plan.MountTable, err error) {
	if t.Records, err = mountRecords(runtime); err != nil {
		return t, err
	}
	pods, err := rs.podsOf(ctx, runtime)
	if err != nil {
		return t, err
	}
	t.Pods = slices.Concat(pods["master"], pods["worker"])
	t.Mounts, err = masters.Mounts(ctx)
	return t, err
}

// prepareMounts is the first step of an edit of the mounts, before any pod is replaced: see [plan.MountTable]. If the masters do not
// answer, the edit goes on, because it may be what they need. The mount table then follows when they are back.
func (rs *runtimes) prepareMounts(ctx context.Context, masters mounter, c plan.Cluster, runtime *unstructured.Unstructured) error {
	records, _ := mountRecords(runtime) // syncMounts reports a damaged annotation
	if !c.MountsDependOnPods(records) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 4*answerWithin)
	defer cancel()
	table, err := rs.mountTable(ctx, masters, runtime)
	if err != nil {
		return nil
	}
	if err := c.CheckRoot(table); err != nil {
		return refusal(err.Error())
	}
	if runtime.GetAnnotations()[discardPending] == "true" {
		masters = discarding{masters}
	}
	obsolete := c.Unmounts(table)
	if err := apply.Perform(ctx, masters, apply.Decide(table.Mounts, nil, obsolete), func(string, ...any) {}); err != nil {
		return refusal("the edit waits: it takes the volume of a mount from the pods: " + err.Error())
	}
	for _, m := range obsolete {
		rs.events.note(runtime, "Unmounted", "%s is unmounted before the pods get other volumes", m.Path)
	}
	return nil
}

// mount has the masters mount the dataset, and asks them for numbers. They tell those also if a mount fails.
func (rs *runtimes) mount(ctx context.Context, c plan.Cluster, runtime, dataset *unstructured.Unstructured, seen *plan.Seen) error {
	s, err := rs.sessions.ofCluster(c)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 4*answerWithin)
	defer cancel()
	if err := rs.noteHistory(ctx, s.fs, c, runtime); err != nil {
		return err
	}
	workers, err := s.fs.Workers(ctx)
	if err != nil {
		return err
	}
	defer func() { seen.Facts = s.facts(workers) }()
	err = rs.syncMounts(ctx, s.fs, &s.told, c, runtime, dataset)
	if c.Writable() {
		checking, cancel := context.WithTimeout(ctx, 2*answerWithin) // the rest needs time, too
		seen.NotStored = checkStored(checking, s.fs, &s.retries, s.told)
		cancel()
	}
	if err != nil {
		return err
	}
	seen.Mounted = true
	s.count(c.Dataset.Mounts)
	return rs.nodes.labelNodes(ctx, runtime.GetNamespace(), runtime.GetName(), workers)
}

// syncMounts makes the mount table into what the Dataset says, as far as the pods have the volumes. told is the hash of the mounts that
// the masters were given last, secrets included.
func (rs *runtimes) syncMounts(ctx context.Context, masters apply.Cluster, told *[sha256.Size]byte, c plan.Cluster, runtime, dataset *unstructured.Unstructured) error {
	table, err := rs.mountTable(ctx, masters, runtime)
	if err != nil {
		return err
	}
	wanted := apply.Records(c.Dataset.Mounts)
	if err := rs.remember(ctx, runtime, apply.Union(table.Records, wanted)); err != nil { // until all is done, both may be there
		return err
	}
	mounts, waiting := c.Mountable(table)
	isAt := func(path string) func(manifest.Mount) bool {
		return func(m manifest.Mount) bool { return m.AlluxioPath() == path }
	}
	records := slices.DeleteFunc(slices.Clone(table.Records), func(r apply.Record) bool { // a mount that waits is not removed
		return slices.ContainsFunc(c.Dataset.Mounts, isAt(r.Path)) && !slices.ContainsFunc(mounts, isAt(r.Path))
	})
	steps, sum := apply.Decide(table.Mounts, mounts, records), sumOfMounts(mounts)
	say := func(format string, args ...any) { rs.events.note(dataset, "Mounted", format, args...) }
	unchanged := apply.Unchanged(steps, records, apply.Records(mounts))
	if unchanged {
		say = func(string, ...any) {}
	}
	if !unchanged || sum != *told {
		if err := apply.Perform(ctx, masters, steps, say); err != nil {
			return errors.Join(waiting, err)
		}
		*told = sum
	}
	if waiting != nil {
		return waiting
	}
	return rs.remember(ctx, runtime, wanted)
}

func sumOfMounts(mounts []manifest.Mount) [sha256.Size]byte {
	return sha256.Sum256(fmt.Append(nil, mounts))
}

// remember writes down which mounts are the operator's.
func (rs *runtimes) remember(ctx context.Context, runtime *unstructured.Unstructured, mounts []apply.Record) error {
	text, err := json.Marshal(mounts)
	if err != nil {
		return err
	}
	return rs.annotate(ctx, runtime, mountedBy, string(text))
}

// storer is what tells whether the sources of a cluster take its writes.
type storer interface {
	CheckWrites(ctx context.Context, path string) (refusal string, err error)
	Backlog(ctx context.Context, path string, most int) (goosefs.Backlog, error)
	RetryRefused(ctx context.Context, path string) (count int64, err error)
	Dropped(ctx context.Context, q wire.DroppedQuery) (wire.DroppedFiles, error)
}

// retries decides when the changes that a source has refused are tried again: with other keys, and after a refusal of writes has ended. The masters
// retry only files by themselves, once a minute.
type retries struct {
	keys    [sha256.Size]byte // see [session.told]
	refused bool
	due     bool

	takenWhileParked time.Time // when the source last took a write although changes are parked
}

// askAgain is how often a source that takes writes is tested while changes are parked. Each test begins an upload, and such keys may not end it.
const askAgain = time.Minute

// failingFor is how old a change is before its failures are reported.
const failingFor = 15 * time.Second

// checkStored has the masters prove that the sources take writes, and retry what these have refused. It says why writes do not arrive. That is
// empty if they do, or if the masters do not tell.
func checkStored(ctx context.Context, masters storer, r *retries, keys [sha256.Size]byte) (why string) {
	backlog, err := masters.Backlog(ctx, "/", 0)
	left, refusal := backlog.Total(), ""
	if keys != r.keys || left.Parked == 0 || time.Since(r.takenWhileParked) > askAgain {
		var unanswered error
		if refusal, unanswered = masters.CheckWrites(ctx, "/"); unanswered == nil {
			r.due = r.due || keys != r.keys || r.refused && refusal == ""
			r.keys, r.refused, r.takenWhileParked = keys, refusal != "", time.Time{}
		}
		if unanswered == nil && refusal == "" && left.Parked > 0 {
			r.takenWhileParked = time.Now()
		}
	}
	if r.due && left.Parked > 0 {
		_, err = masters.RetryRefused(ctx, "/")
	}
	r.due = r.due && err != nil
	switch stuck := left.Parked > 0 || left.Stopped || left.Reason != "" && left.Oldest > failingFor; {
	case stuck && refusal != "":
		return "written files have not reached the source, which refuses writes: " + refusal
	case stuck:
		return "written files have not reached the source: " + stuckBy(&left)
	case refusal != "":
		return "the source refuses writes, so they fail: " + refusal
	}
	if files, _ := masters.Dropped(ctx, wire.DroppedQuery{Path: "/"}); len(files) > 0 {
		return fmt.Sprintf("%s, such as %s. Write them again, or accept the loss by goosefs fs resolve --keep store in a master's pod", files.Problem(), files[0])
	}
	return ""
}

// renewKeys passes corrected keys on to a cluster with pending changes that follows its Dataset no more, because it is being deleted or an
// edit is refused. It mounts and unmounts nothing.
func (rs *runtimes) renewKeys(ctx context.Context, runtime, dataset *unstructured.Unstructured) (notStored string) {
	if holds, _ := holdsOf(runtime); !holds.Pending {
		return ""
	}
	c, err := rs.clusters.read(ctx, runtime, dataset)
	if err != nil {
		return "" // whoever makes the objects says what is wrong
	}
	known, _ := rs.sessions.ofCluster(c) // which remembers what the masters were told
	pods, _ := rs.podsOf(ctx, runtime)
	s, _ := rs.sessions.at(runtime, pods["master"]) // a refused edit may name other ports or masters
	if known == nil || s == nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, 4*answerWithin)
	defer cancel()
	if err := rs.updateMounts(ctx, s.fs, &known.told, c, runtime); err != nil {
		rs.events.warn(runtime, "KeysKept", "the masters keep their earlier keys: %v", err)
	}
	return checkStored(ctx, s.fs, &known.retries, known.told)
}

// updateMounts gives those mounts their settings that have the source which the Dataset names.
func (rs *runtimes) updateMounts(ctx context.Context, masters apply.Cluster, told *[sha256.Size]byte, c plan.Cluster, runtime *unstructured.Unstructured) error {
	table, err := rs.mountTable(ctx, masters, runtime)
	if err != nil {
		return err
	}
	mounts := slices.DeleteFunc(slices.Clone(c.Dataset.Mounts), func(m manifest.Mount) bool {
		return len(m.Secrets)+len(m.Options) == 0 || !slices.ContainsFunc(table.Mounts, func(have goosefs.MountPoint) bool {
			return have.Path == m.AlluxioPath() && apply.SourceChange(have, m, table.Records) == ""
		})
	})
	if sumOfMounts(mounts) == *told {
		return nil
	}
	if err := apply.Perform(ctx, masters, apply.Decide(table.Mounts, mounts, nil), func(string, ...any) {}); err != nil {
		return err
	}
	*told = sumOfMounts(mounts)
	return nil
}
