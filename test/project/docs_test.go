package project

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"goosefs/roles/shell"

	"github.com/urfave/cli/v2"
)

var (
	linkTo   = regexp.MustCompile(`\]\(([^)#\s]*)(#[^)\s]*)?\)`)
	codeSpan = regexp.MustCompile("`([^`]+)`")
	fileName = regexp.MustCompile(`^[\w.-]+(/[\w.-]+)*/?$`)
	testName = regexp.MustCompile(`\bTest[A-Z]\w+`)
	// What differs from one message to the next, in docs/operate/troubleshooting.md.
	placeholder = regexp.MustCompile(`…|\b[A-Z]\b`)
)

// pages are all pages but the changelog, which may name what is gone.
func pages(t *testing.T) map[string]string {
	t.Helper()
	var names []string
	err := filepath.WalkDir("docs", func(name string, _ os.DirEntry, err error) error {
		if strings.HasSuffix(name, ".md") {
			names = append(names, name)
		}
		return err
	})
	if err != nil || len(names) < 5 {
		t.Fatalf("found %v, %v", names, err)
	}
	texts := make(map[string]string)
	for _, name := range append(names, "README.md", "CONTRIBUTING.md", "SECURITY.md") {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		texts[filepath.ToSlash(name)] = string(text)
	}
	return texts
}

// TestPagesNameReleasesByNumber allows the commit of a release only in the table of releases, since readers cannot order hashes.
func TestPagesNameReleasesByNumber(t *testing.T) {
	atRoot(t)
	const table = "docs/operate/upgrade.md"
	changelog, err := os.ReadFile("CHANGELOG.md")
	records, _ := filepath.Glob("test/released/testdata/*")
	if err != nil || len(records) == 0 {
		t.Fatalf("found %v, %v", records, err)
	}
	texts := pages(t)
	texts["CHANGELOG.md"] = string(changelog)
	for _, record := range records {
		commit := filepath.Base(record)
		row := regexp.MustCompile(`(?m)^\| \d+\.[\d.]+ \| ` + commit + ` \|`).FindString(texts[table])
		if row == "" {
			t.Errorf("the table of releases in %s lacks %s", table, commit)
		}
		texts[table] = strings.Replace(texts[table], row, "", 1)
		for page, text := range texts {
			if strings.Contains(text, commit) {
				t.Errorf("%s names the commit %s: use the number of its release", page, commit)
			}
		}
	}
}

// TestPagesNameWhatExists wants each link, and each file and folder of the project that a page names as code, to exist.
func TestPagesNameWhatExists(t *testing.T) {
	atRoot(t)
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
	atRoot(t)
	tests := make(map[string]bool)
	for _, file := range codeOf(t, func(file string) bool { return strings.HasSuffix(file, "_test.go") }) {
		for _, d := range file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok {
				tests[f.Name.Name] = true
			}
		}
	}
	named := 0
	for page, text := range pages(t) {
		for _, name := range testName.FindAllString(text, -1) {
			named++
			if !tests[name] {
				t.Errorf("%s names %s, which does not exist: write its new name", page, name)
			}
		}
	}
	if named < 20 {
		t.Errorf("the pages name %d tests only: this test no longer finds them", named)
	}
}

// codeOf parses the project's files that keep says.
func codeOf(t *testing.T, keep func(file string) bool) (files []*ast.File) {
	t.Helper()
	for file := range sources(t) {
		if keep(file) {
			parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			files = append(files, parsed)
		}
	}
	return files
}

// inProgram says whether a file is neither a test nor of a package for tests, such as test/workload or test/ufstest.
func inProgram(file string) bool {
	return !strings.HasSuffix(file, "_test.go") && !strings.Contains(file, "test/")
}

