package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const makefile = `.PHONY: bad
unit: ; go test $(TESTFLAGS) -short ./good ./none
long: ; go test $(TESTFLAGS) -run TestLong ./good
idle: ; go test $(TESTFLAGS) -short -run TestLong ./good
bad: ; go test $(TESTFLAGS) ./bad ./dies ./broken
rest: ; $(SKIPPED) results/unit.skipped '^$$' go test $(TESTFLAGS) -count=1
lint: ; echo "a finding"; false
left: ; touch left; until test -e right; do sleep 0.01; done
right: ; touch right; until test -e left; do sleep 0.01; done
after: ; test -e left
`

const head = "package p\nimport \"testing\"\n"

// project makes a module with tests of every outcome the current folder.
func project(t *testing.T) {
	script, err := filepath.Abs("../skipped")
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("SKIPPED", script)
	t.Chdir(t.TempDir())
	t.Setenv("MAKEFLAGS", "")
	writeFiles(t, map[string]string{
		"Makefile":  makefile,
		"lacks":     "#!/bin/sh\n[ $1 != cluster ] || echo it needs root\n",
		"go.mod":    "module m\ngo 1.27\n",
		"none/p.go": "package p\n",
		"good/p_test.go": head + `
func TestPasses(t *testing.T) { t.Log("chatter") }
func TestLong(t *testing.T) { if testing.Short() { t.Skip("make long runs it") } }
func TestSpeed(t *testing.T) { defer t.Log("cleaning up"); t.Skip("make bench runs it") }
func TestServer(t *testing.T) { t.Run("nginx", func(t *testing.T) { t.Log("looking"); t.Skip("there is\nno nginx") }) }`,
		"bad/p_test.go":    head + `func TestFails(t *testing.T) { t.Log("first"); t.Error("second") }`,
		"dies/p_test.go":   head + `func TestDies(t *testing.T) { t.Log("last words"); go panic("boom"); select {} }`,
		"broken/p_test.go": head + `func TestBroken(t *testing.T) { missing() }`,
	})
}

func writeFiles(t *testing.T, files map[string]string) {
	t.Helper()
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
}

type outcome struct {
	during, end string
	passed      bool
	stages      []*stage
}

func run(t *testing.T, ctx context.Context, steps ...string) outcome {
	return runWith(t, ctx, nil, false, steps)
}

func runWith(t *testing.T, ctx context.Context, passes *record, reuse bool, steps []string) (o outcome) {
	expected, err := parseExpected("# a comment\nm/good * | make bench* | benchmarks\n* | make long* | long runs\n")
	if err != nil {
		t.Fatal(err)
	}
	var during, end strings.Builder
	r := runner{make: "make", lacks: "./lacks", results: "results", expected: expected, record: passes, reuse: reuse, packages: 9, out: &during}
	o.stages = r.run(ctx, nil, steps)
	o.passed = report(&end, o.stages, expected, reportOptions{})
	o.during, o.end = during.String(), end.String()
	return o
}

func want(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("no %q in:\n%s", part, text)
		}
	}
}

func TestSkips(t *testing.T) {
	project(t)
	o := run(t, t.Context(), "unit", "cluster")
	want(t, o.end, "== skipped: 2 expected, 2 not expected\n",
		"benchmarks:\n    m/good TestSpeed: make bench runs it\n", "long runs:\n    m/good TestLong: make long runs it\n",
		"NOT EXPECTED:\n    m/good TestServer/nginx: there is no nginx\n    stage cluster: it needs root\n")
	want(t, o.during, "1/9 ok  \tm/good")
	if !o.passed || strings.Contains(o.during+o.end, "chatter") || strings.Contains(o.during+o.end, "m/none") {
		t.Errorf("%+v", o)
	}
	var strict, left strings.Builder
	if report(&strict, o.stages, nil, reportOptions{strict: true}) || !report(&left, o.stages, nil, reportOptions{strict: true, left: "left to make all"}) {
		t.Error("only a complete run fails at a skip that is not expected")
	}
	want(t, strict.String(), "FAIL: a skip is not expected", "2 passed, 1 failed, 3 skipped\n")
	want(t, left.String(), "left to make all\n\n4 tests and 1 subtests\n2 passed, 0 failed, 3 skipped\n")
	if o := run(t, t.Context(), "unit", "long"); !strings.Contains(o.end, "1 not expected") || strings.Contains(o.end, "TestLong") {
		t.Errorf("a test that another stage has run:\n%s", o.end)
	}
	if err := os.WriteFile("Makefile", []byte(strings.NewReplacer("long:", "other:", "idle:", "long:").Replace(makefile)), 0o644); err != nil {
		t.Fatal(err)
	}
	want(t, run(t, t.Context(), "unit", "long").end, "NOT EXPECTED:\n    m/good TestLong: make long runs it\n") // it does not
}

