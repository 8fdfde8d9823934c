package plan

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"goosefs/internal/manifest"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"
)

var rewrite = flag.Bool("rewrite", false, "write what the manifests in testdata lead to")

// cluster reads a manifest with a Dataset, a GooseFSRuntime and perhaps Secrets.
func cluster(t *testing.T, text string) (Cluster, error) {
	t.Helper()
	docs, _, err := manifest.Parse("test", strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	d, r, _, err := manifest.Bind(docs, "")
	if err != nil {
		t.Fatal(err)
	}
	specs := map[string]any{}
	for _, part := range strings.Split(text, "\n---\n") {
		var object map[string]any
		if err := yaml.Unmarshal([]byte(part), &object); err != nil {
			t.Fatal(err)
		}
		specs[object["kind"].(string)] = object["spec"]
	}
	pods, err := PodsOf(specs["GooseFSRuntime"], specs["Dataset"])
	var native Native
	d.Mounts, native = SourcesOf(d, r)
	return Cluster{
		Dataset: d, Runtime: r, Pods: pods, Native: native, Options: Options{Image: "goosefs:test", NodeFolder: "/run/goosefs"},
		Owner: metav1.OwnerReference{APIVersion: manifest.APIVersion, Kind: "GooseFSRuntime", Name: r.Name, UID: "1"},
	}, err
}

// Each manifest in testdata leads to the objects beside it. After a change: go test ./plan -rewrite, and read the difference.
func TestObjects(t *testing.T) {
	files, err := filepath.Glob("testdata/*.yaml")
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			c, err := cluster(t, string(text))
			if err != nil {
				t.Fatal(err)
			}
			c.Isolated = filepath.Base(file) == "seed.yaml" // the others are as runtimes of an earlier operator
			objects, err := c.Processes()
			if err != nil {
				t.Fatal(err)
			}
			var got bytes.Buffer
			volume, claim := c.Volume()
			for _, object := range append(objects, volume, claim, c.Cleaner()) {
				text, err := yaml.Marshal(object)
				if err != nil {
					t.Fatal(err)
				}
				got.WriteString("---\n")
				got.Write(text)
			}
			golden := strings.TrimSuffix(file, ".yaml") + ".objects"
			if *rewrite {
				if err := os.WriteFile(golden, got.Bytes(), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			want, err := os.ReadFile(golden)
			if err != nil {
				t.Fatal(err)
			}
			if !bytes.Equal(got.Bytes(), want) {
				gotLines, wantLines := strings.Split(got.String(), "\n"), strings.Split(string(want), "\n")
				for i := range gotLines {
					if i >= len(wantLines) || gotLines[i] != wantLines[i] {
						t.Fatalf("%s:%d: got %q; see -rewrite", golden, i+1, gotLines[i])
					}
				}
				t.Fatalf("%s has more than there is", golden)
			}
		})
	}
}

const seed = `apiVersion: data.fluid.io/v1alpha1
kind: Dataset
metadata: {name: hbase}
spec: {mounts: [{mountPoint: "https://example.org/hbase/", name: hbase}]}
---
apiVersion: data.fluid.io/v1alpha1
kind: GooseFSRuntime
metadata: {name: hbase}
spec:
`

func TestSecretProperty(t *testing.T) {
	c, err := cluster(t, seed+`  properties: {fs.cosn.userinfo.secretKey: hidden}`)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Processes(); err == nil || !strings.Contains(err.Error(), "encryptOption") || strings.Contains(err.Error(), "hidden") {
		t.Errorf("got %v", err)
	}
}

// A change restarts the processes that it concerns.
func TestConfigurationRestartsPods(t *testing.T) {
	sums := func(properties string) (master, worker string) {
		c, err := cluster(t, seed+"  properties: {"+properties+"}")
		if err != nil {
			t.Fatal(err)
		}
		objects, err := c.Processes()
		if err != nil {
			t.Fatal(err)
		}
		found := map[string]string{}
		for _, o := range objects {
			if set, ok := o.(*appsv1.StatefulSet); ok {
				found[set.Name] = set.Spec.Template.Annotations["goosefs.io/config"]
			}
		}
		return found["hbase-master"], found["hbase-worker"]
	}
	master, worker := sums("")
	for _, c := range []struct {
		properties                     string
		restartsMaster, restartsWorker bool
	}{
		{"goosefs.user.block.size.bytes.default: 16MB", true, true},
		{"goosefs.worker.fill.concurrency: '8'", false, true},
		{"goosefs.fuse.attribute.timeout: 1s", false, false},
	} {
		m, w := sums(c.properties)
		if (m != master) != c.restartsMaster || (w != worker) != c.restartsWorker {
			t.Errorf("%s: masters restart: %t, workers: %t", c.properties, m != master, w != worker)
		}
	}
}

