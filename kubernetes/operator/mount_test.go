package operator

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
	"testing"

	goosefs "goosefs/internal/client"
	"goosefs/kubernetes/plan"
	"goosefs/roles/apply"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"
)

// fakeMasters is a mount table with the masters' rules, and a log of its changes.
type fakeMasters struct {
	mounts  []goosefs.MountPoint
	calls   []string
	pending bool // each mount has changes that cannot be stored
	down    bool
}

func (f *fakeMasters) Mkdir(context.Context, string, goosefs.MkdirOptions) error { return nil }

func (f *fakeMasters) Mounts(context.Context) ([]goosefs.MountPoint, error) {
	if f.down {
		return nil, syscall.EHOSTUNREACH
	}
	return slices.Clone(f.mounts), nil
}

func (f *fakeMasters) set(path, ufs string, o goosefs.MountOptions) {
	options := maps.Clone(o.Options)
	for _, name := range o.Secrets {
		options[name] = "******"
	}
	f.remove(path)
	f.mounts = append(f.mounts, goosefs.MountPoint{Path: path, UFS: ufs, ReadOnly: o.ReadOnly, Shared: o.Shared, Options: options})
}

func (f *fakeMasters) remove(path string) {
	f.mounts = slices.DeleteFunc(f.mounts, func(m goosefs.MountPoint) bool { return m.Path == path })
}

func (f *fakeMasters) Mount(_ context.Context, path, ufs string, o goosefs.MountOptions) error {
	if slices.ContainsFunc(f.mounts, func(m goosefs.MountPoint) bool { return m.Path == path || apply.IsBelow(m.Path, path) }) {
		return syscall.EEXIST
	}
	f.calls = append(f.calls, "mount "+path)
	f.set(path, ufs, o)
	return nil
}

func (f *fakeMasters) UpdateMount(_ context.Context, path string, o goosefs.MountOptions) error {
	f.calls = append(f.calls, "update "+path)
	f.set(path, f.mounts[slices.IndexFunc(f.mounts, func(m goosefs.MountPoint) bool { return m.Path == path })].UFS, o)
	return nil
}

func (f *fakeMasters) Unmount(_ context.Context, path string) error {
	if f.pending || path == "/" || slices.ContainsFunc(f.mounts, func(m goosefs.MountPoint) bool { return apply.IsBelow(m.Path, path) }) {
		return syscall.EBUSY
	}
	f.calls = append(f.calls, "unmount "+path)
	f.remove(path)
	return nil
}

func (f *fakeMasters) DiscardMount(_ context.Context, path string) (changes, bytes int64, err error) {
	f.calls = append(f.calls, "discard "+path)
	f.remove(path)
	return 1, 1, nil
}

// editor runs the operator's steps for the mounts of a writable Dataset, and replaces pods when the test says so.
type editor struct {
	*writing
	masters fakeMasters
	told    [sha256.Size]byte
	cluster plan.Cluster
}

func newEditor(t *testing.T, masters int64, mounts string) *editor {
	secret := func(name, value string) client.Object {
		return &corev1.Secret{ObjectMeta: at(name), Data: map[string][]byte{"key": []byte(value)}}
	}
	e := &editor{writing: newWriting(t, secret("one", "first.example"), secret("two", "second.example"))}
	e.Options.HostPaths = &[]string{"/mnt"}
	e.reread(e.runtime)
	e.runtime.Object["spec"].(map[string]any)["master"] = map[string]any{"replicas": masters}
	e.must(e.Update(t.Context(), e.runtime))
	e.edit(mounts)
	e.replace("master")
	e.replace("worker")
	if got := e.sync(); strings.Contains(got, "waits") {
		t.Fatal(got)
	}
	return e
}

// report returns the calls since the last report, and the error.
func (e *editor) report(err error) string {
	calls := e.masters.calls
	if e.masters.calls = nil; err != nil {
		calls = append(calls, err.Error())
	}
	return strings.Join(calls, ", ")
}

func (e *editor) edit(mounts string) string {
	e.t.Helper()
	var list []any
	e.must(yaml.Unmarshal([]byte("["+mounts+"]"), &list))
	e.dataset.Object["spec"].(map[string]any)["mounts"] = list
	var err error
	e.cluster, err = e.clusters.read(e.t.Context(), e.runtime, e.dataset)
	e.must(err)
	return e.report(e.prepareMounts(e.t.Context(), &e.masters, e.cluster, e.runtime))
}

