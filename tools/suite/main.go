// Suite runs targets of the Makefile as the stages of one test run. It prints a line for each package as it ends, and at last each failure
// in full, the time of each stage, and the tests that were skipped.
//
//	suite [-strict] [-skips FILE] [-lacks PROGRAM] [-limit DURATION] STEP...
//
// Steps run one after the other, even after a failure. In the step "a,b+c", b runs after a, and c runs beside both. A stage gets
// TESTFLAGS=-json, which its recipe passes to go test.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
)

func main() {
	r := runner{out: os.Stdout}
	strict := flag.Bool("strict", false, "fail if a skip is not expected")
	skips := flag.String("skips", os.DevNull, "the file of expected skips")
	flag.StringVar(&r.make, "make", "make", "the program that runs a stage")
	flag.StringVar(&r.lacks, "lacks", "true", "a program that prints what this machine lacks for the stage that it is given: then the stage is skipped")
	limit := flag.Duration("limit", 0, "end the run after so long, and name the tests that had not ended; 0: never")
	flag.Parse()
	text, err := os.ReadFile(*skips)
	if err != nil {
		fail(err)
	}
	expected, err := parseExpected(string(text))
	if err != nil {
		fail(fmt.Errorf("%s: %w", *skips, err))
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if *limit > 0 { // go test has a limit too, but waits for ever for a process that hangs in its own mount
		ctx, stop = context.WithTimeoutCause(ctx, *limit, fmt.Errorf("not done after %v", *limit))
		defer stop()
	}
	stages := r.run(ctx, flag.Args())
	failed, unexpected := report(os.Stdout, stages, expected)
	switch {
	case ctx.Err() != nil:
		fail("FAIL:", context.Cause(ctx))
	case len(failed) > 0:
		fail("FAIL:", failed)
	case *strict && unexpected > 0:
		fail("FAIL: a skip is not expected: provide what the test needs, or give the reason in", *skips)
	}
}

func fail(why ...any) {
	fmt.Println(why...)
	os.Exit(1)
}
