package operator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"goosefs/kubernetes/internal/apiservertest"
	"goosefs/kubernetes/plan"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"
)

// The operator changes only what it owns, an edit costs no state, and a set-up works or says why not.
func TestSafety(t *testing.T) {
	i := newInstallation(t)
	for _, c := range []struct {
		name string
		test func(*testing.T, *installation)
	}{
		{"TakenNames", takenNames}, {"NameTakenMeanwhile", nameTakenMeanwhile}, {"VolumeNames", volumeNames}, {"OtherRuntime", otherRuntime},
		{"DeletedClaim", deletedClaim}, {"LargerJournal", largerJournal}, {"InterruptedResize", interruptedResize}, {"RefusedEdits", refusedEdits},
		{"ImpossibleNames", impossibleNames}, {"LateSecret", lateSecret}, {"PodSecurity", podSecurity}, {"HostPaths", hostPaths},
		{"EarlierRuntime", earlierRuntime}, {"DeletedNamespace", deletedNamespace}, {"JournalOnVolume", journalOnVolume}, {"Bounds", bounds},
		{"Isolation", isolation}, {"LateIsolation", lateIsolation}, {"PolicyOfOthers", policyOfOthers},
		{"LateRound", lateRound}, {"QuietRounds", quietRounds}, {"ClaimInUse", claimInUse}, {"SourceWithPendingChanges", sourceWithPendingChanges},
		{"StartWithoutWorkers", startWithoutWorkers},
		{"ChangeToOnDemand", changeToOnDemand}, {"UpgradeKeepsPods", upgradeKeepsPods}, {"BucketVolume", bucketVolume},
		{"LoadWithWrongTarget", loadWithWrongTarget}, {"LoadAcrossEmptyJournal", loadAcrossEmptyJournal}, {"LoadWithWrongDataset", loadWithWrongDataset},
		{"ReferenceFollowsOwner", referenceFollowsOwner}, {"ReferenceRevokedInUse", referenceRevokedInUse}, {"ReferenceEdited", referenceEdited},
		{"ReferenceDeleted", referenceDeleted}, {"ReferenceWithTakenName", referenceWithTakenName}, {"ReferenceIsMadeReadOnly", referenceIsMadeReadOnly},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.test(t, i)
		})
	}
	for seed := range uint64(3) {
		t.Run(fmt.Sprint("RandomEdits", seed), func(t *testing.T) {
			t.Parallel()
			randomEdits(t, i, seed)
		})
	}
}

func (n *tenant) claim(name string) *corev1.PersistentVolumeClaim {
	n.t.Helper()
	claim := &corev1.PersistentVolumeClaim{ObjectMeta: n.at(name)}
	if !n.has(claim) {
		n.t.Fatalf("there is no claim %s", name)
	}
	return claim
}

func volumeNames(t *testing.T, i *installation) {
	one, other := i.tenantIn(t, "a-b", "c"), i.tenantIn(t, "a", "b-c")
	for _, n := range []*tenant{one, other} {
		n.runtime("replicas: 1")
		n.runs()
	}
	volume := volumeNamed(other.claim("b-c").Spec.VolumeName)
	if !other.has(volume) || volume.Spec.CSI.VolumeAttributes["namespace"] != "a" {
		t.Fatalf("the claim leads to %+v", volume.Spec.CSI)
	}
	one.remove()
	other.untouched(volume)
}

// Fluid serves the Dataset with another kind of runtime.
func otherRuntime(t *testing.T, i *installation) {
	n := i.tenant(t)
	dataset := n.get("Dataset")
	dataset.Object["status"] = map[string]any{"phase": "Bound", "runtimes": []any{map[string]any{"type": "alluxio"}}}
	n.must(n.admin.Status().Update(t.Context(), dataset))
	n.runtime("replicas: 1")
	c := n.cluster()
	c.Record.Volume = plan.VolumeName(n.namespace, n.name)
	volume, claim := c.Volume()
	volume.Labels, claim.Labels, claim.OwnerReferences = nil, nil, nil
	volume.Spec.CSI.Driver, volume.Spec.CSI.VolumeAttributes = "fuse.csi.fluid.io", map[string]string{"mount_type": "fuse.alluxio-fuse"}
	n.must(errors.Join(n.admin.Create(t.Context(), volume), n.admin.Create(t.Context(), claim)))
	_, err := n.reconcile()
	if said := fmt.Sprint(n.get("GooseFSRuntime").Object["status"]); err != nil || !strings.Contains(said, "another kind of runtime") {
		t.Errorf("%s, %v", said, err)
	}
	_, err = n.removeNext(t.Context(), n.get("GooseFSRuntime"), true)
	n.must(err)
	n.untouched(dataset, volume, claim)
}

