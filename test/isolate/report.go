package isolate

import (
	"fmt"
	"io"
	"strings"
)

// report joins the output of the processes into that of one test binary.
type report struct {
	out     io.Writer
	verbose bool
	marker  string // starts the lines that go test -json interprets
}

// newReport takes the value of -test.v.
func newReport(out io.Writer, v string) report {
	r := report{out: out, verbose: v != "false"}
	if v == "test2json" {
		r.marker = "\x16"
	}
	return r
}

// started names a test at once, so that a run that hangs shows which tests are open.
func (r report) started(name string) {
	if r.verbose {
		fmt.Fprintf(r.out, "%[1]s=== RUN   %[2]s\n%[1]s=== PAUSE %[2]s\n", r.marker, name)
	}
}

func (r report) ended(result result) {
	resumed := fmt.Sprintf("%s=== CONT  %s\n", r.marker, result.name)
	if r.verbose {
		fmt.Fprintf(r.out, "%s    processor time: %.2fs\n", resumed, result.process.Seconds())
	}
	output := strings.Replace(result.output, r.marker+"=== RUN   "+result.name+"\n", "", 1)
	// A crash, or a check after the tests, fails the process without a verdict on the test.
	unexplained := result.err != nil && !strings.Contains(output, "--- FAIL: "+result.name+" (")
	for line := range strings.Lines(output) {
		line = strings.TrimSuffix(line, "\n")
		text := strings.TrimPrefix(line, r.marker)
		if unexplained && strings.HasPrefix(text, "--- PASS: "+result.name+" (") {
			fmt.Fprint(r.out, resumed)
		} else if text != "PASS" && text != "FAIL" && !(unexplained && strings.TrimSpace(text) == "=== NAME") {
			fmt.Fprintln(r.out, line)
		}
	}
	if unexplained {
		fmt.Fprintf(r.out, "    its process ended with: %v\n%s--- FAIL: %s (%.2fs)\n", result.err, r.marker, result.name, result.wall.Seconds())
	}
}

func (r report) summary(passed bool) {
	verdict := "FAIL"
	if passed {
		verdict = "PASS"
	}
	fmt.Fprintln(r.out, r.marker+verdict)
}
