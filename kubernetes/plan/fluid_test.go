package plan

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"goosefs/internal/manifest"
)

// Manifests with the fields that Fluid 1.0.8 and Tencent's manual use lead to clusters. What has no effect is named.
func TestFluidManifests(t *testing.T) {
	component := func(role string, fields ...string) (names []string) {
		for _, f := range fields {
			names = append(names, "spec."+role+"."+f)
		}
		return names
	}
	ignored := map[string][]string{
		"keys.yaml":  append(component("fuse", "image", "imagePullPolicy", "imageTag"), "spec.goosefsVersion", "spec.master.journal"),
		"nodes.yaml": nil,
		"root.yaml":  nil,
		"tuned.yaml": nil,
		"every-field.yaml": slices.Concat([]string{
			"spec.cleanCachePolicy", "spec.data.pin", "spec.goosefsVersion", "spec.initUsers",
			"spec.jobMaster", "spec.jobWorker", "spec.runAs",
		}, component("fuse", "image", "imagePullPolicy", "imageTag"),
			component("apiGateway", "annotations", "jvmOptions[0][goosefs.user.unheard.of]", "nodeSelector", "ports", "replicas"),
			component("master", "enabled", "jvmOptions[0][goosefs.user.unheard.of]", "ports"),
			component("worker", "enabled", "jvmOptions[0][goosefs.user.unheard.of]", "ports", "replicas")),
	}
	files, err := filepath.Glob("testdata/fluid/*.yaml")
	if err != nil || len(files) != len(ignored) {
		t.Fatal(files, err)
	}
	for _, name := range slices.Sorted(maps.Keys(ignored)) {
		t.Run(name, func(t *testing.T) {
			text, err := os.ReadFile(filepath.Join("testdata/fluid", name))
			if err != nil {
				t.Fatal(err)
			}
			c, err := cluster(t, string(text))
			if err != nil {
				t.Fatal(err)
			}
			objects, err := c.Processes()
			if err != nil || len(objects) < 6 {
				t.Errorf("%d objects, %v", len(objects), err)
			}
			var got []string
			for _, part := range strings.Split(string(text), "\n---\n") { // as the operator reads them
				docs, warnings, err := manifest.Parse(name, strings.NewReader(part))
				if err != nil {
					t.Fatal(err)
				}
				got = append(got, Ignored(docs[0], warnings)...)
			}
			slices.Sort(got)
			slices.Sort(ignored[name])
			if !slices.Equal(got, ignored[name]) {
				t.Errorf("without effect are\n%q, want\n%q", got, ignored[name])
			}
		})
	}
}

// An event has room for a thousand characters.
func TestIgnoredText(t *testing.T) {
	if got := IgnoredText([]string{"spec.a", "spec.b"}); got != "these fields have no effect: spec.a, spec.b" {
		t.Error(got)
	}
	many := IgnoredText(slices.Repeat([]string{strings.Repeat("x", 98)}, 30))
	if len(many) > 1024 || !strings.HasSuffix(many, ", and 21 more") {
		t.Errorf("%d: %s", len(many), many)
	}
}
