package e2e_test

import (
	"flag"
	"os"
	"testing"

	"goosefs/test/isolate"
	"goosefs/test/program"
)

func TestMain(m *testing.M) {
	if what := os.Getenv(mountUserEnv); what != "" {
		os.Exit(useMount(what))
	}
	flag.Parse()
	os.Exit(program.With(func() int { return isolate.Run(m) }))
}

// executable returns the path of the program under test. Every test that runs it begins here.
func executable(t testing.TB) string {
	t.Helper()
	return program.Path(t, "whole clusters")
}

// full says whether datasets have their full size.
func full() bool { return os.Getenv("GOOSEFS_TEST_FULL") == "1" }

// sized is small, or large in full runs.
func sized(small, large int64) int64 {
	if full() {
		return large
	}
	return small
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
