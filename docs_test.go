package main

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"goosefs/shell"

	"github.com/urfave/cli/v2"
)

var (
	linkTo   = regexp.MustCompile(`\]\(([^)#\s]*)(#[^)\s]*)?\)`)
	codeSpan = regexp.MustCompile("`([^`]+)`")
	fileName = regexp.MustCompile(`^[\w.-]+(/[\w.-]+)*/?$`)
	testName = regexp.MustCompile(`\bTest[A-Z]\w+`)
	// What differs from one message to the next, in docs/troubleshooting.md.
	placeholder = regexp.MustCompile(`…|\b[A-Z]\b`)
)

// pages are all pages but the changelog, which may name what is gone.
func pages(t *testing.T) map[string]string {
	t.Helper()
	names, err := filepath.Glob("docs/*.md")
	if err != nil || len(names) < 5 {
		t.Fatalf("found %v, %v", names, err)
	}
	texts := make(map[string]string)
	for _, name := range append(names, "README.md", "CONTRIBUTING.md") {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		texts[filepath.ToSlash(name)] = string(text)
	}
	return texts
}

// TestPagesNameWhatExists wants each link, and each file and folder of the project that a page names as code, to exist.
func TestPagesNameWhatExists(t *testing.T) {
	top := make(map[string]bool)
	entries, err := os.ReadDir(".")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		top[e.Name()] = e.IsDir() && e.Name() != ".goosefs" // which goosefs up leaves
	}
	named := 0
	for page, text := range pages(t) {
		for _, m := range linkTo.FindAllStringSubmatch(text, -1) {
			target := path.Join(path.Dir(page), m[1])
			if strings.Contains(m[1], "://") {
				continue
			}
			if m[1] == "" {
				target = page
			}
			linked, err := os.ReadFile(target)
			if err != nil {
				t.Errorf("%s links to %s: %v", page, m[1], err)
			} else if m[2] != "" && !slices.Contains(anchors(string(linked)), m[2]) {
				t.Errorf("%s links to %s%s, and there is no such heading", page, m[1], m[2])
			}
		}
		for _, m := range codeSpan.FindAllStringSubmatch(text, -1) {
			first, _, below := strings.Cut(m[1], "/")
			if !fileName.MatchString(m[1]) || !(below && top[first] || strings.HasSuffix(m[1], ".go")) {
				continue
			}
			named++
			if _, err := os.Stat(m[1]); err != nil {
				t.Errorf("%s names %s, which does not exist: write its new name", page, m[1])
			}
		}
	}
	if named < 20 {
		t.Errorf("the pages name %d files only: the test no longer finds them", named)
	}
}

// TestPagesNameRealTests wants each test that a page names to exist.
func TestPagesNameRealTests(t *testing.T) {
	code := codeOf(t, func(file string) bool { return strings.HasSuffix(file, "_test.go") })
	named := 0
	for page, text := range pages(t) {
		for _, name := range testName.FindAllString(text, -1) {
			named++
			if !strings.Contains(code, "func "+name+"(") {
				t.Errorf("%s names %s, which does not exist: write its new name", page, name)
			}
		}
	}
	if named < 20 {
		t.Errorf("the pages name %d tests only: this test no longer finds them", named)
	}
}

// codeOf is the text of the project's files that keep says.
func codeOf(t *testing.T, keep func(file string) bool) string {
	t.Helper()
	var code strings.Builder
	for file := range sources(t) {
		if keep(file) {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			code.Write(text)
		}
	}
	return code.String()
}

// anchors are the headings of a page as links name them.
func anchors(text string) (all []string) {
	for line := range strings.Lines(text) {
		if title, ok := strings.CutPrefix(strings.TrimLeft(line, "#"), " "); ok && strings.HasPrefix(line, "#") {
			kept := regexp.MustCompile(`[^\w -]`).ReplaceAllString(strings.ToLower(strings.TrimSpace(title)), "")
			all = append(all, "#"+strings.ReplaceAll(kept, " ", "-"))
		}
	}
	return all
}

// TestTroubleshootingHasRealMessages wants each message in docs/troubleshooting.md to be one that the program has.
func TestTroubleshootingHasRealMessages(t *testing.T) {
	code := codeOf(t, func(file string) bool { return !strings.HasSuffix(file, "_test.go") })
	messages, inMessages := 0, false
	for line := range strings.Lines(pages(t)["docs/troubleshooting.md"]) {
		cell, _, _ := strings.Cut(strings.TrimPrefix(line, "|"), "|")
		inMessages = strings.HasPrefix(line, "|") && (inMessages || strings.TrimSpace(cell) == "message")
		if !inMessages {
			continue
		}
		for _, m := range codeSpan.FindAllStringSubmatch(cell, -1) {
			longest := slices.MaxFunc(placeholder.Split(m[1], -1), func(a, b string) int { return len(a) - len(b) })
			messages++
			if !strings.Contains(code, strings.TrimSpace(longest)) {
				t.Errorf("no message of the program has %q: docs/troubleshooting.md should say what it says now", longest)
			}
		}
	}
	if messages < 30 {
		t.Errorf("found %d messages only", messages)
	}
}

// TestCommandsAreListed wants docs/commands.md to name each command of a user.
func TestCommandsAreListed(t *testing.T) {
	text := pages(t)["docs/commands.md"]
	var walk func(prefix string, commands []*cli.Command)
	walk = func(prefix string, commands []*cli.Command) {
		for _, c := range commands {
			name := strings.TrimSpace(prefix + " " + c.Name)
			if len(c.Subcommands) > 0 {
				walk(name, c.Subcommands)
				continue
			}
			_, short, _ := strings.Cut(name, " ") // fs, fsadmin and ns have a table of their own
			if c.Name != "help" && !strings.Contains(text, "`"+name+"`") && !strings.Contains(text, "`goosefs "+name+"`") && !strings.Contains(text, "`"+short+"`") {
				t.Errorf("docs/commands.md does not list goosefs %s", name)
			}
		}
	}
	walk("", shell.Commands(shell.Deps{}))
}
