package operator

import (
	"context"
	"testing"

	"goosefs/kubernetes/internal/rollout"
	"goosefs/kubernetes/plan"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"
)

// storeAppliedSets has the bench keep changes of StatefulSets, which it otherwise only counts.
func (b *bench) storeAppliedSets() {
	b.Client = interceptor.NewClient(b.Client.(client.WithWatch), interceptor.Funcs{
		Patch: func(ctx context.Context, c client.WithWatch, o client.Object, p client.Patch, options ...client.PatchOption) error {
			set, is := o.(*appsv1.StatefulSet)
			if !is || set.UID == "" || p.Type() != types.ApplyPatchType || len(new(client.PatchOptions).ApplyOptions(options).DryRun) > 0 {
				return c.Patch(ctx, o, p, options...)
			}
			var stored appsv1.StatefulSet
			if err := c.Get(ctx, client.ObjectKeyFromObject(set), &stored); err != nil {
				return err
			}
			stored.Spec = set.Spec
			return c.Update(ctx, &stored)
		},
	})
}

// A runtime without defaults gets them at once, but its single master keeps the pod that has the journal, until the user edits it.
func TestDefaultsKeepTheOnlyJournal(t *testing.T) {
	for name, c := range map[string]struct{ writable, hashed bool }{
		"read-only": {false, true}, "writable": {true, true}, "read-only, of release 0.5": {false, false}, "writable, of release 0.5": {true, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := &writing{bench: newBench(t)}
			w.storeAppliedSets()
			w.round()
			if c.writable { // it has run before, so its journal stays in the pod
				w.makeWritable()
				w.round()
				w.reread(w.runtime)
				w.must(w.pending.noteHolds(t.Context(), w.runtime, plan.Holds{}))
			}
			w.reread(w.runtime)
			cluster, err := w.clusters.read(t.Context(), w.runtime, w.dataset)
			w.must(err)
			cluster.OldMaster = true
			objects, err := cluster.Processes()
			w.must(err)
			master := w.run("d-master", "")
			old := templateOf(objects, w.runtime, "master").Annotations[rollout.SpecAnnotation]
			if master.Annotations[rollout.SpecAnnotation] == old {
				t.Fatal("a new master has the old hash")
			}
			if master.Annotations[rollout.SpecAnnotation] = old; !c.hashed {
				delete(master.Annotations, rollout.SpecAnnotation)
			}
			w.must(w.Update(t.Context(), master))
			mounts := &appsv1.DaemonSet{ObjectMeta: at("d-fuse")}
			w.reread(mounts)
			mounts.Annotations = map[string]string{"goosefs.io/defaults": "false"}
			w.must(w.Update(t.Context(), mounts))

			kept := func() bool {
				w.round()
				rolling := w.set("d-master").Spec.UpdateStrategy.RollingUpdate
				return rolling != nil && rolling.Partition != nil && *rolling.Partition == 1
			}
			for range 2 {
				if !kept() {
					t.Fatal("the master's pod is replaced")
				}
			}
			for _, set := range []string{"d-master", "d-worker"} {
				if len(w.set(set).Spec.Template.Spec.Containers[0].Resources.Requests) == 0 {
					t.Errorf("%s has no default requests", set)
				}
			}
			w.reread(w.runtime)
			w.must(unstructured.SetNestedField(w.runtime.Object, "ml", "spec", "podMetadata", "labels", "team"))
			w.must(w.Update(t.Context(), w.runtime))
			if kept() {
				t.Error("an edit does not reach the master")
			}
		})
	}
}
