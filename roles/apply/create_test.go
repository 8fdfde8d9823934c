package apply

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/manifest"
)

type loader struct{ asked []string }

func (l *loader) StartLoad(_ context.Context, path string, o client.LoadOptions) (client.Job, error) {
	if path == "/none" {
		return client.Job{}, syscall.ENOENT
	}
	l.asked = append(l.asked, fmt.Sprintf("%s sync=%v replicas=%d atomic=%v expires=%v", path, o.Sync, o.Replicas, o.Atomic, o.Expires))
	return client.Job{ID: int64(len(l.asked))}, nil
}

const dataLoad = `apiVersion: data.fluid.io/v1alpha1
kind: DataLoad
metadata: {name: warm}
spec:
  dataset: {name: hbase}
  loadMetadata: true
  target: [{path: /hbase, replicas: 2}, {path: /spark}]
  options: {atomicCache: "true", expireTime: "60000"}
  tolerations: []
---
apiVersion: data.fluid.io/v1alpha1
kind: DataLoad
metadata: {name: all}
spec: {dataset: {name: hbase, namespace: default}}
`

func TestDataLoad(t *testing.T) {
	docs, _, err := manifest.Parse("f.yaml", strings.NewReader(dataLoad))
	if err != nil {
		t.Fatal(err)
	}
	loads, err := LoadsOf(docs, &manifest.Dataset{Name: "hbase", Namespace: "default"})
	if err != nil || len(loads) != 2 {
		t.Fatalf("%d loads, %v", len(loads), err)
	}
	var said []string
	l := &loader{}
	if err := StartLoads(t.Context(), l, loads, func(format string, args ...any) { said = append(said, fmt.Sprintf(format, args...)) }); err != nil {
		t.Fatal(err)
	}
	want := "/hbase sync=true replicas=2 atomic=true expires=1m0s\n/spark sync=true replicas=1 atomic=true expires=1m0s\n/ sync=false replicas=1 atomic=false expires=0s"
	if got := strings.Join(l.asked, "\n"); got != want || len(said) != 3 {
		t.Errorf("asked for\n%s\nwant\n%s\nand said %q", got, want, said)
	}
	if _, err := LoadsOf(docs, &manifest.Dataset{Name: "other", Namespace: "default"}); !errors.Is(err, syscall.EINVAL) {
		t.Errorf("of another dataset: %v", err)
	}
	loads[0].Targets[0].Path = "/none"
	if err := StartLoads(t.Context(), l, loads, func(string, ...any) {}); !errors.Is(err, syscall.ENOENT) {
		t.Errorf("of nothing: %v", err)
	}
	for bad, why := range map[string]string{
		"spec: {}": "spec.dataset.name",
		"spec: {dataset: {name: a}, target: [{path: a}]}":              "not an absolute path",
		"spec: {dataset: {name: a}, target: [{path: /, replicas: 0}]}": "write 1 or more",
		"spec: {dataset: {name: a}, policy: Cron}":                     "only Once",
		`spec: {dataset: {name: a}, options: {expireTime: "x"}}`:       "a number of ms",
	} {
		text := "apiVersion: data.fluid.io/v1alpha1\nkind: DataLoad\nmetadata: {name: a}\n" + bad
		if _, _, err := manifest.Parse("f.yaml", strings.NewReader(text)); err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("%s: %v, want %q", bad, err, why)
		}
	}
}
