package plan

import (
	"fmt"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
)

// planned are the objects of a Dataset and a GooseFSRuntime d with these specs, by kind and name. There is a Secret keys.
func planned(t *testing.T, dataset, runtime string) (Cluster, map[string]Object) {
	t.Helper()
	c, err := cluster(t, fmt.Sprintf(`{apiVersion: data.fluid.io/v1alpha1, kind: Dataset, metadata: {name: d}, spec: {%s}}
---
{apiVersion: data.fluid.io/v1alpha1, kind: GooseFSRuntime, metadata: {name: d}, spec: {%s}}
---
{apiVersion: v1, kind: Secret, metadata: {name: keys}, stringData: {key: made-up}}`, dataset, runtime))
	if err != nil {
		t.Fatal(err)
	}
	objects, err := c.Processes()
	if err != nil {
		t.Fatal(err)
	}
	byName := map[string]Object{}
	for _, o := range objects {
		byName[o.GetObjectKind().GroupVersionKind().Kind+" "+o.GetName()] = o
	}
	return c, byName
}

// The kubelet changes the files of a claim if the pod has an fsGroup and the volume is not read-only.
func TestReadOnlySourcesEscapeFSGroup(t *testing.T) {
	const journal = "volumeClaimTemplates: [{metadata: {name: journal}}]"
	const writable, web = "accessModes: [ReadWriteMany], ", `mounts: [{name: w, mountPoint: "https://example.org/"}]`
	for _, c := range []struct {
		name, dataset, master, runtime string
		changed                        bool
	}{
		{name: "a read-only dataset", dataset: `mounts: [{name: a, mountPoint: "pvc://mine/a"}]`},
		{name: "a read-only mount", dataset: writable + `mounts: [{name: a, mountPoint: "pvc://mine/a", readOnly: true}]`},
		{name: "a read-only folder beside a writable one", dataset: writable + `mounts: [{name: a, mountPoint: "pvc://mine/a", readOnly: true}, {name: b, mountPoint: "pvc://mine/b"}]`},
		{name: "a volume of the runtime", dataset: web, master: "volumeMounts: [{name: v, mountPath: /v, readOnly: true}]", runtime: "volumes: [{name: v, persistentVolumeClaim: {claimName: mine}}]"},
		{name: "a writable mount", dataset: writable + `mounts: [{name: a, mountPoint: "pvc://mine/a"}]`, changed: true},
		{name: "writable by the mount's options", dataset: `mounts: [{name: a, mountPoint: "pvc://mine/a"}]`, runtime: `fuse: {args: [fuse, "--fuse-opts=rw"]}`, changed: true},
	} {
		_, objects := planned(t, c.dataset, "master: {"+journal+", "+c.master+"}, "+c.runtime)
		pod := objects["StatefulSet d-master"].(*appsv1.StatefulSet).Spec.Template.Spec
		changed, group := false, pod.SecurityContext.FSGroup != nil
		for _, v := range pod.Volumes {
			changed = changed || group && v.PersistentVolumeClaim != nil && !v.PersistentVolumeClaim.ReadOnly
		}
		if changed != c.changed || !group && len(pod.InitContainers) == 0 {
			t.Errorf("%s: the claim is changed: %t; fsGroup: %t; init containers: %v", c.name, changed, group, pod.InitContainers)
		}
	}
}

func TestRootWithSecrets(t *testing.T) {
	for mount, byProperties := range map[string]bool{
		`mountPoint: "s3://bucket/"`:                                    true,
		`mountPoint: "s3://bucket/", options: {aws.secretKey: made-up}`: false,
		`mountPoint: "https://me:made-up@example.org/"`:                 false,
		`mountPoint: "s3://bucket/", encryptOptions: [{name: fs.s3a.endpoint, valueFrom: {secretKeyRef: {name: keys, key: key}}}]`: false,
	} {
		c, objects := planned(t, "mounts: [{name: b, path: /, "+mount+"}]", "replicas: 1")
		config := fmt.Sprint(objects["ConfigMap d-config"].(*corev1.ConfigMap).Data)
		if _, rest := RootOf(c.Dataset.Mounts); strings.Contains(config, "made-up") || strings.Contains(config, "root.ufs") != byProperties || (len(rest) == 0) != byProperties {
			t.Errorf("%s: the operator mounts %d, and the properties are %s", mount, len(rest), config)
		}
	}
}

func TestServiceAccounts(t *testing.T) {
	_, objects := planned(t, `mounts: [{name: b, mountPoint: "s3://bucket/"}]`, "serviceAccountName: all, worker: {serviceAccountName: own}")
	for name, want := range map[string]string{"StatefulSet d-master": "all", "StatefulSet d-worker": "own", "DaemonSet d-fuse": "all"} {
		if got := TemplateOf(objects[name]).Spec.ServiceAccountName; got != want {
			t.Errorf("%s runs as %q", name, got)
		}
	}
}

func TestParseHostPaths(t *testing.T) {
	if none, err := ParseHostPaths(""); none == nil || len(none) > 0 || err != nil {
		t.Errorf("an empty list: %#v, %v", none, err)
	}
	if got, err := ParseHostPaths("/a/, /b/{namespace}"); fmt.Sprint(got) != "[/a /b/{namespace}]" || err != nil {
		t.Errorf("%v, %v", got, err)
	}
	if _, err := ParseHostPaths("/a,b"); err == nil {
		t.Error("a relative path is accepted")
	}
}
