// Package mutant builds tests with a mistake in the code that they test, to show that they would notice it.
package mutant

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"goosefs/internal/host"
)

// Mutant is a patch below testdata/mutants that puts a mistake into the program.
type Mutant string

// All are the mutants of the package under test, which is a folder of test.
func All(t *testing.T) (all []Mutant) {
	t.Helper()
	files, err := host.FindIn("testdata/mutants", "*.patch")
	if err != nil || len(files) == 0 {
		t.Fatalf("no mutants: %v", err)
	}
	for _, f := range files {
		all = append(all, Mutant(f))
	}
	return all
}

// Name is that of its file.
func (m Mutant) Name() string { return strings.TrimSuffix(filepath.Base(string(m)), ".patch") }

// Overlay applies the patch to copies of the files, and returns the file that tells the compiler to use these.
func (m Mutant) Overlay(t *testing.T) string {
	t.Helper()
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	patch, err := os.ReadFile(string(m))
	if err != nil {
		t.Fatal(err)
	}
	files, err := patched(root, string(patch))
	if err != nil {
		t.Fatalf("%s does not apply: write it anew for the code as it is: %v", m, err)
	}
	dir, replace := t.TempDir(), make(map[string]string)
	for path, text := range files {
		replace[path] = filepath.Join(dir, filepath.Base(path))
		if err := os.WriteFile(replace[path], []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "overlay.json")
	if err := os.WriteFile(file, overlay, 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// Build builds the tests of the package with the mistake, and returns their binary.
func (m Mutant) Build(t *testing.T) string {
	t.Helper()
	compiler, err := exec.LookPath("go")
	if err != nil {
		t.Skip("there is no go to build mutants with")
	}
	binary := filepath.Join(t.TempDir(), m.Name())
	if out, err := exec.Command(compiler, "test", "-c", "-overlay", m.Overlay(t), "-o", binary, ".").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return binary
}

// patched applies a unified diff to files below root. It returns the changed files by path. Line numbers do not count: the
// old lines of each hunk must be in the file exactly once.
func patched(root, patch string) (map[string]string, error) {
	files := make(map[string]string)
	var path string
	var before, after strings.Builder
	hunk := func() error {
		if before.Len() == 0 {
			return nil
		}
		if n := strings.Count(files[path], before.String()); n != 1 {
			return fmt.Errorf("%s has these lines %d times, not once:\n%s", path, n, before.String())
		}
		files[path] = strings.Replace(files[path], before.String(), after.String(), 1)
		before.Reset()
		after.Reset()
		return nil
	}
	for line := range strings.Lines(patch) {
		name, file := strings.CutPrefix(line, "+++ b/")
		switch {
		case file:
			path = filepath.Join(root, strings.TrimSpace(name))
			text, err := os.ReadFile(path)
			if err != nil {
				return nil, err
			}
			files[path] = string(text)
		case strings.HasPrefix(line, "@@"), strings.HasPrefix(line, "--- a/"):
			if err := hunk(); err != nil {
				return nil, err
			}
		case path == "": // what the patch is for
		case line[0] == '-':
			before.WriteString(line[1:])
		case line[0] == '+':
			after.WriteString(line[1:])
		default:
			before.WriteString(line[1:])
			after.WriteString(line[1:])
		}
	}
	if len(files) == 0 {
		return nil, errors.New("the patch names no file")
	}
	return files, hunk()
}
