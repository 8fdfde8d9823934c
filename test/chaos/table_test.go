package chaos

import (
	"fmt"
	"os"
	"strings"
	"time"

	"goosefs/test/model"
)

// table is what became of all stories, by fault.
type table struct {
	rows []*row
}

type row struct {
	fault                         fault
	injected, histories           int
	operations, open, refused     int
	illegal, undecided, otherwise int
	gap                           time.Duration
}

func (t *table) add(f fault, r result) {
	w := t.row(f)
	w.histories++
	w.injected += r.injected
	w.operations += r.acked
	w.open += r.open
	w.refused += r.refused
	w.gap = max(w.gap, r.gap)
	switch {
	case r.verdict == model.Illegal:
		w.illegal++
	case r.verdict == model.Undecided && r.acked > 0:
		w.undecided++
	case r.err != nil:
		w.otherwise++
	}
}

func (t *table) row(f fault) *row {
	for _, w := range t.rows {
		if w.fault.name == f.name {
			return w
		}
	}
	t.rows = append(t.rows, &row{fault: f})
	return t.rows[len(t.rows)-1]
}

func (t *table) total() (all row) {
	for _, w := range t.rows {
		all.injected += w.injected
		all.histories += w.histories
		all.operations += w.operations
		all.open += w.open
		all.refused += w.refused
		all.illegal += w.illegal
		all.undecided += w.undecided
		all.otherwise += w.otherwise
		all.gap = max(all.gap, w.gap)
	}
	return all
}

func (t *table) String() string {
	var b strings.Builder
	line := func(name string, w row) {
		fmt.Fprintf(&b, "%-18s %8d %9d %10d %7d %9d %5d %7d %7d %6.1f s  %s\n", name, w.injected, w.histories, w.operations, w.illegal, w.undecided, w.otherwise, w.open, w.refused, w.gap.Seconds(), w.fault.what)
	}
	fmt.Fprintf(&b, "%-18s %8s %9s %10s %7s %9s %5s %7s %7s %8s  %s\n", "fault", "injected", "histories", "operations", "illegal", "undecided", "other", "unknown", "refused", "gap", "what happens")
	for _, w := range t.rows {
		line(w.fault.name, *w)
	}
	line("all", t.total())
	return b.String()
}

// publish puts text into a document, between the marks of that name.
func publish(path, name, text string) error {
	document, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	begin, end := fmt.Sprintf("<!-- %s -->\n", name), fmt.Sprintf("<!-- end of %s -->", name)
	head, rest, found := strings.Cut(string(document), begin)
	_, tail, closed := strings.Cut(rest, end)
	if !found || !closed {
		return fmt.Errorf("%s has no place %q", path, strings.TrimSpace(begin))
	}
	return os.WriteFile(path, []byte(head+begin+text+end+tail), 0o644)
}
