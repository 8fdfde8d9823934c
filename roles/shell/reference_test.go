package shell

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"goosefs/test/need"

	"github.com/urfave/cli/v2"
)

// example has texts with everything that shells and roff take for something else.
func example() *cli.App {
	return &cli.App{ExitErrHandler: func(*cli.Context, error) {}, Name: "goosefs", Usage: "a file system", UsageText: "goosefs COMMAND", Commands: slices.Concat([]*cli.Command{
		{Name: "fs", Usage: "work with files", Subcommands: []*cli.Command{
			{Name: "ls", Usage: "list what's there: a \"file\"", UsageText: "goosefs fs ls [-R]", Description: ".dot\n'quote\n  a\\b `c` ~ ^", Flags: []cli.Flag{
				&cli.BoolFlag{Name: "R", Usage: "a directory's tree"}, &cli.StringFlag{Name: "sort", Aliases: []string{"s"}, Usage: "by `KEY`"},
			}},
			{Name: "load", Usage: "fetch"}, {Name: "secret", Hidden: true},
		}},
		{Name: "format", Usage: "empty"},
	}, ReferenceCommands())}
}

func output(t *testing.T, args ...string) string {
	t.Helper()
	var out strings.Builder
	app := example()
	app.Writer = &out
	if err := app.Run(append([]string{"goosefs"}, args...)); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestManual(t *testing.T) {
	need.Installed(t, "man")
	dir := t.TempDir()
	output(t, "man", "--out", dir)
	if files, err := os.ReadDir(dir); err != nil || len(files) != 5 {
		t.Errorf("%v, %v", files, err)
	}
	for page, wants := range map[string][]string{
		"goosefs":    {"goosefs - a file system", "goosefs format", "goosefs-fs(1)"},
		"goosefs-fs": {"goosefs-fs - work with files", "list what's there: a \"file\"", ".dot", "'quote", "  a\\b `c` ~ ^", "--sort", "by KEY"},
	} {
		cmd := exec.Command("man", "--warnings", "-l", filepath.Join(dir, page+".1"))
		cmd.Env = append(os.Environ(), "MANPAGER=cat", "MANWIDTH=200", "LC_ALL=C")
		var complaints strings.Builder
		cmd.Stderr = &complaints
		text, err := cmd.Output()
		if err != nil || complaints.Len() > 0 {
			t.Errorf("%s: %v, %s", page, err, complaints.String())
		}
		for _, want := range wants {
			if !strings.Contains(string(text), want) {
				t.Errorf("%s does not have %q:\n%s", page, want, text)
			}
		}
		if strings.Contains(string(text), "secret") {
			t.Errorf("%s names a hidden command", page)
		}
	}
	if err := example().Run([]string{"goosefs", "man", "--out", "/dev/null"}); err == nil {
		t.Error("pages were written to a file that is no folder")
	}
}

// completions have the words before the cursor, and what is offered.
var completions = map[string]string{
	"":                   "fs format man completion",
	"f":                  "fs format",
	"fs ":                "ls load",
	"fs l":               "ls load",
	"fs ls -":            "-R --sort -s",
	"fs ls --s":          "--sort",
	"fs -Da=b ls /x --s": "--sort",
}

func TestBash(t *testing.T) {
	need.Installed(t, "bash")
	script := output(t, "completion", "bash")
	for line, want := range completions {
		words := strings.Split("goosefs "+line, " ")
		test := script + "\nCOMP_WORDS=(\"$@\"); COMP_CWORD=$(($# - 1)); _goosefs; echo \"${COMPREPLY[*]}\""
		out, err := exec.Command("bash", append([]string{"-c", test, "bash"}, words...)...).CombinedOutput()
		if got := strings.TrimSpace(string(out)); err != nil || got != want {
			t.Errorf("goosefs %s: %v, %q, want %q", line, err, got, want)
		}
	}
}

func TestFish(t *testing.T) {
	need.Installed(t, "fish")
	script := output(t, "completion", "fish")
	for line, want := range completions {
		out, err := exec.Command("fish", "--no-config", "-c", script+"\ncomplete -C 'goosefs "+line+"'").CombinedOutput()
		var got []string
		for line := range strings.Lines(string(out)) {
			word, _, _ := strings.Cut(strings.TrimSpace(line), "\t")
			got = append(got, word)
		}
		wants := strings.Fields(want)
		slices.Sort(got)
		slices.Sort(wants)
		if err != nil || !slices.Equal(got, wants) {
			t.Errorf("goosefs %s: %v, %q, want %q", line, err, got, wants)
		}
	}
}

// zsh completes for a terminal only: here _describe and _files say what they are given.
func TestZsh(t *testing.T) {
	need.Installed(t, "zsh")
	script := output(t, "completion", "zsh")
	stubs := `compdef() { : }
_files() { : }
_describe() { local item; for item in ${(P)@[-1]}; do [[ $item == $PREFIX* ]] && print -r -- ${item%%:*}; done }
`
	for line, want := range completions {
		words := strings.Split("goosefs "+line, " ")
		test := stubs + script + "\nwords=(\"$@\"); CURRENT=$#; PREFIX=$@[-1]; _goosefs"
		out, err := exec.Command("zsh", append([]string{"-f", "-c", test, "zsh"}, words...)...).CombinedOutput()
		if got := strings.Join(strings.Fields(string(out)), " "); got != want {
			t.Errorf("goosefs %s: %v, %q, want %q", line, err, got, want)
		}
	}
}