func TestSecretsOf(t *testing.T) {
	var spec any
	if err := json.Unmarshal([]byte(`{"sharedEncryptOptions": [{"name": "a", "valueFrom": {"secretKeyRef": {"name": "two", "key": "k"}}}],
		"mounts": [{"encryptOptions": [{"name": "b", "valueFrom": {"secretKeyRef": {"name": "one", "key": "k"}}}, {"name": "c", "valueFrom": {"secretKeyRef": {"name": "two", "key": "l"}}}]}, {}]}`), &spec); err != nil {
		t.Fatal(err)
	}
	if got := SecretsOf(spec); !slices.Equal(got, []string{"one", "two"}) {
		t.Errorf("got %v", got)
	}
}

func TestStatus(t *testing.T) {
	const gib = 1 << 30
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	all := Count{3, 3}
	full := &Facts{Capacity: 6 * gib, Total: 2 * gib, Cached: gib / 2, Files: 7, Counted: true}
	for _, c := range []struct {
		name                  string
		was                   string
		seen                  Seen
		master, phase, reason string
		total, percentage     any
	}{
		{"new", "", Seen{Masters: Count{3, 0}, Workers: Count{3, 0}}, "NotReady", "NotBound", "waits for the masters: 0 of 3 are ready", "[Calculating]", nil},
		{"no dataset yet", "", Seen{Masters: all, Workers: all, Facts: &Facts{}}, "Ready", "NotBound", "the masters do not have the dataset yet", "[Calculating]", nil},
		{"no worker", "", Seen{Masters: all, Workers: Count{3, 0}, Mounted: true, Facts: &Facts{}}, "Ready", "NotBound", "waits for a worker: 0 of 3 are ready", "[Calculating]", nil},
		{"not counted", "", Seen{Masters: Count{3, 2}, Workers: Count{3, 1}, Mounted: true, Facts: &Facts{}}, "PartialReady", "Bound", "programs can use the dataset", "[Calculating]", nil},
		{"complete", "NotBound", Seen{Masters: all, Workers: all, Mounted: true, Facts: full}, "Ready", "Bound", "programs can use the dataset", "2.00GiB", "25.0%"},
		{"masters gone for a moment", "Bound", Seen{Masters: Count{3, 1}, Workers: all}, "PartialReady", "Bound", "waits for the masters: 1 of 3 are ready", "[Calculating]", nil},
		{"refused", "Bound", Seen{Masters: Count{3, 0}, Problem: "spec.replicas: -1"}, "NotReady", "Failed", "spec.replicas: -1", "[Calculating]", nil},
		{"refused without workers", "Bound", Seen{Masters: all, Problem: "a typo"}, "Ready", "Bound", "a typo", "[Calculating]", nil},
		{"an edit replaces pods", "Bound", Seen{Masters: all, Workers: all, Facts: &Facts{}, NotMounted: "waits", Updating: true}, "Ready", "Updating", "waits", "[Calculating]", nil},
		{"an election meanwhile", "Updating", Seen{Masters: Count{3, 2}, Workers: all}, "PartialReady", "Updating", "waits for the masters: 2 of 3 are ready", "[Calculating]", nil},
		{"the edit is done", "Updating", Seen{Masters: all, Workers: all, Mounted: true, Facts: &Facts{}}, "Ready", "Bound", "programs can use the dataset", "[Calculating]", nil},
		{"scaled to 0", "Bound", Seen{Masters: all, Mounted: true, Facts: &Facts{}}, "Ready", "Bound", "the runtime is scaled to 0 workers, so nothing is cached: raise spec.replicas", "[Calculating]", nil},
		{"a pod does not start", "Bound", Seen{Masters: Count{1, 0}, Workers: all, PendingPod: "no folder"}, "NotReady", "Bound", "waits for the masters: 0 of 1 are ready; no folder", "[Calculating]", nil},
		{"empty dataset", "", Seen{Masters: all, Workers: all, Mounted: true, Facts: &Facts{Counted: true}}, "Ready", "Bound", "programs can use the dataset", "0.00B", "0.0%"},
	} {
		runtime := RuntimeStatus("hbase", nil, c.seen, now)
		dataset := DatasetStatus(manifest.Dataset{Name: "hbase", Namespace: "default"}, map[string]any{"phase": c.was}, c.seen, now)
		condition := dataset["conditions"].([]any)[0].(map[string]any)
		got := []any{runtime["masterPhase"], dataset["phase"], condition["message"], dataset["ufsTotal"], dataset["cacheStates"].(map[string]any)["cachedPercentage"]}
		if want := []any{c.master, c.phase, c.reason, c.total, c.percentage}; !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %v, want %v", c.name, got, want)
		}
	}
}

