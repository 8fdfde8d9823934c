package operator

import (
	"context"
	"errors"
	"fmt"
	"time"

	goosefs "goosefs/client"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

const (
	// discardPending, set to "true" by people, lets a runtime go although changes are pending.
	discardPending = "goosefs.io/discard-pending"
	// heldUntil remembers until when the removal of a runtime has waited for pending changes.
	heldUntil = "goosefs.io/held-until"
)

// errUnstored holds up the removal of a cluster for as long as it takes: its journal and its cache have the only copy of something.
var errUnstored = errors.New("changes are pending")

// awaitStored returns errUnstored unless the under file systems have all changes. A cluster without a ready master cannot tell, and
// is not waited for: it may never have run, or its namespace is being deleted.
func (o *Operator) awaitStored(ctx context.Context, runtime *unstructured.Unstructured) error {
	if runtime.GetAnnotations()[discardPending] == "true" {
		return nil
	}
	_, serves, err := o.sets(ctx, runtime)
	if err == nil && !serves {
		return nil
	}
	if err == nil {
		err = o.flush(ctx, runtime)
	}
	if err == nil {
		return nil
	}
	why := "the under file systems do not have all changes yet"
	if _, stuck := errors.AsType[*goosefs.StuckError](err); stuck {
		why = err.Error()
	}
	o.warn(runtime, "NotStored", "the removal waits: %s; to lose the pending changes: kubectl annotate goosefsruntime %s %s=true", why, runtime.GetName(), discardPending)
	note := fmt.Appendf(nil, `{"metadata":{"annotations":{%q:%q}}}`, heldUntil, time.Now().UTC().Format(time.RFC3339))
	return errors.Join(errUnstored, o.Patch(ctx, runtime, client.RawPatch("application/merge-patch+json", note)))
}

func (o *Operator) flush(ctx context.Context, runtime *unstructured.Unstructured) error {
	cluster, err := o.read(ctx, runtime, standIn(runtime))
	if err != nil {
		return err
	}
	s, err := o.sessionOf(cluster)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 4*answerWithin)
	defer cancel()
	return s.fs.Drain(ctx, "/", answerWithin, nil)
}

// removalBegan is from when the time of a removal counts: waiting for pending changes does not.
func removalBegan(runtime *unstructured.Unstructured) time.Time {
	held, _ := time.Parse(time.RFC3339, runtime.GetAnnotations()[heldUntil])
	if deleted := runtime.GetDeletionTimestamp().Time; deleted.After(held) {
		return deleted
	}
	return held
}
