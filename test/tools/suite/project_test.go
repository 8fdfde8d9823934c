package main

import (
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// These tests are of the project's own table, stages and scripts.

const stagesFile = "test/tools/stages.mk"

// projectTable makes the project the current folder.
func projectTable(t *testing.T) table {
	t.Chdir("../../..")
	t.Setenv("MAKEFLAGS", "")
	t.Setenv("STEPS", "")
	text, err := os.ReadFile("test/inputs.txt")
	must(t, err)
	inputs, err := parseTable(string(text))
	must(t, err)
	return inputs
}

func output(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.Command(name, args...).Output()
	if err != nil {
		t.Fatalf("%s %q: %v", name, args, err)
	}
	return string(out)
}

func makeVariables(t *testing.T, text string) []string {
	t.Helper()
	return strings.FieldsFunc(output(t, "make", "-f", stagesFile, "--silent", "--eval", "print: ; @echo "+text, "print"), func(c rune) bool { return strings.ContainsRune(" ,+\n", c) })
}

func TestEachFileBelongsToAStage(t *testing.T) {
	inputs := projectTable(t)
	stages := makeVariables(t, "check $(SHORT) $(REST)")
	for _, r := range inputs {
		for _, stage := range r.stages {
			if stage != allStages && !slices.Contains(stages, stage) {
				t.Errorf("test/inputs.txt names %s, which is no stage of make test-all", stage)
			}
		}
	}
	for _, stage := range stages {
		if !inputs.names(stage) && stage != "prepare" && stage != "clients" {
			t.Errorf("test/inputs.txt does not say what %s depends on", stage)
		}
	}
	if _, err := os.Stat(".git"); err != nil {
		t.Skip("this is no clone")
	}
	files := strings.Split(strings.TrimSuffix(output(t, "git", "ls-files", "-z"), "\x00"), "\x00")
	for _, file := range files {
		if !inputs.rowOf(file).known() {
			t.Errorf("%s belongs to no stage: add it to test/inputs.txt", file)
		}
	}
	for _, r := range inputs {
		for _, p := range r.patterns {
			if !slices.ContainsFunc(files, func(file string) bool { return p.MatchString(file) || p.MatchString(file+codeSuffix) }) {
				t.Errorf("no file matches %s of test/inputs.txt", p)
			}
		}
	}
}

// A source is a package of the project, by its folder.
type source struct{ files, tests, imports, testImports []string }

func listSources(t *testing.T, module string, all map[string]source) {
	const format = `{{.ImportPath}};{{join .GoFiles " "}};{{join .TestGoFiles " "}} {{join .XTestGoFiles " "}};` +
		`{{join .Imports " "}};{{join .TestImports " "}} {{join .XTestImports " "}}`
	folders := func(paths string) (own []string) {
		for _, p := range strings.Fields(paths) {
			if below, ok := strings.CutPrefix(p+"/", "goosefs/"); ok {
				own = append(own, path.Clean(below))
			}
		}
		return own
	}
	for line := range strings.Lines(output(t, "go", "list", "-C", module, "-f", format, "./...")) {
		f := strings.Split(line, ";")
		all[folders(f[0])[0]] = source{strings.Fields(f[1]), strings.Fields(f[2]), folders(f[3]), folders(f[4])}
	}
}

func TestAStageDependsOnWhatItsTestsImport(t *testing.T) {
	inputs := projectTable(t)
	sources := map[string]source{}
	listSources(t, ".", sources)
	listSources(t, "kubernetes", sources)
	tested := map[string][]string{"test-kubernetes": {"kubernetes/test"}}
	for _, stage := range strings.Fields("short-mounts short-rest race race-mounts sim upgrade test-clients test-hadoop systemd old-kernels") {
		for _, word := range strings.Fields(output(t, "make", "-f", stagesFile, "--dry-run", stage)) {
			if _, ok := sources[path.Clean(word)]; ok && word[0] == '.' {
				tested[stage] = append(tested[stage], path.Clean(word))
			}
		}
		if len(tested[stage]) == 0 {
			t.Errorf("found no package in the recipe of %s", stage)
		}
	}
	for stage, half := range map[string]string{"long-mounts": "mounts_of", "long": "others_of"} {
		for _, folder := range makeVariables(t, fmt.Sprintf("$(call %s,$(TESTED))", half)) {
			tested[stage] = append(tested[stage], path.Clean(folder))
		}
	}
	for folder := range sources {
		for _, stage := range []string{"short-modules", "long-modules"} {
			if strings.HasPrefix(folder, "kubernetes") {
				tested[stage] = append(tested[stage], folder)
			}
		}
	}
	for stage, folders := range tested {
		depends := func(folder string, files []string) {
			if i := slices.IndexFunc(files, func(file string) bool { return !inputs.rowOf(path.Join(folder, file)).affects(stage) }); i >= 0 {
				t.Errorf("%s compiles %s: say so in test/inputs.txt, or move the package to MOUNT_USERS", stage, path.Join(folder, files[i]))
			}
		}
		var pending []string
		for _, folder := range folders {
			depends(folder, sources[folder].tests)
			pending = append(append(pending, folder), sources[folder].testImports...)
		}
		for seen := map[string]bool{}; len(pending) > 0; pending = pending[1:] {
			if folder := pending[0]; !seen[folder] {
				seen[folder] = true
				depends(folder, sources[folder].files)
				pending = append(pending, sources[folder].imports...)
			}
		}
	}
}

func TestASubmissionStopsAtTheGate(t *testing.T) {
	script, err := filepath.Abs("../../../.ci/run")
	must(t, err)
	t.Chdir(t.TempDir())
	writeFiles(t, map[string]string{
		"make": "#!/bin/sh\necho $1 ${3:-}\n[ $1 != \"$FAILS\" ]\n",
		"git":  "#!/bin/sh\necho false\n",
	})
	t.Setenv("PATH", os.Getenv("PWD")+":"+os.Getenv("PATH"))
	for _, c := range []struct{ args, fails, calls string }{
		{"", "", "check\ntest\ntest-rest REUSE=1\n"},
		{"--all", "", "check\ntest\ntest-rest REUSE=\n"},
		{"", "check", "check\n"},
		{"", "test", "check\ntest\n"},
		{"", "test-rest", "check\ntest\ntest-rest REUSE=1\n"},
	} {
		t.Setenv("FAILS", c.fails)
		if out, err := exec.Command(script, strings.Fields(c.args)...).Output(); string(out) != c.calls || (err == nil) != (c.fails == "") {
			t.Errorf("%+v: %v:\n%s", c, err, out)
		}
	}
}

func TestAStageKeepsItsMountsToItself(t *testing.T) {
	if testing.Short() || exec.Command("unshare", "--mount", "true").Run() != nil {
		t.Skip("not with -short: needs the right to make mount namespaces")
	}
	t.Setenv("MAKEFLAGS", "")
	dir := t.TempDir()
	writeFiles(t, map[string]string{dir + "/" + stagesFile: "mount: ; mkdir point && mount -n -t tmpfs none point && touch point/file\n"})
	output(t, "../stage", "-C", dir)
	if names, err := os.ReadDir(dir + "/point"); err != nil || len(names) > 0 {
		exec.Command("umount", dir+"/point").Run()
		t.Errorf("outside of the stage its mount has %v, %v", names, err)
	}
}
