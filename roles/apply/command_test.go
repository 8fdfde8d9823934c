package apply

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/manifest"

	"github.com/urfave/cli/v2"
)

// The same manifest twice changes nothing, another one removes what the first had, and what was mounted by hand stays.
func TestApplyAgain(t *testing.T) {
	f := &fakeCluster{mounts: []client.MountPoint{{Path: "/hand", UFS: "z"}}}
	record := filepath.Join(t.TempDir(), "dataset.json")
	for _, step := range []struct {
		want  []manifest.Mount
		calls string
	}{
		{[]manifest.Mount{{Name: "a", MountPoint: "x"}, {Name: "b", MountPoint: "y"}}, "mkdir /, mount /a x, mkdir /, mount /b y"},
		{[]manifest.Mount{{Name: "a", MountPoint: "x"}, {Name: "b", MountPoint: "y"}}, ""},
		{[]manifest.Mount{{Name: "a", MountPoint: "x"}}, "unmount /b"},
	} {
		f.calls = nil
		if err := run(t.Context(), f, step.want, record, func(string, ...any) {}); err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(f.calls, ", "); got != step.calls {
			t.Errorf("got  %s\nwant %s", got, step.calls)
		}
	}
}

func TestRecordsThatCannotBeUsed(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "odd"), []byte("no"), 0o600); err != nil {
		t.Fatal(err)
	}
	quiet := func(string, ...any) {}
	if err := run(t.Context(), &fakeCluster{}, nil, filepath.Join(dir, "odd"), quiet); err == nil || !strings.Contains(err.Error(), "is not a record of mounts") {
		t.Errorf("got %v", err)
	}
	f := &fakeCluster{}
	if err := run(t.Context(), f, []manifest.Mount{{Name: "a", MountPoint: "x"}}, filepath.Join(dir, "none", "r"), quiet); !errors.Is(err, syscall.ENOENT) || len(f.calls) != 0 {
		t.Errorf("got %v after %v", err, f.calls)
	}
}

func TestCommandLine(t *testing.T) {
	unreachable := func(*cli.Context) (*client.FS, error) { return nil, syscall.ECONNREFUSED }
	good := filepath.Join(t.TempDir(), "dataset.yaml")
	text := "apiVersion: data.fluid.io/v1alpha1\nkind: Dataset\nmetadata: {name: a}\nspec: {mounts: [{mountPoint: 'http://x/', name: a}]}\n"
	if err := os.WriteFile(good, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args []string
		code int
		says string
	}{
		{nil, 2, "name a manifest by -f"},
		{[]string{"-f", good, "more"}, 2, "name a manifest by -f"},
		{[]string{"-f", "/none.yaml"}, 2, "no such file"},
		{[]string{"-f", good}, 1, "error: connection refused"},
	} {
		app := &cli.App{Commands: []*cli.Command{Command(unreachable)}, ExitErrHandler: func(*cli.Context, error) {}}
		err := app.Run(append([]string{"goosefs", "apply"}, c.args...))
		var coder cli.ExitCoder
		if !errors.As(err, &coder) || coder.ExitCode() != c.code || !strings.Contains(fmt.Sprint(err), c.says) {
			t.Errorf("%v: %v", c.args, err)
		}
	}
}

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
