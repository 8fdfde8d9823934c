package speed

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// report prints the table of a part, and fails if it is incomplete. In a full run without a failure it also puts the table between the markers
// of that name in docs/internals/performance.md, and updates what is derived from the page.
func (s settings) report(t *testing.T, name, text string) {
	t.Helper()
	t.Log("\n" + text)
	if s.only != "" || t.Failed() {
		return
	}
	must(t, complete(text))
	if s.docs != "" {
		must(t, publishPart(s.docs, name, text))
	}
}

// publishPart keeps the old table if the new one lacks a figure of the headline.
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

// Each part has its place on the page, with a complete and dated table. Each table that has a peer counts for the worst row.
func TestPageHasPlaceForEachPart(t *testing.T) {
	page := readText(t, "../../docs/internals/performance.md")
	if err := complete(page); err != nil {
		t.Errorf("docs/internals/performance.md: %v", err)
	}
	names := []string{"headline", "walkers", "huge folder", "memory", "secured", "failover", "official clients", "traces"} // these compare no peer
	for _, s := range subjects {
		names = append(names, s.section)
	}
	for _, marker := range regexp.MustCompile(`<!-- end of (.+) -->`).FindAllStringSubmatch(page, -1) {
		if !slices.Contains(names, marker[1]) {
			t.Errorf("the table %q is unknown: add it to subjects if it has a peer, or else to this test", marker[1])
		}
	}
	dated := regexp.MustCompile(`^(Measured )?\d{4}-\d\d-\d\d`)
	for _, name := range names {
		if _, text, _, err := section(page, name); err != nil {
			t.Errorf("docs/internals/performance.md: %v", err)
		} else if !dated.MatchString(text) || len(parseTable(text)) == 0 {
			t.Errorf("docs/internals/performance.md has no date or no table for %q:\n%s", name, text)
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
