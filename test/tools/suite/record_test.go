package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// Each stage also runs the script results/STAGE.sh, which is no input. So it can end differently with the same key.
const recordedMakefile = `one two cluster install:
	@: $(CURDIR)/bin $(SEEDS); touch results/$@.sh; . results/$@.sh
`

const inputTable = `# a comment
$both = one two
a/both : $both
a/* : one cluster
b/* page.md#code : two
page.md other.md : always
Makefile lacks table .gitignore : all
`

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func shell(t *testing.T, script string) {
	t.Helper()
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
}

// checkout makes a new clone the current folder.
func checkout(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("MAKEFLAGS", "")
	writeFiles(t, map[string]string{
		"Makefile": recordedMakefile, "table": inputTable, ".gitignore": "results\n", "lacks": "#!/bin/sh\ncat results/$1.lacks 2>/dev/null || :\n",
		"a/f": "a", "a/both": "both", "b/f": "b", "page.md": "# Title\n\nProse.\n\n    command\n",
	})
	shell(t, "git init -q; git add .; mkdir results")
}

// newMachine begins without a record, in a new clone.
func newMachine(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	checkout(t)
}

func recorded(t *testing.T, ctx context.Context, reuse bool, steps ...string) outcome {
	t.Helper()
	passes, err := openRecord("table", "make", time.Now())
	must(t, err)
	return runWith(t, ctx, passes, reuse, steps)
}

// expectRun submits, and wants exactly these stages to run.
func expectRun(t *testing.T, when, stages string) outcome {
	t.Helper()
	o := recorded(t, t.Context(), true, "one,two")
	var ran []string
	for line := range strings.Lines(o.during) {
		if stage, ok := strings.CutPrefix(strings.TrimSpace(line), "== stage "); ok {
			ran = append(ran, stage)
		}
	}
	if strings.Join(ran, " ") != stages || !o.passed {
		t.Errorf("%s: %v ran, want [%s]:\n%s%s", when, ran, stages, o.during, o.end)
	}
	return o
}

// emit makes a stage print the events of a test.
func emit(t *testing.T, stage, test, action string) {
	line, err := json.Marshal(event{Action: action, Package: "m/p", Test: test})
	must(t, err)
	writeFiles(t, map[string]string{"results/" + stage + ".sh": fmt.Sprintf("echo '%s'", line)})
}

func TestAStageRunsIfItsInputsHaveChanged(t *testing.T) {
	newMachine(t)
	expectRun(t, "without a record", "one two")
	want(t, expectRun(t, "unchanged", "").end, "one              reused", "two              reused")
	for _, c := range []struct{ change, stages string }{
		{"echo more >>a/f", "one"},
		{"git -c user.name=n -c user.email=e commit -qam message; touch a/f b/f", ""},
		{"echo more >>a/both", "one two"},
		{"echo untracked >b/new", "two"},
		{"mv b/new b/renamed", "two"},
		{"chmod -x b/f", "two"},
		{"ln -s f a/link", "one"},
		{"ln -sf both a/link", "one"},
		{"rm a/f", "one"},
		{"echo ignored >results/file", ""},
		{"sed -i s/Prose/Text/ page.md; echo More. >>page.md", ""},
		{"sed -i s/command/other/ page.md", "two"},
		{"sed -i s/Title/Heading/ page.md", "two"},
		{"echo '# Heading' >other.md", ""},
		{"echo >>Makefile", "one two"},
		{"echo unknown >c", "one two"},
		{"echo more >>c", "one two"},
	} {
		shell(t, c.change)
		expectRun(t, c.change, c.stages)
	}
	for _, variable := range []string{"SEEDS", "GOOSEFS_TEST_BINARY", "GOFLAGS"} {
		t.Setenv(variable, "-short")
		expectRun(t, variable, "one two")
	}
	t.Setenv("GOFLAGS", " -gcflags=all=-dwarf=false -short")
	t.Setenv("GOOSEFS_TEST_ALL", "1")
	want(t, expectRun(t, "with the settings of .ci/run", "").during, `does not know, such as ["c"]`)
}

func TestClonesShareTheRecord(t *testing.T) {
	newMachine(t)
	recorded(t, t.Context(), false, "one+two", "install")
	checkout(t)
	expectRun(t, "in another clone", "")
	want(t, recorded(t, t.Context(), true, "install").during, "== stage install")
	want(t, recorded(t, t.Context(), false, "one").during, "== stage one")
	shell(t, "git init -q a/nested")
	want(t, expectRun(t, "with a repository among its inputs", "one").during, "a/nested/ is another git repository")
	must(t, os.RemoveAll(".git"))
	t.Setenv("GIT_DIR", "none")
	want(t, expectRun(t, "without git", "one two").during, "one is not recorded: git cannot list")
}

