package clients

import (
	"errors"
	"flag"
	"os"
	"path/filepath"
	"testing"

	"goosefs/test/need"
	"goosefs/test/program"
)

func TestMain(m *testing.M) {
	flag.Parse()
	os.Exit(program.Main(m))
}

// executable returns the path of the program under test. Every test that runs it begins here.
func executable(t testing.TB) string {
	t.Helper()
	need.Long(t, "needs the installed clients")
	return program.Path(t, "whole clusters")
}

// installed is what test/tools/clients has made below bin/clients, or the test ends for want of it.
func installed(t testing.TB, name string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join("..", "..", "bin", "clients", name))
	program.Need(t, err)
	if _, err := os.Stat(path); err != nil {
		program.Need(t, errors.Join(err, errors.New("test/tools/clients installs it; make test STEPS=test-clients calls it")))
	}
	return path
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
