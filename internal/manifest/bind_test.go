package manifest

import (
	"strings"
	"testing"
)

// One release has Bind(docs), the next Bind(docs, secrets).
func TestBindTakesOneFolderOrNone(t *testing.T) {
	docs, _, err := ReadPaths([]string{"testdata/seed/runtime.yaml", "testdata/seed/dataset.yaml"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if ds, rt, _, err := Bind(docs); err != nil || ds.Name != "hbase" || rt.Name != "hbase" {
		t.Errorf("without a folder: %q, %q, %v", ds.Name, rt.Name, err)
	}
	if ds, _, _, err := Bind(docs, t.TempDir()); err != nil || ds.Name != "hbase" {
		t.Errorf("with a folder: %q, %v", ds.Name, err)
	}
	if _, _, _, err := Bind(docs, "a", "b"); err == nil || !strings.Contains(err.Error(), "give one") {
		t.Errorf("with two folders: %v", err)
	}
}
