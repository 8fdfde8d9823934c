package operator

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"goosefs/internal/manifest"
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
func (o *Operator) mountTable(ctx context.Context, masters apply.Cluster, runtime *unstructured.Unstructured) (t plan.MountTable, err error) {
	if t.Records, err = mountRecords(runtime); err != nil {
		return t, err
	}
	pods, err := o.podsOf(ctx, runtime)
	if err != nil {
		return t, err
	}
	t.Pods = slices.Concat(pods["master"], pods["worker"])
	t.Mounts, err = masters.Mounts(ctx)
	return t, err
}

// prepareMounts is the first step of an edit of the mounts, before any pod is replaced: see [plan.MountTable]. If the masters do not
// answer, the edit goes on, because it may be what they need. The mount table then follows when they are back.
func (o *Operator) prepareMounts(ctx context.Context, masters mounter, c plan.Cluster, runtime *unstructured.Unstructured) error {
	records, _ := mountRecords(runtime) // syncMounts reports a damaged annotation
	if !c.MountsDependOnPods(records) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 4*answerWithin)
	defer cancel()
	table, err := o.mountTable(ctx, masters, runtime)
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
		o.note(runtime, "Unmounted", "%s is unmounted before the pods get other volumes", m.Path)
	}
	return nil
}

// mount has the masters mount the dataset, and asks them for numbers. They tell those also if a mount fails.
func (o *Operator) mount(ctx context.Context, c plan.Cluster, runtime, dataset *unstructured.Unstructured, seen *plan.Seen) error {
	s, err := o.sessionOf(c)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 4*answerWithin)
	defer cancel()
	if err := o.noteHistory(ctx, s.fs, c, runtime); err != nil {
		return err
	}
	workers, err := s.fs.Workers(ctx)
	if err != nil {
		return err
	}
	defer func() { seen.Facts = s.facts(workers) }()
	err = o.syncMounts(ctx, s.fs, &s.told, c, runtime, dataset)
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
	return o.labelNodes(ctx, runtime.GetNamespace(), runtime.GetName(), workers)
}

// syncMounts makes the mount table into what the Dataset says, as far as the pods have the volumes. told is the hash of the mounts that
// the masters were given last, secrets included.
func (o *Operator) syncMounts(ctx context.Context, masters apply.Cluster, told *[sha256.Size]byte, c plan.Cluster, runtime, dataset *unstructured.Unstructured) error {
	table, err := o.mountTable(ctx, masters, runtime)
	if err != nil {
		return err
	}
	wanted := apply.Records(c.Dataset.Mounts)
	if err := o.remember(ctx, runtime, apply.Union(table.Records, wanted)); err != nil { // until all is done, both may be there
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
	say := func(format string, args ...any) { o.note(dataset, "Mounted", format, args...) }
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
	return o.remember(ctx, runtime, wanted)
}

func sumOfMounts(mounts []manifest.Mount) [sha256.Size]byte {
	return sha256.Sum256(fmt.Append(nil, mounts))
}

// remember writes down which mounts are the operator's.
func (o *Operator) remember(ctx context.Context, runtime *unstructured.Unstructured, mounts []apply.Record) error {
	text, err := json.Marshal(mounts)
	if err != nil {
		return err
	}
	return o.annotate(ctx, runtime, mountedBy, string(text))
}