// stringsOf are the values of a file's string literals. Literals that + joins are one. Import paths and field tags are left out.
func stringsOf(file *ast.File) (all []string) {
	var visit func(ast.Node) bool
	var joined func(ast.Expr) string
	joined = func(e ast.Expr) string {
		if sum, ok := e.(*ast.BinaryExpr); ok && sum.Op == token.ADD {
			return joined(sum.X) + joined(sum.Y)
		}
		if literal, ok := e.(*ast.BasicLit); ok {
			if text, err := strconv.Unquote(literal.Value); err == nil {
				return text
			}
		} else {
			ast.Inspect(e, visit)
		}
		return "\x00" // which no message has
	}
	visit = func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.ImportSpec, *ast.StructType:
			return false
		case *ast.BasicLit:
			all = append(all, joined(n))
		case *ast.BinaryExpr:
			if n.Op == token.ADD {
				text := joined(n)
				all = append(all, text)
				return false
			}
		}
		return true
	}
	ast.Inspect(file, visit)
	return all
}

func TestOnlyStringsProveAMessage(t *testing.T) {
	atRoot(t)
	file, err := parser.ParseFile(token.NewFileSet(), "", `package p
import "imported"
// a comment, "quoted"
type T struct{ F int "tag" }
func named() { /* another comment */ f("say \"no\"", "one " + "message", "before" + g("inner") + "after") }`, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := stringsOf(file), []string{`say "no"`, "one message", "inner", "before\x00after"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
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

// TestTroubleshootingHasRealMessages wants each message in docs/operate/troubleshooting.md to be in a string of the program.
func TestTroubleshootingHasRealMessages(t *testing.T) {
	atRoot(t)
	var texts []string
	for _, file := range codeOf(t, inProgram) {
		texts = append(texts, stringsOf(file)...)
	}
	code := strings.Join(texts, "\x00")
	messages, inMessages := 0, false
	for line := range strings.Lines(pages(t)["docs/operate/troubleshooting.md"]) {
		cell, _, _ := strings.Cut(strings.TrimPrefix(line, "|"), "|")
		inMessages = strings.HasPrefix(line, "|") && (inMessages || strings.TrimSpace(cell) == "message")
		if !inMessages {
			continue
		}
		for _, m := range codeSpan.FindAllStringSubmatch(cell, -1) {
			longest := slices.MaxFunc(placeholder.Split(m[1], -1), func(a, b string) int { return len(a) - len(b) })
			messages++
			if !strings.Contains(code, strings.TrimSpace(longest)) {
				t.Errorf("no message of the program has %q: docs/operate/troubleshooting.md should say what it says now", longest)
			}
		}
	}
	if messages < 30 {
		t.Errorf("found %d messages only", messages)
	}
}

// TestCommandsAreListed wants docs/reference/commands.md to name each command of a user.
func TestCommandsAreListed(t *testing.T) {
	atRoot(t)
	text := pages(t)["docs/reference/commands.md"]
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
				t.Errorf("docs/reference/commands.md does not list goosefs %s", name)
			}
		}
	}
	walk("", shell.Commands(shell.Deps{}))
}

// TestMessagesNameRealPages checks that each page named in a string of the program exists.
func TestMessagesNameRealPages(t *testing.T) {
	atRoot(t)
	pageName := regexp.MustCompile(`\bdocs/[\w/-]+\.md\b`)
	all, named := pages(t), 0
	for _, file := range codeOf(t, inProgram) {
		for _, name := range pageName.FindAllString(strings.Join(stringsOf(file), " "), -1) {
			named++
			if all[name] == "" {
				t.Errorf("package %s names %s, which does not exist", file.Name, name)
			}
		}
	}
	if named == 0 {
		t.Error("the test no longer finds the pages that messages name")
	}
}

// TestClusterPageHasTheTestedLines ties the start page to the README's four lines, which TestReadmeOnThreeHosts runs.
func TestClusterPageHasTheTestedLines(t *testing.T) {
	atRoot(t)
	all := pages(t)
	lines := regexp.MustCompile(`(?m)^    goosefs master .*\n(    .*\n){3}`).FindString(all["README.md"])
	if lines == "" || !strings.Contains(all["docs/start/cluster.md"], lines) {
		t.Errorf("docs/start/cluster.md lacks the README's lines:\n%s", lines)
	}
}
