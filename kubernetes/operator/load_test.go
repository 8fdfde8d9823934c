package operator

import (
	"context"
	"fmt"
	"io/fs"
	"strings"
	"syscall"
	"testing"

	goosefs "goosefs/internal/client"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"
)

// fakeLoader has the mount of a tenant's Dataset, and jobs that end when the test says so.
type fakeLoader struct {
	fakeMasters
	jobs    []goosefs.Job
	refuses map[string]syscall.Errno // by path
}

func newFakeLoader() *fakeLoader {
	return &fakeLoader{fakeMasters: fakeMasters{mounts: []goosefs.MountPoint{{Path: "/data", UFS: "https://example.org/data/"}}}}
}

func (f *fakeLoader) StartLoad(_ context.Context, path string, _ goosefs.LoadOptions) (goosefs.Job, error) {
	if errno, refused := f.refuses[path]; refused {
		return goosefs.Job{}, &fs.PathError{Op: "load", Path: path, Err: errno}
	}
	job := goosefs.Job{ID: int64(len(f.jobs)), Path: path, Status: "RUNNING"}
	f.jobs = append(f.jobs, job)
	return job, nil
}

func (f *fakeLoader) Job(_ context.Context, id int64) (goosefs.Job, error) {
	if int(id) >= len(f.jobs) {
		return goosefs.Job{}, syscall.ENOENT
	}
	return f.jobs[id], nil
}

func (f *fakeLoader) finish(status string) {
	for i := range f.jobs {
		f.jobs[i].Status = status
	}
}

// dataLoad is a DataLoad of a tenant.
type dataLoad struct {
	*tenant
	object *unstructured.Unstructured
}

func (n *tenant) dataLoad(spec string) dataLoad {
	load := &unstructured.Unstructured{}
	n.must(yaml.Unmarshal([]byte(`{apiVersion: data.fluid.io/v1alpha1, kind: DataLoad, metadata: {generateName: load-}, spec: {`+spec+`}}`), load))
	load.SetNamespace(n.namespace)
	n.must(n.admin.Create(n.t.Context(), load))
	return dataLoad{n, load}
}

func (l dataLoad) expect(phase, words string) {
	l.t.Helper()
	l.has(l.object)
	if message := fmt.Sprint(conditionOf(l.object)["message"]); phaseOf(l.object) != phase || !strings.Contains(message, words) {
		l.t.Fatalf("want %s and %q; the status is %v", phase, words, l.object.Object["status"])
	}
}

// advance runs two rounds: the second must start nothing.
func (l dataLoad) advance(masters *fakeLoader, jobs int) {
	l.t.Helper()
	for i := range 2 {
		if l.has(l.object); i > 0 && phaseOf(l.object) != "Executing" {
			break
		}
		_, wanted, err := readLoad(l.object)
		l.must(err)
		_, err = l.loads.run(l.t.Context(), masters, l.cluster(), l.object, wanted)
		l.must(err)
	}
	if len(masters.jobs) != jobs {
		l.t.Fatalf("want %d jobs, got %+v", jobs, masters.jobs)
	}
}

func loadWithWrongTarget(t *testing.T, i *installation) {
	n, masters := i.tenant(t), newFakeLoader()
	n.runtime("replicas: 1")
	masters.refuses = map[string]syscall.Errno{"/data/typo": syscall.ENOENT, "/data/later": syscall.EIO}
	l := n.dataLoad("dataset: {name: d}, target: [{path: /data/f}, {path: /data/typo}, {path: /data/f}, {path: /data/later}]")
	l.advance(masters, 1)
	l.expect("Executing", "/data/later: input/output error")
	delete(masters.refuses, "/data/later")
	l.advance(masters, 2)
	l.expect("Executing", "/data/typo: no such file")
	masters.finish("COMPLETED")
	l.advance(masters, 2)
	l.expect("Failed", "/data/typo: no such file")

	masters.refuses = nil // for the next run of a schedule
	l.advance(masters, 5)
	masters.finish("FAILED")
	l.advance(masters, 5)
	l.expect("Failed", "/data/f: job 2: FAILED")
}

func loadAcrossEmptyJournal(t *testing.T, i *installation) {
	n := i.tenant(t)
	n.runtime("replicas: 1")
	l := n.dataLoad("dataset: {name: d}")
	l.advance(newFakeLoader(), 1)
	l.advance(&fakeLoader{}, 0)
	l.expect("Executing", "waits for the mount at /data")
	masters := newFakeLoader()
	masters.jobs = []goosefs.Job{{Path: "/other", Status: "COMPLETED"}} // it has the number of the lost job
	l.advance(masters, 2)
	masters.finish("COMPLETED")
	l.advance(masters, 2)
	l.expect("Complete", "all is cached")
}

func loadWithWrongDataset(t *testing.T, i *installation) {
	n, other := i.tenant(t), i.tenant(t)
	n.runtime("replicas: 0")
	n.setStatus(map[string]any{"phase": "Bound"})
	n.write(`{apiVersion: data.fluid.io/v1alpha1, kind: Dataset, metadata: {name: ref}, spec: {mounts: [{name: a, mountPoint: "dataset://a/b"}]}}`)
	for _, c := range [][3]string{
		{"dataset: {name: d, namespace: " + other.namespace + "}", "Failed", "only Datasets of its own namespace"},
		{"dataset: {name: d, namespace: " + other.namespace + "}, policy: Cron, schedule: '0 3 * * *'", "Failed", "only Datasets of its own namespace"},
		{"dataset: {name: d}, target: [{path: relative}]", "Failed", "not an absolute path"},
		{"dataset: {name: ref}", "Failed", "only its owner can fill"},
		{"dataset: {name: typo}", "Pending", "waits for the Dataset and the GooseFSRuntime typo"},
		{"dataset: {name: d}, runAfter: {kind: DataLoad, name: typo}", "Pending", "waits until DataLoad typo"},
		{"dataset: {name: d, namespace: " + n.namespace + "}", "Pending", "scaled to 0"},
	} {
		l := n.dataLoad(c[0])
		var versions [2]string
		for round := range versions {
			_, err := n.loads.Reconcile(t.Context(), ctrl.Request{NamespacedName: client.ObjectKeyFromObject(l.object)})
			n.must(err)
			l.expect(c[1], c[2])
			versions[round] = l.object.GetResourceVersion()
		}
		if versions[0] != versions[1] {
			t.Errorf("%s: each round writes the status", c[0])
		}
	}
}