func (e *editor) sync() string {
	return e.report(e.syncMounts(e.t.Context(), &e.masters, &e.told, e.cluster, e.runtime, e.dataset))
}

func (e *editor) template(role string) *appsv1.StatefulSet {
	objects, err := e.cluster.Processes()
	e.must(err)
	return objects[slices.IndexFunc(objects, func(o plan.Object) bool { return kindOf(o) == "StatefulSet" && o.GetName() == "d-"+role })].(*appsv1.StatefulSet)
}

// replace gives a role a pod as the last edit wants it.
func (e *editor) replace(role string) *corev1.Pod {
	set := e.template(role)
	pod := plan.SamplePod(set)
	pod.Name, pod.OwnerReferences = set.Name+"-0", []metav1.OwnerReference{*metav1.NewControllerRef(set, appsv1.SchemeGroupVersion.WithKind("StatefulSet"))}
	if old, _ := e.find(e.t.Context(), pod); old != nil {
		e.must(e.deleteExactly(e.t.Context(), old))
	}
	e.must(e.Create(e.t.Context(), pod))
	return pod
}

func (e *editor) expect(step, got, want string) {
	e.t.Helper()
	prefix, open := strings.CutSuffix(want, "…")
	if open && !strings.HasPrefix(got, prefix) || !open && got != want {
		e.t.Fatalf("%s: got %q, want %q", step, got, want)
	}
}

func mountOf(path, uri string, more ...string) string {
	return fmt.Sprintf("{path: %s, mountPoint: %q, %s}", path, uri, strings.Join(more, ", "))
}

func secretOption(option, secret string) string {
	return fmt.Sprintf("encryptOptions: [{name: %s, valueFrom: {secretKeyRef: {name: %s, key: key}}}]", option, secret)
}

func TestEditOfMounts(t *testing.T) {
	v1, v2, bucket := mountOf("/a", "local:///mnt/v1"), mountOf("/a", "local:///mnt/v2"), mountOf("/b", "s3://bucket/")
	const waits = "the mount at /a waits until pod d-worker-0 is replaced…"
	for name, c := range map[string]struct {
		before, after string
		// The calls before any pod is replaced, while only the master is, and when the worker is too.
		first, midway, last string
	}{
		"nothing":               {v1, v1, "", "", ""},
		"another folder":        {v1 + "," + bucket, v2 + "," + bucket, "unmount /a", waits, "mount /a"},
		"another claim":         {mountOf("/a", "pvc://x/f"), mountOf("/a", "pvc://y/f"), "unmount /a", waits, "mount /a"},
		"a folder of the claim": {mountOf("/a", "pvc://x/f"), mountOf("/a", "pvc://x/g"), "unmount /a", "mount /a", ""},
		"a claim for a folder":  {v1, mountOf("/a", "pvc://x"), "unmount /a", waits, "mount /a"},
		"a bucket for a folder": {v1, mountOf("/a", "s3://bucket/"), "unmount /a", "mount /a", ""},
		"added":                 {bucket, bucket + "," + v1, "", waits, "mount /a"},
		"removed":               {bucket + "," + v1, bucket, "unmount /a", "", ""},
		"renamed":               {mountOf("/c", "local:///mnt/v1"), v1, "unmount /c", waits, "mount /a"},
		"with a mount below":    {v1 + "," + mountOf("/a/b", "s3://bucket/"), v2 + "," + mountOf("/a/b", "s3://bucket/"), "unmount /a/b, unmount /a", waits, "mount /a, mount /a/b"},
		"read-only":             {v1, mountOf("/a", "local:///mnt/v1", "readOnly: true"), "", "update /a", ""},
		"writable":              {mountOf("/a", "local:///mnt/v1", "readOnly: true"), v1, "", waits, "update /a"},
		"another secret": {mountOf("/b", "s3://bucket/", secretOption("aws.secretKey", "one")), mountOf("/b", "s3://bucket/", secretOption("aws.secretKey", "two")),
			"", "update /b", ""},
		"another secret endpoint": {mountOf("/b", "s3://bucket/", secretOption("fs.s3a.endpoint", "one")), mountOf("/b", "s3://bucket/", secretOption("fs.s3a.endpoint", "two")),
			"", "unmount /b, mount /b", ""},
		"an option of the root": {mountOf("/", "s3://bucket/"), mountOf("/", "s3://bucket/", "options: {aws.region: other}"), "", "update /", ""},
		"a root for a mount":    {bucket, mountOf("/", "s3://bucket/"), "", "unmount /b, mount /", ""},
	} {
		t.Run(name, func(t *testing.T) {
			e := newEditor(t, 3, c.before)
			e.expect("first", e.edit(c.after), c.first)
			e.replace("master")
			e.expect("midway", e.sync(), c.midway)
			e.replace("worker")
			e.expect("last", e.sync(), c.last)
			e.expect("afterwards", e.edit(c.after)+e.sync(), "")
		})
	}
}

