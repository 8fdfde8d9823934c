package speed

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// report prints the table of a part. In a full run it also puts the table between the markers of that name in docs/internals/performance.md, and
// updates what is derived from the page.
func (s settings) report(t *testing.T, name, text string) {
	t.Helper()
	t.Log("\n" + text)
	if s.docs != "" && s.only == "" {
		must(t, publishPart(s.docs, name, text))
	}
}

// publishPart keeps the old table if the new one lacks a figure of the headline, as after a failure halfway.
func publishPart(docs, name, text string) error {
	path := filepath.Join(docs, "internals", "performance.md")
	page, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	before, _, after, err := section(string(page), name)
	if err == nil {
		_, err = headline(before + text + after)
	}
	if err != nil {
		return fmt.Errorf("%s is not changed: %w", path, err)
	}
	if err := publish(path, name, text); err != nil {
		return err
	}
	return publishHeadline(docs)
}

// reached does the same with one figure of `make bench-long`, which has a row of that name.
func (s settings) reached(t *testing.T, what, measured string) {
	t.Helper()
	t.Logf("%s: %s", what, measured)
	if s.docs != "" && s.only == "" {
		must(t, publishRow(filepath.Join(s.docs, "internals", "performance.md"), what, measured, time.Now()))
	}
}

// section cuts a document at the markers of that name.
func section(document, name string) (before, text, after string, err error) {
	begin, end := fmt.Sprintf("<!-- %s -->\n", name), fmt.Sprintf("<!-- end of %s -->", name)
	before, rest, found := strings.Cut(document, begin)
	text, after, closed := strings.Cut(rest, end)
	if !found || !closed {
		return "", "", "", fmt.Errorf("there are no markers %q and %q", strings.TrimSpace(begin), end)
	}
	return before + begin, text, end + after, nil
}

// publish puts text into a document, between the markers of that name.
func publish(path, name, text string) error {
	document, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	before, _, after, err := section(string(document), name)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return os.WriteFile(path, []byte(before+text+after), 0o644)
}

// publishRow writes a figure and its date into a row of the form | part | what | measured | date |.
func publishRow(path, what, measured string, day time.Time) error {
	document, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	lines := strings.Split(string(document), "\n")
	for i, line := range lines {
		if row := parseTable(line); len(row) == 1 && len(row[0]) == 4 && row[0][1] == what {
			lines[i] = fmt.Sprintf("| %s | %s | %s | %s |", row[0][0], what, measured, day.Format(time.DateOnly))
			return os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o644)
		}
	}
	return fmt.Errorf("%s has no row %q", path, what)
}

func TestPublishRow(t *testing.T) {
	page := filepath.Join(t.TempDir(), "page.md")
	const before = "# T\n\n| part | what | measured | date |\n|---|---|--:|---|\n| A | a b | 0.5 | 2020-01-01 |\n| A | a | 1 | 2020-01-01 |\n\nend\n"
	day := time.Date(2026, 3, 4, 0, 0, 0, 0, time.UTC)
	must(t, os.WriteFile(page, []byte(before), 0o644))
	must(t, publishRow(page, "a", "0.9 / 1", day))
	got, err := os.ReadFile(page)
	must(t, err)
	if want := strings.Replace(before, "| a | 1 | 2020-01-01 |", "| a | 0.9 / 1 | 2026-03-04 |", 1); string(got) != want {
		t.Errorf("%s\nwant\n%s", got, want)
	}
	if publishRow(page, "b", "1", day) == nil {
		t.Error("a row that is not there was written")
	}
}

// A full run must not find out at its end that it has no place for a table.
func TestPageHasPlaceForEachPart(t *testing.T) {
	page := readText(t, "../../docs/internals/performance.md")
	for _, name := range []string{"headline", "training", "slower", "cached", "first", "chores", "workday", "stored", "listing", "walkers", "huge folder", "writes", "secured", "proxy", "spark", "failover"} {
		if _, _, _, err := section(page, name); err != nil {
			t.Errorf("docs/internals/performance.md: %v", err)
		}
	}
	if _, _, _, err := section(page, "nothing"); err == nil {
		t.Error("found markers that are not there")
	}
}

func readText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}
