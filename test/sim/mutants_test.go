package sim

import (
	"flag"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"goosefs/test/mutant"
)

var allMutants = flag.Bool("mutants", false, "build and run all mutants, not only two")

// within is how many seeds may pass before the simulation notices a mutant.
const within = 300

// TestMutantsApply keeps the patches in step with the code.
func TestMutantsApply(t *testing.T) {
	for _, m := range mutant.All(t) {
		t.Run(m.Name(), func(t *testing.T) { m.Overlay(t) })
	}
}

// TestMutants shows that the simulation notices each mistake that it is there to notice. Building each takes a while, so
// without -mutants only two are tried, others each day.
func TestMutants(t *testing.T) {
	if *seed != 0 || *shard || testing.Short() {
		t.Skip("make test STEPS=sim runs it")
	}
	tried := mutant.All(t)
	if !*allMutants {
		day := time.Now().YearDay() * 2
		tried = []mutant.Mutant{tried[day%len(tried)], tried[(day+1)%len(tried)]}
	}
	for _, m := range tried {
		t.Run(m.Name(), func(t *testing.T) { mustTurnRed(t, m.Build(t)) })
	}
}

func mustTurnRed(t *testing.T, binary string) {
	var total sum
	parts := runtime.NumCPU()
	done := make(chan struct{})
	from := *first
	if from == 0 {
		from = somewhere()
	}
	for part := range parts {
		go func() {
			defer func() { done <- struct{}{} }()
			total.child(binary, from+uint64(within*part/parts), from+uint64(within*(part+1)/parts), 0, true)
		}()
	}
	for range parts {
		<-done
	}
	if len(total.red) == 0 {
		t.Fatalf("%d seeds from %d do not notice", len(total.verdicts), from)
	}
	t.Logf("red after %d seeds: %s", len(total.verdicts), firstLine(total.red[0]))
}

func firstLine(v verdict) string {
	line, _, _ := strings.Cut(v.Complaints[0], "\n")
	return fmt.Sprintf("seed %d: %s (%d complaints)", v.Seed, line, len(v.Complaints))
}