// A volume whose claim was deleted would bind no other.
func deletedClaim(t *testing.T, i *installation) {
	n := i.tenant(t)
	n.runtime("replicas: 1")
	n.runs()
	old := volumeNamed(n.claim("d").Spec.VolumeName)
	n.has(old)
	old.Status.Phase = corev1.VolumeReleased
	n.must(errors.Join(n.admin.Delete(t.Context(), n.claim("d")), n.admin.Status().Update(t.Context(), old)))
	n.runs()
	n.runs()
	if volume := volumeNamed(n.claim("d").Spec.VolumeName); !n.has(volume) || volume.UID == old.UID {
		t.Error("there is no new volume")
	}
}

func (n *tenant) wantJournal(size string, claims ...string) {
	n.t.Helper()
	set := n.set("master")
	got := []string{set.Spec.VolumeClaimTemplates[0].Spec.Resources.Requests.Storage().String()}
	for i := range int(*set.Spec.Replicas) {
		got = append(got, n.claim(plan.ClaimName(set, "journal", i)).Spec.Resources.Requests.Storage().String())
	}
	if !slices.Equal(got, append([]string{size}, claims...)) {
		n.t.Fatalf("template and claims have %v", got)
	}
}

func largerJournal(t *testing.T, i *installation) {
	n := i.tenant(t)
	n.runtime("master: {replicas: 3, " + journalOf("grows", "30Gi") + "}")
	n.runs()
	before := n.masters()
	n.write(`{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: journal-d-master-1}, spec: {resources: {requests: {storage: 80Gi}}}}`)
	n.runtime("master: {replicas: 3, " + journalOf("grows", "50Gi") + "}")
	n.runs()
	n.keeps(before)
	n.wantJournal("50Gi", "50Gi", "80Gi", "50Gi")
	set := n.set("master")
	if n.runs(); n.set("master").UID != set.UID || !plan.TakesClaimsAlong(set) {
		t.Error("the new set is replaced again, or keeps its claims for ever")
	}
}

// The operator stops when it has deleted the old set, and the runtime asks for fewer masters meanwhile.
func interruptedResize(t *testing.T, i *installation) {
	n := i.tenant(t)
	n.runtime("master: {replicas: 3, " + journalOf("grows", "30Gi") + "}")
	n.runs()
	before, stop := n.masters(), errors.New("stop")
	n.runtime("master: {replicas: 1, " + journalOf("grows", "50Gi") + "}")
	n.afterDelete = func() error { return stop }
	if _, err := n.reconcile(); !errors.Is(err, stop) {
		t.Fatal(err)
	}
	n.afterDelete = func() error { return nil }
	n.runs()
	n.keeps(before)
	n.wantJournal("50Gi", "50Gi", "50Gi", "50Gi")
}

