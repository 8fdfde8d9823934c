package main

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const makefile = `.PHONY: bad
unit: ; go test $(TESTFLAGS) -short ./good ./none
long: ; go test $(TESTFLAGS) -run TestLong ./good
idle: ; go test $(TESTFLAGS) -short -run TestLong ./good
bad: ; go test $(TESTFLAGS) ./bad ./dies ./broken
lint: ; echo "a finding"; false
left: ; touch left; until test -e right; do sleep 0.01; done
right: ; touch right; until test -e left; do sleep 0.01; done
after: ; test -e left
`

// project makes a module with tests of every outcome the current folder.
func project(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("MAKEFLAGS", "")
	const head = "package p\nimport \"testing\"\n"
	for name, text := range map[string]string{
		"Makefile":  makefile,
		"lacks":     "#!/bin/sh\n[ $1 != cluster ] || echo it needs root\n",
		"go.mod":    "module m\ngo 1.26\n",
		"none/p.go": "package p\n",
		"good/p_test.go": head + `
func TestPasses(t *testing.T) { t.Log("chatter") }
func TestLong(t *testing.T) { if testing.Short() { t.Skip("make long runs it") } }
func TestSpeed(t *testing.T) { defer t.Log("cleaning up"); t.Skip("make bench runs it") }
func TestServer(t *testing.T) { t.Run("nginx", func(t *testing.T) { t.Log("looking"); t.Skip("there is\nno nginx") }) }`,
		"bad/p_test.go":    head + `func TestFails(t *testing.T) { t.Log("first"); t.Error("second") }`,
		"dies/p_test.go":   head + `func TestDies(t *testing.T) { t.Log("last words"); go panic("boom"); select {} }`,
		"broken/p_test.go": head + `func TestBroken(t *testing.T) { missing() }`,
	} {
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
	failed      []string
	unexpected  int
}

func run(t *testing.T, ctx context.Context, steps ...string) (o outcome) {
	expected, err := parseExpected("# a comment\nm/good * | make bench* | benchmarks\n* | make long* | long runs\n")
	if err != nil {
		t.Fatal(err)
	}
	var during, end strings.Builder
	r := runner{make: "make", lacks: "./lacks", out: &during}
	o.failed, o.unexpected = report(&end, r.run(ctx, steps), expected)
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
		"NOT EXPECTED:\n    m/good TestServer/nginx: there is no nginx\n    make cluster: it needs root\n")
	want(t, o.during, "ok  \tm/good")
	if o.unexpected != 2 || o.failed != nil || strings.Contains(o.during+o.end, "chatter") || strings.Contains(o.during+o.end, "m/none") {
		t.Errorf("%+v", o)
	}
	if o := run(t, t.Context(), "unit", "long"); o.unexpected != 1 || strings.Contains(o.end, "TestLong") {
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
	if !slices.Equal(o.failed, []string{"lint", "bad"}) {
		t.Errorf("failed: %v", o.failed)
	}
}

// left and right wait for each other.
func TestLanes(t *testing.T) {
	project(t)
	if o := run(t, t.Context(), "left,after+right"); o.failed != nil || strings.Count(o.end, " ok ") != 3 {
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