func TestEditOfRoot(t *testing.T) {
	folder, bucket := mountOf("/", "local:///mnt/v1"), mountOf("/b", "s3://bucket/")
	for name, c := range map[string][2]string{
		"another folder":     {folder, mountOf("/", "local:///mnt/v2")},
		"another bucket":     {mountOf("/", "s3://one/"), mountOf("/", "s3://two/")},
		"with a secret":      {mountOf("/", "s3://one/", secretOption("aws.secretKey", "one")), mountOf("/", "s3://two/", secretOption("aws.secretKey", "one"))},
		"removed":            {folder, bucket},
		"added above mounts": {bucket, folder + "," + bucket},
	} {
		t.Run(name, func(t *testing.T) {
			three := newEditor(t, 3, c[0])
			three.expect("three masters", three.edit(c[1]), "the mount at / cannot be…")
			three.expect("if they did not answer then", three.sync(), "the mount at / cannot be…")
			three.expect("taken back", three.edit(c[0]), "")

			one := newEditor(t, 1, c[0])
			before := one.template("master").Spec.Template.Annotations
			one.expect("one master", one.edit(c[1])+one.sync(), "the mount at / has changed, and waits…")
			if maps.Equal(before, one.template("master").Spec.Template.Annotations) {
				t.Error("the master does not restart")
			}
			one.cluster.Durable = &plan.Durable{}
			one.expect("one master with a claim", one.sync(), "the mount at / cannot be…")
		})
	}
}

func TestEditOfVolumeInTrouble(t *testing.T) {
	v1, v2 := mountOf("/a", "local:///mnt/v1"), mountOf("/a", "local:///mnt/v2")
	t.Run("pending changes", func(t *testing.T) {
		e := newEditor(t, 3, v1)
		e.masters.pending = true
		e.expect("edit", e.edit(v2), "the edit waits…")
		if _, refused := errors.AsType[refusal](e.prepareMounts(t.Context(), &e.masters, e.cluster, e.runtime)); !refused {
			t.Error("the pods would be replaced")
		}
		e.must(e.annotate(t.Context(), e.runtime, discardPending, "true"))
		e.expect("discard", e.edit(v2), "discard /a")
	})
	t.Run("masters are down", func(t *testing.T) {
		e := newEditor(t, 3, v1)
		e.masters.down = true
		e.expect("edit", e.edit(v2), "")
		e.replace("master")
		e.replace("worker")
		e.masters.down = false
		e.expect("they are back", e.sync(), "unmount /a, mount /a")
	})
	t.Run("mounted by an earlier operator", func(t *testing.T) {
		e := newEditor(t, 3, v1)
		e.masters.mounts[0].Options = nil
		e.expect("upgrade", e.edit(v1)+e.sync(), "update /a")
		e.masters.mounts[0].Options = nil
		e.expect("upgrade and edit", e.edit(v2), "unmount /a")
	})
	t.Run("a mistyped folder", func(t *testing.T) {
		e := newEditor(t, 3, v1)
		e.edit(v2)
		pod := e.replace("master")
		pod.Spec.NodeName, pod.Status.Phase = "n1", corev1.PodPending
		e.expect("no folder", e.cluster.WhyPending([]corev1.Pod{*pod}), "pod d-master-0 has not started, and needs local:///mnt/v2 on node n1…")
		pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodScheduled, Reason: corev1.PodReasonUnschedulable, Message: "no claim"}}
		e.expect("no node", e.cluster.WhyPending([]corev1.Pod{*pod}), "pod d-master-0 waits for a node: no claim")
		e.expect("taken back", e.edit(v1)+e.sync(), "the mount at /a waits until pod d-master-0…")
		e.replace("master")
		e.expect("replaced", e.sync(), "mount /a")
	})
}