func refusedEdits(t *testing.T, i *installation) {
	n := i.tenant(t)
	journal := journalOf("fixed", "30Gi")
	n.runtime("master: {" + journal + "}")
	n.runs()
	before, config := n.masters(), &corev1.ConfigMap{ObjectMeta: n.at("d-config")}
	n.has(config)
	same := []client.Object{config, n.set("master"), n.set("worker"), n.claim("journal-d-master-0")}
	for _, c := range [][2]string{
		{"master: {" + journalOf("fixed", "50Gi") + "}", "storageclass that provisions the pvc must support resize"},
		{"master: {" + journalOf("fixed", "10Gi") + "}", "field can not be less than"},
		{"master: {" + journalOf("grows", "30Gi") + "}", "updates to statefulset spec for fields other than"},
		{"master: {}", "only the sizes in volumeClaimTemplates can change"},
		{"master: {" + journal + ", labels: {team: 'ml platform'}}", `Invalid value: "ml platform"`},
		{"master: {" + journal + "}, fuse: {labels: {team: 'a b'}}", `Invalid value: "a b"`},
		{"master: {" + journal + ", volumeMounts: [{name: none, mountPath: /x}]}", `Not found: "none"`},
		{"master: {" + journal + ", priorityClassName: none}", "no PriorityClass with name none"},
		{"master: {" + journal + "}, volumes: [{name: config, emptyDir: {}}]", "duplicate entries"},
		{"master: {" + journal + ", properties: {goosefs.master.journal.folder: /tmp}}", "goosefs.master.journal.folder was not set"},
		{"master: {" + journal + ", env: {GOOSEFS_JAVA_OPTS: -Dgoosefs.work.dir=/tmp}}", "goosefs.work.dir was /var/lib/goosefs"},
		{"master: {" + journal + ", env: {GOOSEFS_CONF_DIR: /tmp}}", "variable GOOSEFS_CONF_DIR was not set"},
		{"master: {" + journal + ", volumeMounts: [{name: v, mountPath: /var/lib/goosefs/journal}]}, volumes: [{name: v, emptyDir: {}}]", "volume at the journal was not set"},
	} {
		n.runtime(c[0] + ", properties: {goosefs.user.block.size.bytes.default: 16MB}")
		n.refused(c[1])
		n.untouched(same...)
	}
	n.runtime("master: {" + journal + ", labels: {team: ml}}")
	n.runs()
	n.keeps(before)
}

// The journal is on a volume of the runtime, as people had it under Fluid.
func journalOnVolume(t *testing.T, i *installation) {
	n := i.tenant(t)
	const mount, other = "{name: j, mountPath: /journal}", "{name: other, mountPath: /other}"
	edit := func(mounts, claim string) {
		n.runtime(fmt.Sprintf(`properties: {goosefs.master.journal.folder: /journal/d}, master: {volumeMounts: [%s]},
  volumes: [{name: other, emptyDir: {}}, {name: j, persistentVolumeClaim: {claimName: %s}}]`, mounts, claim))
	}
	edit(mount, "mine")
	n.runs()
	for _, c := range [][2]string{{other, "mine"}, {mount, "another"}, {"{name: j, mountPath: /journal, subPath: a}", "mine"}} {
		edit(c[0], c[1])
		n.refused("was the claim mine at /journal")
	}
	edit(other+", "+mount, "mine")
	n.runs()
}

// The guard closes the budgets at some moment of a round that has begun with open ones.
func lateRound(t *testing.T, i *installation) {
	for _, moment := range []string{"read", "write"} {
		n := i.tenant(t)
		n.dataset(`accessModes: [ReadWriteMany], mounts: [{name: data, mountPoint: "s3://bucket/"}]`)
		n.runtime("replicas: 1")
		n.runs()
		g := (&Operator{Client: i.operator, Fresh: i.operator}).connect().guard
		closed := false
		closeAt := func(now string, o client.Object) {
			if now == moment && plan.IsBudget(o) && !closed {
				holds, runtime := plan.Holds{Pending: true, MasterEviction: true, WorkerEviction: true}, n.get("GooseFSRuntime")
				n.must(errors.Join(g.pending.noteHolds(t.Context(), runtime, holds), g.putBudgets(t.Context(), runtime, holds)))
				closed = true
			}
		}
		c := interceptor.NewClient(i.operator, interceptor.Funcs{
			Get: func(ctx context.Context, c client.WithWatch, key client.ObjectKey, o client.Object, options ...client.GetOption) error {
				closeAt("read", o)
				return c.Get(ctx, key, o, options...)
			},
			Patch: func(ctx context.Context, c client.WithWatch, o client.Object, p client.Patch, options ...client.PatchOption) error {
				if len(new(client.PatchOptions).ApplyOptions(options).DryRun) == 0 {
					closeAt("write", o)
				}
				return c.Patch(ctx, o, p, options...)
			},
		})
		n.reconcilers = (&Operator{Client: c, Fresh: c, Events: n.events, Options: n.Options}).connect()
		_, err := n.reconcile()
		n.must(err)
		for _, name := range []string{"d-master", "d-worker"} {
			if budget := (&policyv1.PodDisruptionBudget{ObjectMeta: n.at(name)}); !n.has(budget) || budget.Spec.MaxUnavailable.IntValue() != 0 {
				t.Errorf("closed before the round's %s, %s allows %v", moment, name, budget.Spec.MaxUnavailable)
			}
		}
	}
}

