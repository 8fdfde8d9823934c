// Suite runs targets of make as the stages of one test run. It prints a line for each package as it ends, and at last each failure
// in full, the time of each stage, the tests that were skipped, and the counts.
//
//	suite [-strict] [-skips FILE] [-lacks PROGRAM] [-limit DURATION] [-results FOLDER] [-after STEP] [-left TEXT] [-packages N]
//	      [-inputs FILE [-began SECONDS] [-reuse]] STEP...
//
// Steps run one after the other, even after a failure. In the step "a,b+c", b runs after a, and c runs beside both. A stage gets
// TESTFLAGS=-json, which its recipe passes to go test.
//
// With -inputs, a table of the paths that each stage depends on, passes are recorded in the user's cache. With -reuse a stage does not run
// if it has passed with the same inputs.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"
)

func main() {
	r := runner{out: os.Stdout}
	var o reportOptions
	flag.BoolVar(&o.strict, "strict", false, "fail if a skip is not expected")
	flag.StringVar(&o.left, "left", "", "for a run that a later one completes: what is left to that, in place of the list of skips")
	flag.IntVar(&r.packages, "packages", 0, "how many packages the run tests, to show its progress")
	skips := flag.String("skips", os.DevNull, "the file of expected skips")
	flag.StringVar(&r.make, "make", "make", "the program that runs a stage")
	flag.StringVar(&r.lacks, "lacks", "true", "a program that prints what this machine lacks for the stage that it is given: then the stage is skipped")
	flag.StringVar((*string)(&r.results), "results", "results", "the folder for the logs of stages and the list of tests")
	after := flag.String("after", "", "a step of an earlier run, whose stages are part of this run's report")
	limit := flag.Duration("limit", 0, "end the run after so long, and name the tests that had not ended; 0: never")
	inputs := flag.String("inputs", "", "the table of the paths that each stage depends on; without it nothing is recorded")
	began := flag.Float64("began", float64(time.Now().UnixMicro())/1e6, "the Unix time since which the inputs of a recorded stage must be unchanged")
	flag.BoolVar(&r.reuse, "reuse", false, "do not run a stage that has passed with the same inputs")
	flag.Parse()
	text, err := os.ReadFile(*skips)
	if err != nil {
		fail(err)
	}
	if r.expected, err = parseExpected(string(text)); err != nil {
		fail(fmt.Errorf("%s: %w", *skips, err))
	}
	if *inputs != "" {
		if r.record, err = openRecord(*inputs, r.make, time.UnixMicro(int64(*began*1e6))); err != nil {
			fail(err)
		}
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if *limit > 0 { // go test has a limit too, but waits for ever for a process that hangs in its own mount
		ctx, stop = context.WithTimeoutCause(ctx, *limit, fmt.Errorf("not done after %v", *limit))
		defer stop()
	}
	var stages []*stage
	for name := range strings.FieldsFuncSeq(*after, func(c rune) bool { return c == '+' || c == ',' }) {
		stages = append(stages, r.results.load(name))
	}
	stages = r.run(ctx, stages, flag.Args())
	if o.err = context.Cause(ctx); o.err == nil {
		o.err = r.results.writeTests(stages)
	}
	if !report(os.Stdout, stages, r.expected, o) {
		os.Exit(1)
	}
}

func fail(err error) {
	fmt.Println(err)
	os.Exit(1)
}
