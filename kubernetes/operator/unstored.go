package operator

import (
	"context"
	"errors"
	"fmt"
	"time"

	goosefs "goosefs/internal/client"
	"goosefs/kubernetes/plan"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

const (
	// discardPending, set to "true" by people, lets a runtime and its pods go although changes are pending.
	discardPending = "goosefs.io/discard-pending"
	// heldUntil remembers until when the removal of a runtime has waited for pending changes.
	heldUntil = "goosefs.io/held-until"
	// progressEvery is the time between two events about that wait.
	progressEvery = 15 * time.Second
)

// errUnstored holds up the removal of a cluster for as long as it takes: its journal and its cache have the only copy of something.
var errUnstored = errors.New("changes are pending")

// awaitStored returns errUnstored unless the under file systems have all changes. If no master can tell, their last answer counts.
func (o *Operator) awaitStored(ctx context.Context, runtime *unstructured.Unstructured) error {
	if runtime.GetAnnotations()[discardPending] == "true" {
		return nil
	}
	e, left, err := o.exposure(ctx, runtime)
	if err != nil {
		return errors.Join(errUnstored, err)
	}
	holds, guarded := holdsOf(runtime)
	switch {
	case left != nil && left.Changes == 0 && holds.Pending:
		holds.Pending = false
		if err := o.noteHolds(ctx, runtime, holds); err != nil {
			return errors.Join(errUnstored, err)
		}
		return nil
	case left != nil && left.Changes == 0:
		return nil
	case left == nil && !holds.Pending && plan.Serving(e.Masters) == 0:
		// A master that is restarting may have taken a change since its last answer.
		restarts := guarded && !e.Ending && runtime.GetAnnotations()[mountedBy] != "" && len(e.Masters) > 0 && e.Masters[0].DeletionTimestamp.IsZero()
		if !restarts || time.Since(runtime.GetDeletionTimestamp().Time) > patience {
			return nil
		}
	case left != nil && !holds.Pending:
		holds.Pending = true
		err = o.noteHolds(ctx, runtime, holds)
	}
	return errors.Join(errUnstored, err, o.tellWait(ctx, runtime, left))
}

// tellWait shows what a deletion waits for. A namespace that is being deleted takes no events, so the status has it, too.
func (o *Operator) tellWait(ctx context.Context, runtime *unstructured.Unstructured, left *goosefs.MountBacklog) error {
	what := "changes that may be pending"
	if left != nil {
		what = fmt.Sprintf("%d pending change(s) with %.1f MiB", left.Changes, float64(left.Bytes)/(1<<20))
	}
	if why := stuckBy(left); why != "" {
		what += ": " + why
	}
	text := fmt.Sprintf("the deletion waits for %s; %s", what, discardHint(runtime))
	if left != nil && left.Parked > 0 && o.bucketOf(runtime) == "" {
		text += "; corrected keys apply while its Dataset exists"
	}
	if held, _ := time.Parse(time.RFC3339, runtime.GetAnnotations()[heldUntil]); time.Now().After(held) {
		o.warn(runtime, "NotStored", "%s", text)
		if err := o.annotate(ctx, runtime, heldUntil, time.Now().Add(progressEvery).UTC().Format(time.RFC3339)); err != nil {
			return err
		}
	}
	since := time.Now().UTC().Format(time.RFC3339)
	conditions, _, _ := unstructured.NestedSlice(runtime.Object, "status", "conditions")
	for _, c := range conditions {
		if c, _ := c.(map[string]any); c["reason"] == "NotStored" {
			since = fmt.Sprint(c["lastTransitionTime"])
		}
	}
	return o.writeStatus(ctx, runtime, map[string]any{"conditions": []any{
		map[string]any{"type": "Ready", "status": "False", "reason": "NotStored", "message": text, "lastTransitionTime": since},
	}})
}

// stuckBy says why pending changes do not move; empty: they do.
func stuckBy(left *goosefs.MountBacklog) string {
	switch {
	case left == nil:
		return "no master answers"
	case left.Parked > 0:
		return left.Reason + " (see goosefs fs resolve in a master's pod)"
	}
	return left.Reason
}

func discardHint(runtime client.Object) string {
	return fmt.Sprintf("to lose them: kubectl annotate -n %s goosefsruntime %s %s=true", runtime.GetNamespace(), runtime.GetName(), discardPending)
}

// removalBegan is from when the time of a removal counts: waiting for pending changes does not.
func removalBegan(runtime *unstructured.Unstructured) time.Time {
	held, _ := time.Parse(time.RFC3339, runtime.GetAnnotations()[heldUntil])
	if deleted := runtime.GetDeletionTimestamp().Time; deleted.After(held) {
		return deleted
	}
	return held
}