// A round applies only the objects that it wants otherwise, or that others have changed.
func quietRounds(t *testing.T, i *installation) {
	n := i.tenant(t)
	n.runtime("replicas: 1")
	n.runs()
	n.runs()
	var applied []string
	n.Client = interceptor.NewClient(i.operator, interceptor.Funcs{
		Patch: func(ctx context.Context, c client.WithWatch, o client.Object, p client.Patch, options ...client.PatchOption) error {
			if p == (applyPatch{}) {
				applied = append(applied, named(o))
			}
			return c.Patch(ctx, o, p, options...)
		},
	})
	applies := func(want string) {
		t.Helper()
		applied = nil
		if n.runs(); strings.Join(slices.Compact(applied), ", ") != want {
			t.Errorf("%v were applied, want %q", applied, want)
		}
	}
	set := n.set("worker")
	set.Status.Replicas = 1
	n.must(n.admin.Status().Update(t.Context(), set))
	applies("")
	set.Spec.Template.Spec.Containers[0].Image = "other"
	n.must(n.admin.Update(t.Context(), set))
	applies("StatefulSet d-worker")
	n.runtime("replicas: 1, fuse: {labels: {team: ml}}")
	applies("DaemonSet d-fuse")
	applies("")
}

func claimInUse(t *testing.T, i *installation) {
	for claim, want := range map[string]bool{"d": true, "other": false} {
		n := i.tenant(t)
		n.runtime("replicas: 1")
		n.runs()
		n.write(`{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: c, image: c}], volumes: [{name: v, persistentVolumeClaim: {claimName: ` + claim + `}}]}}`)
		n.remove()
		for len(n.events.Events) > 0 {
			n.heard += <-n.events.Events
		}
		if strings.Contains(n.heard, "InUse") != want {
			t.Errorf("with a pod that has the claim %s: %s", claim, n.heard)
		}
	}
}

// Pods without the volume of a source could not store its pending changes, and with another one would store them there.
func sourceWithPendingChanges(t *testing.T, i *installation) {
	n := i.tenant(t)
	const folder, claim = `{name: a, mountPoint: "local:///mnt/a"}`, `{name: b, mountPoint: "pvc://b"}`
	mounts := func(list ...string) {
		n.dataset("accessModes: [ReadWriteMany], mounts: [" + strings.Join(list, ", ") + "]")
	}
	mounts(folder, claim, `{name: c, mountPoint: "pvc://c", readOnly: true}`)
	n.runtime("replicas: 1")
	n.runs()
	n.must(n.pending.noteHolds(t.Context(), n.get("GooseFSRuntime"), plan.Holds{Pending: true}))
	ready := func(role string, count int32) *appsv1.StatefulSet {
		set := n.set(role)
		set.Status.Replicas, set.Status.ReadyReplicas = 1, count
		n.must(n.admin.Status().Update(t.Context(), set))
		return set
	}
	ready("master", 1)
	workers := ready("worker", 1)
	n.unreachable()
	for _, edit := range [][]string{{claim}, {claim, `{name: a, mountPoint: "local:///mnt/other"}`}, {claim, `{name: a, mountPoint: "local:///mnt/a", readOnly: true}`}} {
		mounts(edit...)
		n.refused("the edit waits: it takes the folder /mnt/a from the pods")
		n.untouched(workers)
	}
	mounts(folder)
	n.refused("the edit waits: it takes the claim b from the pods")
	mounts(claim, folder, `{name: e, mountPoint: "pvc://e"}`)
	n.runs()
	ready("worker", 0) // there is no such claim
	mounts(claim, folder)
	n.runs()
	ready("worker", 1)
	mounts(folder)
	n.must(n.pending.noteHolds(t.Context(), n.get("GooseFSRuntime"), plan.Holds{}))
	n.runs()
}

