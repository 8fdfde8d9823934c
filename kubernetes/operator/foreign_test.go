package operator

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"goosefs/kubernetes/plan"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// usedNames are objects with all names that the runtime uses, or would with more masters and workers. They come from the plan, so a new
// kind of object is among them at once.
func (n *tenant) usedNames() []client.Object {
	c := n.cluster()
	c.Now = plan.Sets{Masters: 3, Workers: 2}
	objects, err := c.Processes()
	n.must(err)
	volume, claim := c.Volume()
	earlier := volume.DeepCopy()
	earlier.Name = plan.VolumeName(n.namespace, n.name)
	all := []client.Object{volume, earlier, claim}
	for _, o := range objects {
		all = append(all, o)
		if set, ok := o.(*appsv1.StatefulSet); ok {
			for i := range int(*set.Spec.Replicas) {
				all = append(all, &corev1.Pod{ObjectMeta: n.at(plan.PodName(set, i)), Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "c", Image: "theirs"}}}})
				for _, template := range set.Spec.VolumeClaimTemplates {
					all = append(all, &corev1.PersistentVolumeClaim{ObjectMeta: n.at(plan.ClaimName(set, template.Name, i)), Spec: template.Spec})
				}
			}
		}
	}
	return all
}

// plant makes an object of a user out of one of usedNames, if the name is free. The disguises are: none, the operator's labels, these
// with another controller, and a reference to the runtime that does not make it the controller.
func (n *tenant) plant(like client.Object, disguise int) client.Object {
	o := like.DeepCopyObject().(client.Object)
	if n.has(like.DeepCopyObject().(client.Object)) {
		return nil
	}
	owners := o.GetOwnerReferences()
	o.SetOwnerReferences(nil)
	switch {
	case disguise == 0:
		o.SetLabels(nil)
	case disguise == 2 && len(owners) > 0:
		o.SetOwnerReferences([]metav1.OwnerReference{{APIVersion: "example.org/v1", Kind: "Other", Name: n.name, UID: "other", Controller: new(true)}})
	case disguise == 3 && len(owners) > 0:
		owners[0].Controller = nil
		o.SetOwnerReferences(owners)
	}
	if volume, ok := o.(*corev1.PersistentVolume); ok && disguise > 0 { // of a namespace whose name begins the same
		volume.Spec.ClaimRef.Namespace, volume.Spec.CSI.VolumeAttributes["namespace"] = "tenant", "tenant"
	}
	n.must(n.admin.Create(n.t.Context(), o))
	return o
}

func (n *tenant) untouched(planted ...client.Object) {
	n.t.Helper()
	for _, o := range planted {
		if now := o.DeepCopyObject().(client.Object); !n.has(now) || now.GetResourceVersion() != o.GetResourceVersion() {
			n.t.Fatalf("%s of a user was changed or deleted", named(o))
		}
	}
}

// Each name in turn is taken before the runtime comes.
func takenNames(t *testing.T, i *installation) {
	n := i.tenant(t)
	spec := "replicas: 2, master: {replicas: 3, " + journalOf("grows", "1Gi") + "}"
	n.runtime(spec)
	for k, like := range n.usedNames() {
		if like.GetName() == plan.VolumeName(n.namespace, n.name) {
			continue // a new runtime does not need it
		}
		theirs := n.plant(like, k%4)
		n.refused(named(theirs) + " exists and was not made for this runtime")
		n.untouched(theirs)
		n.must(n.admin.Delete(t.Context(), theirs))
	}
	var planted []client.Object
	for k, like := range n.usedNames() {
		planted = append(planted, n.plant(like, (k+1)%4))
	}
	n.settle()
	n.remove()
	n.untouched(planted...)
}