// A condition keeps its time until it changes.
func TestConditionTime(t *testing.T) {
	since := func(status map[string]any) any {
		return status["conditions"].([]any)[0].(map[string]any)["lastTransitionTime"]
	}
	start := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	first := RuntimeStatus("hbase", nil, Seen{Problem: "one"}, start)
	second := RuntimeStatus("hbase", first, Seen{Problem: "two"}, start.Add(time.Hour))
	third := RuntimeStatus("hbase", second, Seen{Mounted: true, Facts: &Facts{}, Masters: Count{1, 1}, Workers: Count{1, 1}}, start.Add(2*time.Hour))
	if since(first) != since(second) || since(third) != "2026-01-02T05:04:05Z" {
		t.Errorf("%v, %v, %v", since(first), since(second), since(third))
	}
}

func TestPodsOfRefuses(t *testing.T) {
	_, err := PodsOf(map[string]any{"master": map[string]any{"resources": "much"}}, nil)
	var wrong *json.UnmarshalTypeError
	if !errors.As(err, &wrong) || wrong.Field != "master.resources" {
		t.Errorf("got %v", err)
	}
}

// The processes of a role may be told apart from those of others, and belong to the runtime.
func TestLabels(t *testing.T) {
	c, err := cluster(t, seed+"  replicas: 1")
	if err != nil {
		t.Fatal(err)
	}
	objects, err := c.Processes()
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range objects {
		if o.GetLabels()["release"] != "hbase" || len(o.GetOwnerReferences()) != 1 {
			t.Errorf("%s: %v %v", o.GetName(), o.GetLabels(), o.GetOwnerReferences())
		}
		if s, ok := o.(*corev1.Service); ok && s.Spec.Selector["statefulset.kubernetes.io/pod-name"] != s.Name {
			t.Errorf("service %s leads to %v", s.Name, s.Spec.Selector)
		}
	}
}

// The cleaner removes the cluster's own folders, and never what is in a mount.
func TestCleaner(t *testing.T) {
	c, err := cluster(t, seed+"  tieredstore: {levels: [{mediumtype: HDD, path: /cache, quota: 1G}]}")
	if err != nil {
		t.Fatal(err)
	}
	want := `{"clean":{"folders":[{"root":"/folder-0","path":"/folder-0/default/hbase","remove":["hbase-worker-[0-9]*","goosefsworker"]},` +
		`{"root":"/folder-1","path":"/folder-1/default/hbase","remove":["sockets","groups"],"empty":["goosefs-fuse"]}],"mount":"default/hbase","mounts":"/folder-1"},"stay":true}`
	if got := c.Cleaner().Spec.Template.Spec.Containers[0].Command[2]; got != want {
		t.Errorf("got %s", got)
	}
	want = `{"clean":{"folders":[{"root":"/folder-0","path":"/folder-0/default/hbase","remove":["hbase-worker-1"]}]}}`
	if got := c.WorkerCleaner("n", 1).Spec.Containers[0].Command[2]; got != want {
		t.Errorf("for one worker: %s", got)
	}
}