func impossibleNames(t *testing.T, i *installation) {
	for namespace, name := range map[string]string{"digit": "2024-data", "long": strings.Repeat("d", 46)} {
		n := i.tenantIn(t, namespace, name)
		n.runtime("replicas: 1")
		n.refused("the name " + name)
		if n.has(&corev1.ConfigMap{ObjectMeta: n.at(name + "-config")}) {
			t.Error("a part of the cluster was made")
		}
		n.remove()
	}
}

// The Secret of a bucket at the root comes after the Dataset.
func lateSecret(t *testing.T, i *installation) {
	n := i.tenant(t)
	n.dataset(`mounts: [{name: b, path: /, mountPoint: "s3://bucket/", encryptOptions: [{name: aws.secretKey, valueFrom: {secretKeyRef: {name: keys, key: key}}}]}]`)
	n.runtime("replicas: 1")
	n.refused("waits for the Secret keys")
	n.write(`{apiVersion: v1, kind: Secret, metadata: {name: keys}, stringData: {key: made-up}}`)
	n.runs()
	config := &corev1.ConfigMap{ObjectMeta: n.at("d-config")}
	if n.has(config); strings.Contains(fmt.Sprint(config, n.set("master"), n.get("GooseFSRuntime"), n.get("Dataset")), "made-up") {
		t.Error("the key is outside its Secret")
	}
}

func podSecurity(t *testing.T, i *installation) {
	n := i.tenant(t)
	n.runtime("replicas: 1")
	objects, err := n.cluster().Processes()
	n.must(err)
	workers := objects[slices.IndexFunc(objects, func(o plan.Object) bool { return plan.TemplateOf(o) != nil && o.GetName() == "d-worker" })]
	enforce := func(level string) {
		i.Must(t, "label", "--overwrite", "namespace", n.namespace, "pod-security.kubernetes.io/enforce="+level)
		apiservertest.Await(t, "the level holds", func() error {
			if why := n.whyNoPod(t.Context(), workers); (why == "") != (level == "privileged") {
				return fmt.Errorf("the reason against workers is %q", why)
			}
			return nil
		})
	}
	enforce("baseline")
	n.refused(`violates PodSecurity "baseline`)
	enforce("privileged")
	n.runs()
	enforce("restricted") // and pods are missing
	n.refused(`violates PodSecurity "restricted`)
}

func tierAt(folder string) string {
	return "tieredstore: {levels: [{mediumtype: HDD, quota: 1G, path: " + folder + "}]}"
}

func hostPaths(t *testing.T, i *installation) {
	n := i.tenant(t)
	for spec, folder := range map[string]string{
		tierAt("/var/lib"): "/var/lib/" + n.namespace + "/d", tierAt("/mnt2"): "/mnt2/" + n.namespace + "/d",
		"volumes: [{name: v, hostPath: {path: /mnt/../root}}]": "/root",
	} {
		n.runtime(spec)
		n.refused("the folder " + folder + " of the nodes is not below")
	}
	n.runtime(tierAt("/mnt/disk1"))
	n.dataset(`mounts: [{name: etc, mountPoint: "local:///etc"}]`)
	n.refused("the folder /etc of the nodes is not below")
	n.dataset(`mounts: [{name: data, mountPoint: "local:///mnt/data"}]`)
	n.runs()
	n.Options.HostPaths = &[]string{"/srv/{namespace}"}
	n.runs()
	n.dataset(`mounts: [{name: data, mountPoint: "local:///srv/other"}]`)
	n.refused("the folder /srv/other of the nodes is not below")
	n.dataset(`mounts: [{name: data, mountPoint: "local:///srv/` + n.namespace + `/data"}]`)
	n.runs()
}

// folders are the folders of nodes that the process of a role mounts below /mnt, as VOLUME:SUBPATH.
func (n *tenant) folders(role string) string {
	var found []string
	pod := n.set(role).Spec.Template.Spec
	for _, m := range pod.Containers[0].VolumeMounts {
		for _, v := range pod.Volumes {
			if v.Name == m.Name && v.HostPath != nil && strings.HasPrefix(v.HostPath.Path, "/mnt") {
				found = append(found, v.HostPath.Path+":"+m.SubPath+m.SubPathExpr)
			}
		}
	}
	return strings.ReplaceAll(strings.Join(found, " "), n.namespace, "NS")
}

