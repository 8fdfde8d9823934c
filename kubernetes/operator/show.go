package operator

import (
	"context"

	"goosefs/kubernetes/plan"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// show gives pods a volume and a claim, and says whether the next round has more to do about them. Neither holds data: they only lead
// to the mount.
func (o *Operator) show(ctx context.Context, runtime client.Object, c plan.Cluster) (replaced bool, err error) {
	if now := c.JournalProperties(); len(c.Record.Journal) < len(now) { // an earlier operator has noted fewer
		c.Record.Journal = now
		if _, err := o.keepRecord(ctx, runtime, c.Record); err != nil {
			return false, err
		}
	}
	if o.bucketOf(runtime) != "" { // the user has made both
		return false, nil
	}
	volume, claim := c.Volume()
	there, err := o.findOwn(ctx, runtime, volume)
	if err != nil {
		return false, err
	}
	if old, ok := there.(*corev1.PersistentVolume); ok && old.Status.Phase == corev1.VolumeReleased { // its claim was deleted, and no other can bind it
		return true, o.deleteExactly(ctx, old)
	}
	if replaced, err = o.put(ctx, runtime, volume); err != nil {
		return false, err
	}
	if replaced { // Fluid's volume stays while its claim is bound to it
		_, err := o.deleteOwn(ctx, runtime, claim)
		return true, err
	}
	return o.put(ctx, runtime, claim)
}
