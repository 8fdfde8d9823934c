package isolate

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"goosefs/test/wait"
)

// sampleVariable names a folder. With it the test binary is a sample of isolated tests, which TestRun starts.
const sampleVariable = "ISOLATE_SAMPLE"

func TestMain(m *testing.M) {
	if os.Getenv(sampleVariable) == "" {
		os.Exit(m.Run())
	}
	code := Run(m)
	if os.Getenv("ISOLATE_LEAK") != "" { // like the check for leaked goroutines
		fmt.Println("something has leaked")
		code = 1
	}
	os.Exit(code)
}

// meet returns when two processes have called it. Outside of the sample it does nothing.
func meet(t *testing.T) {
	dir := os.Getenv(sampleVariable)
	if dir == "" {
		return
	}
	if err := os.WriteFile(fmt.Sprint(dir, "/", os.Getpid()), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "another process runs", func() bool {
		names, _ := os.ReadDir(dir)
		return len(names) >= 2
	})
}

func TestSampleFirst(t *testing.T) { meet(t) }

func TestSampleSecond(t *testing.T) {
	meet(t)
	if os.Getenv(sampleVariable) == "" {
		return
	}
	t.Run("passes", func(*testing.T) {})
	t.Run("fails", func(t *testing.T) { t.Error("as planned") })
	t.Run("exits", func(*testing.T) { os.Exit(3) })
	t.Run("leaks", func(*testing.T) { os.Setenv("ISOLATE_LEAK", "1") })
}

func TestRun(t *testing.T) {
	for subtest, c := range map[string]struct {
		code    int
		verdict string
		says    string
	}{
		"passes": {0, "PASS", "--- PASS: TestSampleSecond/passes"},
		"fails":  {1, "FAIL", "as planned"},
		"exits":  {1, "FAIL", "its process ended with: exit status 3"},
		"leaks":  {1, "FAIL", "something has leaked"},
	} {
		cmd := exec.Command(os.Args[0], "-test.v", "-test.parallel=2", "-test.run=SampleFirst|SampleSecond/"+subtest)
		cmd.Env = append(os.Environ(), sampleVariable+"="+t.TempDir(), "GOMAXPROCS=2")
		output, _ := cmd.CombinedOutput()
		var verdicts []string
		for line := range strings.Lines(string(output)) {
			if strings.HasPrefix(line, "--- ") || line == "PASS\n" || line == "FAIL\n" {
				verdict, _, _ := strings.Cut(strings.TrimSpace(line), " (")
				verdicts = append(verdicts, verdict)
			}
		}
		want := []string{"--- PASS: TestSampleFirst", "--- " + c.verdict + ": TestSampleSecond", c.verdict}
		slices.Sort(verdicts)
		slices.Sort(want)
		if cmd.ProcessState.ExitCode() != c.code || !slices.Equal(verdicts, want) || !strings.Contains(string(output), c.says) {
			t.Errorf("%s: %v, verdicts %q in\n%s", subtest, cmd.ProcessState, verdicts, output)
		}
	}
}

func TestChoose(t *testing.T) {
	names := []string{"TestA", "TestAB", "FuzzC", "BenchmarkA"}
	for _, c := range []struct{ run, skip, want string }{
		{"", "", "^TestA$ ^TestAB$ ^FuzzC$"},
		{"A", "B$", "^TestA$"},
		{"A$", "A/x", "^TestA$"},
		{"^TestA$/x|^TestA$/y/z|C", "", "^TestA$/x|^TestA$/y/z ^FuzzC$"},
		{`Test(A|[/|(])$/a\|b`, "", `^TestA$/a\|b`},
		{"/x", "AB|C", "^TestA$/x"},
	} {
		tests, err := choose(names, c.run, c.skip)
		var got []string
		for _, test := range tests {
			got = append(got, test.pattern)
		}
		if err != nil || strings.Join(got, " ") != c.want {
			t.Errorf("-run %q -skip %q: %q, %v; want %s", c.run, c.skip, got, err, c.want)
		}
	}
	for _, patterns := range [][2]string{{"(", ""}, {"", "("}} {
		if _, err := choose(names, patterns[0], patterns[1]); err == nil {
			t.Errorf("no error for %q", patterns)
		}
	}
}