// New folders are subPaths of the outermost allowed one, also after the record is lost or the folder is no longer allowed. Those that the
// runtime had before stay as they are.
func bounds(t *testing.T, i *installation) {
	n := i.tenant(t)
	n.Options.HostPaths = nil
	n.runtime(tierAt("/mnt/old"))
	n.runs()
	n.Options.HostPaths = &[]string{"/mnt/a", "/mnt"}
	n.dataset(`mounts: [{name: data, mountPoint: "local:///mnt/a/data"}]`)
	volume := func(kind string) {
		n.runtime(tierAt("/mnt/old") + `, worker: {volumeMounts: [{name: v, mountPath: /v, subPathExpr: $(POD)}]}, volumes: [{name: v, hostPath: {path: /mnt/$(POD), type: ` + kind + `}}]`)
	}
	volume("FileOrCreate")
	n.refused("take the type File")
	volume("Directory")
	for _, change := range []func(){
		func() {},
		func() { n.must(n.dropRecord(t.Context(), n.get("GooseFSRuntime"))) },
		func() { n.Options.HostPaths = &[]string{} },
	} {
		change()
		n.runs()
		want := "/mnt:a/data, /mnt/old/NS/d:$(POD)/cache /mnt/old/NS/d:$(POD)/state /mnt:a/data /mnt:$$(POD)/$(POD)"
		if got := n.folders("master") + ", " + n.folders("worker"); got != want {
			t.Fatalf("the pods have %s", got)
		}
	}
}

// A runtime of an operator without records keeps its volume and its folders.
func earlierRuntime(t *testing.T, i *installation) {
	n := i.tenant(t)
	n.runtime(tierAt("/data/cache"))
	c := n.cluster()
	c.Record.Volume = plan.VolumeName(n.namespace, n.name)
	objects, err := c.Processes()
	n.must(err)
	volume, claim := c.Volume()
	for _, o := range append(objects, volume, claim) {
		n.must(n.admin.Patch(t.Context(), o, applyPatch{}, client.FieldOwner(owner)))
	}
	n.runs()
	if now := n.claim("d"); now.UID != claim.UID || n.has(volumeNamed(plan.UniqueVolumeName(n.namespace, n.name))) {
		t.Errorf("the claim leads to %s, or there is a second volume", now.Spec.VolumeName)
	}
	n.runtime(tierAt("/data/other"))
	n.refused("the folder /data/other/")
	if folders := plan.HostPathsOf(n.remove()); !slices.Equal(folders, []string{"/data/cache", "/run/goosefs"}) || n.has(volume) {
		t.Errorf("the cleaner had %v, or the volume stays", folders)
	}
}

// A namespace that is being deleted takes no new objects, and its StatefulSets go first.
func deletedNamespace(t *testing.T, i *installation) {
	n := i.tenant(t)
	for _, folder := range []string{"/mnt/first", "/mnt/second"} {
		n.runtime(tierAt(folder))
		n.runs()
	}
	n.runtime(tierAt("no-path"))
	record := n.Options.RecordMap(n.get("GooseFSRuntime"), plan.Record{})
	n.must(n.admin.Delete(t.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: n.namespace}}))
	for _, kind := range []client.Object{&appsv1.StatefulSet{}, &corev1.Pod{}, &corev1.ConfigMap{}, object("Dataset")} {
		n.must(n.admin.DeleteAllOf(t.Context(), kind, client.InNamespace(n.namespace)))
	}
	cleaner := n.remove()
	for _, folder := range []string{"/mnt/first", "/mnt/second"} {
		if script := cleaner.Spec.Template.Spec.Containers[0].Command[2]; !strings.Contains(script, folder+"/"+n.namespace+"/d") {
			t.Errorf("the cleaner leaves %s: %s", folder, script)
		}
	}
	if folders := plan.HostPathsOf(cleaner); !slices.Equal(folders, []string{"/mnt", "/var/lib/goosefs", "/run/goosefs"}) || n.has(record) {
		t.Errorf("the cleaner had %v, or the record stays", folders)
	}
}