func TestOnlyAPassIsRecorded(t *testing.T) {
	for name, spoil := range map[string]func(*testing.T){
		"a command fails":    func(t *testing.T) { shell(t, "echo false >results/one.sh") },
		"a test fails":       func(t *testing.T) { emit(t, "one", "TestA", "fail") },
		"a test never ends":  func(t *testing.T) { emit(t, "one", "TestA", "run") },
		"a test skips":       func(t *testing.T) { emit(t, "one", "TestA", "skip") },
		"the stage skips":    func(t *testing.T) { shell(t, "echo it needs root >results/one.lacks") },
		"make is killed":     func(t *testing.T) { shell(t, "echo 'kill -9 $PPID' >results/one.sh") },
		"an input comes":     func(t *testing.T) { shell(t, "echo 'touch -d 2020-01-01 a/new' >results/one.sh") },
		"an edit is revoked": func(t *testing.T) { shell(t, "echo 'touch -d tomorrow a/f' >results/one.sh") },
	} {
		t.Run(name, func(t *testing.T) {
			newMachine(t)
			spoil(t)
			recorded(t, t.Context(), true, "one,two")
			shell(t, "rm -f results/one.* a/new; touch -d 2020-01-01 a/f")
			expectRun(t, "afterwards", "one")
			expectRun(t, "after a pass", "")
		})
	}
}

func TestAnInterruptedStageIsNotRecorded(t *testing.T) {
	newMachine(t)
	// This make takes the signal for a success.
	writeFiles(t, map[string]string{"results/make": `#!/bin/sh
[ "$3 ${5:-}" = "two " ] || exec make "$@"
trap 'exit 0' TERM
echo >results/began
while :; do sleep 0.01; done`})
	shell(t, "mkfifo results/began")
	ctx, interrupt := context.WithCancel(t.Context())
	go func() {
		os.ReadFile("results/began")
		interrupt()
	}()
	passes, err := openRecord("table", "make", time.Now())
	must(t, err)
	r := runner{make: "results/make", lacks: "./lacks", results: "results", record: passes, out: new(strings.Builder)}
	if stages := r.run(ctx, nil, []string{"one,two,cluster"}); stages[0].failed() || !stages[1].failed() || !stages[2].failed() {
		t.Errorf("%+v, %+v, %+v", stages[0], stages[1], stages[2])
	}
	want(t, recorded(t, t.Context(), true, "cluster").during, "== stage cluster")
	expectRun(t, "afterwards", "two")
}

func TestAFailureRemovesAnEarlierPass(t *testing.T) {
	newMachine(t)
	expectRun(t, "at first", "one two")
	emit(t, "one", "TestA", "fail")
	recorded(t, t.Context(), false, "one,two")
	emit(t, "one", "TestA", "pass")
	expectRun(t, "afterwards", "one")
}

func TestADamagedRecordIsNoPass(t *testing.T) {
	newMachine(t)
	expectRun(t, "at first", "one two")
	shell(t, `truncate -s 9 "$XDG_CACHE_HOME"/goosefs-build/passed/one/*`)
	expectRun(t, "afterwards", "one")
	shell(t, `cd "$XDG_CACHE_HOME"/goosefs-build/passed; rm -r one; touch one`)
	want(t, expectRun(t, "with a file in the way", "one").during, "the record is not up to date")
}

// One skips a test that two runs.
func TestAReusedStageKeepsItsTests(t *testing.T) {
	newMachine(t)
	emit(t, "one", "TestA", "skip")
	emit(t, "two", "TestA", "pass")
	want(t, expectRun(t, "at first", "one two").end, "\n1 passed, 0 failed, 0 skipped\n")
	shell(t, "echo more >>a/f")
	want(t, expectRun(t, "with two reused", "one").end, "0 not expected", "1 passes are reused", "\n0 passed, 0 failed, 0 skipped\n")
	shell(t, "echo more >>b/f; rm results/one.* results/two.sh")
	want(t, expectRun(t, "with one reused", "two").end, "NOT EXPECTED:\n    m/p TestA")
	if list, err := os.ReadFile("results/one.skipped"); string(list) != "m/p ^TestA$\n" {
		t.Errorf("later stages get the list %q, %v", list, err)
	}
}

func TestTheRecordKeepsTheNewestPasses(t *testing.T) {
	newMachine(t)
	for i := range keptPasses + 2 {
		shell(t, fmt.Sprintf("echo %d >a/f", i))
		recorded(t, t.Context(), true, "one")
	}
	if kept, _ := filepath.Glob(os.Getenv("XDG_CACHE_HOME") + "/goosefs-build/passed/one/*"); len(kept) != keptPasses {
		t.Errorf("it keeps %d", len(kept))
	}
	expectRun(t, "the newest", "two")
}

func TestMalformedTables(t *testing.T) {
	for _, line := range []string{"a/*", "a/* :", ": one", "a/* : $none", "name = one", "$a $b = one"} {
		if _, err := parseTable(line); err == nil {
			t.Errorf("%q is accepted", line)
		}
	}
}