func TestFailuresAreShownAtTheEnd(t *testing.T) {
	project(t)
	o := run(t, t.Context(), "lint", "bad", "long")
	want(t, o.end, "a finding", "--- FAIL: TestFails", "first", "second", "did not end: m/dies TestDies", "last words", "panic: boom", "undefined: missing")
	want(t, o.during, "--- FAIL: TestFails", "FAIL\tm/bad", "ok  \tm/good")
	if o.passed || !strings.HasSuffix(o.end, "\nFAIL: stage lint\nFAIL: stage bad\n3 tests and 0 subtests\n1 passed, 2 failed, 0 skipped\n") {
		t.Error(o.end)
	}
	var later strings.Builder
	saved := results("results")
	if report(&later, []*stage{saved.load("long"), saved.load("bad"), saved.load("never")}, nil, reportOptions{}) {
		t.Error("a later run passes over the failures of an earlier one")
	}
	want(t, later.String(), "--- FAIL: TestFails", "panic: boom", "stage never has not run", "\nFAIL: stage bad\nFAIL: stage never\n")
	if strings.Contains(later.String(), "FAIL: stage long") {
		t.Error(later.String())
	}
}

func TestAStageThatWasCutShortFails(t *testing.T) {
	saved := results(t.TempDir())
	if err := os.WriteFile(saved.path("unit.log"), []byte(`{"Action":"pass","Package":"m/p"}`), 0o644); err != nil {
		t.Fatal(err)
	}
	if !saved.load("unit").failed() {
		t.Error("it passes")
	}
}

// The second stage runs what the first skipped, and nothing else: no test of the same name in another package, and no sibling of a subtest.
func TestSkippedTestsRunLater(t *testing.T) {
	project(t)
	const long = `func long(t *testing.T) { if testing.Short() { t.Skip("long") } }
`
	writeFiles(t, map[string]string{
		"Makefile":   strings.Replace(makefile, "./good ./none", "./one ./two; cd sub && go test $(TESTFLAGS) -short .", 1),
		"sub/go.mod": "module m/sub\ngo 1.27\n",
		"one/p_test.go": head + long + `func TestA(t *testing.T) { long(t) }
func TestAB(t *testing.T) {}
func TestB(t *testing.T) { t.Run("quick", func(*testing.T) {}); t.Run("a (slow) one|/two", long) }`,
		"two/p_test.go": head + long + "func TestA(t *testing.T) {}\nfunc TestC(t *testing.T) { long(t) }",
		"sub/p_test.go": head + long + "func TestD(t *testing.T) { long(t) }",
	})
	o := run(t, t.Context(), "unit", "rest")
	want(t, o.end, "8 passed, 0 failed, 0 skipped\n")
	saved := results("results")
	if err := saved.writeTests(o.stages[1:]); err != nil {
		t.Fatal(err)
	}
	const ran = "m/one TestA pass\nm/one TestB pass\nm/one TestB/a_(slow)_one|/two pass\nm/sub TestD pass\nm/two TestC pass\n"
	if got, err := os.ReadFile(saved.path("tests.txt")); string(got) != ran {
		t.Errorf("the second stage ran\n%s%v", got, err)
	}
	if err := os.Remove(saved.path("unit.skipped")); err != nil {
		t.Fatal(err)
	}
	if o := run(t, t.Context(), "rest"); o.passed {
		t.Error("the second stage passes without the first")
	}
}

// left and right wait for each other.
func TestLanes(t *testing.T) {
	project(t)
	if o := run(t, t.Context(), "left,after+right"); !o.passed || strings.Count(o.end, " ok ") != 3 {
		t.Error(o.end)
	}
}

func TestAnInterruptStartsNothing(t *testing.T) {
	project(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if o := run(t, ctx, "unit"); o.during != "" {
		t.Error(o.during)
	}
}

func TestASilentTestThatHangsIsNamed(t *testing.T) {
	s := newStage("unit")
	s.read(`{"Action":"run","Package":"m/p","Test":"TestHangs"}`)
	s.end()
	want(t, strings.Join(s.failures, ""), "did not end: m/p TestHangs")
}

func TestAnExpectedSkipNeedsAReason(t *testing.T) {
	for _, line := range []string{"m/good * | slow", "m/good * | slow | "} {
		if _, err := parseExpected(line); err == nil {
			t.Errorf("%q is accepted", line)
		}
	}
}

func TestLongFailuresEndWithTheirCauses(t *testing.T) {
	s := newStage("long")
	log := strings.Repeat("    a line of a log\n", 500)
	s.failures = []string{"--- FAIL: TestA\n    the cause\n" + log + "    AssertionError: of a script\n" + log}
	var out strings.Builder
	report(&out, []*stage{s}, nil, reportOptions{})
	want(t, out.String()[out.Len()-500:], "the cause")
	want(t, out.String()[out.Len()-500:], "AssertionError: of a script")
}

func TestStressStopsAtTheFirstFailure(t *testing.T) {
	for script, last := range map[string]string{
		"echo ok":                            "run 3 of 3 passed",
		`mkdir "$0"/once`:                    "run 2 of 3 failed",
		"echo 'ok p 0.1s [no tests to run]'": "no test matches",
	} {
		out, err := exec.Command("../stress", "3", "sh", "-c", script, t.TempDir()).CombinedOutput()
		if !strings.HasSuffix(string(out), last+"\n") || (err == nil) != strings.HasSuffix(last, "passed") {
			t.Errorf("%s: %v: %s", script, err, out)
		}
	}
}