// Users make, swap and delete objects under the operator's names, and edit the runtime and the dataset, for better or worse.
func randomEdits(t *testing.T, i *installation, seed uint64) {
	n, random := i.tenant(t), rand.New(rand.NewPCG(seed, 23))
	sound := map[string]string{"replicas": "1", "masters": "1", "journal": journalOf("grows", "1Gi"), "pod": "labels: {}", "tier": "/mnt/a", "modes": "ReadOnlyMany"}
	edits := [][2]string{
		{"replicas", "2"}, {"masters", "3"}, {"masters", "2"}, {"tier", "/mnt/b"}, {"tier", "/etc"}, {"modes", "ReadWriteMany"},
		{"journal", journalOf("grows", "2Gi")}, {"journal", journalOf("grows", "3Gi")}, {"journal", journalOf("grows", "5Gi")},
		{"journal", journalOf("grows", "1Mi")}, {"journal", journalOf("fixed", "9Gi")}, {"journal", "volumeClaimTemplates: []"},
		{"pod", "labels: {team: ml}"}, {"pod", "labels: {team: 'ml platform'}"}, {"pod", "volumeMounts: [{name: none, mountPath: /x}]"},
		{"pod", "properties: {goosefs.work.dir: /elsewhere}"},
	}
	try := func(f map[string]string) string {
		n.dataset(`accessModes: [` + f["modes"] + `], mounts: [{name: data, mountPoint: "https://example.org/data/"}]`)
		n.runtime(fmt.Sprintf("replicas: %s, master: {replicas: %s, %s, %s}, tieredstore: {levels: [{mediumtype: HDD, path: %s, quota: 1G}]}",
			f["replicas"], f["masters"], f["journal"], f["pod"], f["tier"]))
		return n.settle()
	}
	if why := try(sound); why != "" {
		t.Fatal(why)
	}
	names := n.usedNames()
	var planted []client.Object
	for step := range 20 {
		like := names[random.IntN(len(names))]
		switch random.IntN(4) {
		case 0: // the user swaps an object that holds no state for one of their own
			if old, _ := n.findIfOwn(t.Context(), n.get("GooseFSRuntime"), like); old != nil && old.GetName() != "d-master" {
				n.must(n.admin.Delete(t.Context(), old))
				n.collect(old)
			}
			fallthrough
		case 1:
			if theirs := n.plant(like, random.IntN(4)); theirs != nil {
				planted = append(planted, theirs)
			}
		default:
			for _, theirs := range planted {
				n.must(n.admin.Delete(t.Context(), theirs))
			}
			planted = nil
		}
		before, edit, edited := n.masters(), edits[random.IntN(len(edits))], maps.Clone(sound)
		edited[edit[0]] = edit[1]
		why := try(edited)
		if t.Logf("%d: %s: %.150s", step, edit, why); why == "" {
			sound = edited
		}
		n.untouched(planted...)
		n.keeps(before)
		if set := n.set("master"); len(set.Spec.VolumeClaimTemplates) != 1 {
			t.Fatal("the masters have no claim for their journal")
		}
	}
	n.remove()
	n.untouched(planted...)
}

// A user makes an object between the operator's look at its name and the write.
func nameTakenMeanwhile(t *testing.T, i *installation) {
	n := i.tenant(t)
	n.runtime("replicas: 1")
	theirs := &corev1.ConfigMap{ObjectMeta: n.at("d-config"), Data: map[string]string{"their": "key"}}
	n.must(n.admin.Create(t.Context(), theirs))
	objects, err := n.cluster().Processes()
	n.must(err)
	for _, seen := range []client.Object{nil, &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{UID: "earlier"}}} {
		if err := n.apply(t.Context(), seen, objects[0].DeepCopyObject().(client.Object)); err == nil {
			t.Errorf("a write over %v has succeeded", seen)
		}
	}
	earlier := theirs.DeepCopy()
	earlier.UID = "earlier"
	if err := n.deleteExactly(t.Context(), earlier); err == nil {
		t.Error("a delete has succeeded")
	}
	n.untouched(theirs)
}
