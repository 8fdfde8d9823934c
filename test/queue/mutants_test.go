package queue

import (
	"flag"
	"os/exec"
	"regexp"
	"testing"

	"goosefs/test/mutant"
)

var mutants = flag.Bool("mutants", false, "build and run the mutants")

// TestMutantsApply keeps the patches in step with the code.
func TestMutantsApply(t *testing.T) {
	for _, m := range mutant.All(t) {
		t.Run(m.Name(), func(t *testing.T) { m.Overlay(t) })
	}
}

// TestMutants shows that the simulation notices mistakes in recalls, and in how lists are applied.
func TestMutants(t *testing.T) {
	if !*mutants {
		t.Skip("only with -mutants: see go doc")
	}
	for _, m := range mutant.All(t) {
		t.Run(m.Name(), func(t *testing.T) {
			out, _ := exec.Command(m.Build(t), "-test.run=TestSeeds", "-test.failfast", "-seeds=20").CombinedOutput()
			complaint := regexp.MustCompile(`_test.go:\d+: (seed \d+: .*)`).FindSubmatch(out)
			if complaint == nil {
				t.Fatalf("no seed notices:\n%s", out)
			}
			t.Logf("%s", complaint[1])
		})
	}
}
