package mutant

import (
	"os"
	"path/filepath"
	"testing"
)

func TestPatched(t *testing.T) {
	root := t.TempDir()
	if err := os.WriteFile(filepath.Join(root, "f"), []byte("a\nb\nc\nb\nd\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	const head = "What it is for.\n\n--- a/f\n+++ b/f\n"
	files, err := patched(root, head+"@@ -1,2 +1,2 @@\n a\n-b\n+x\n@@ -4,2 +4,3 @@\n b\n+y\n d\n")
	if got := files[filepath.Join(root, "f")]; err != nil || got != "a\nx\nc\nb\ny\nd\n" {
		t.Errorf("%q, %v", got, err)
	}
	for what, patch := range map[string]string{
		"lines that are not there": head + "@@ -1 +1 @@\n-z\n+x\n", "lines that are there twice": head + "@@ -2 +2 @@\n-b\n+x\n",
		"a file that does not exist": "--- a/g\n+++ b/g\n@@ -1 +1 @@\n-a\n", "no file": "text\n",
	} {
		if _, err := patched(root, patch); err == nil {
			t.Errorf("%s: the patch applies", what)
		}
	}
}
