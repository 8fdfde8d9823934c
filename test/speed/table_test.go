package speed

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"goosefs/roles/bench"
)

// table is a Markdown table. The first row is its heading, and the first cell of each row is the row's label.
type table [][]string

// unmeasured fills a cell that has no figure yet. [complete] keeps it off the page.
const unmeasured = "–"

func (t table) String() string {
	var b strings.Builder
	for i, row := range t {
		fmt.Fprintf(&b, "| %s |\n", strings.Join(row, " | "))
		if i == 0 {
			fmt.Fprintf(&b, "|---|%s\n", strings.Repeat("--:|", len(row)-1))
		}
	}
	return b.String()
}

// parseTable reads the table in a text.
func parseTable(text string) (t table) {
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, "|") || strings.HasPrefix(line, "|---") {
			continue
		}
		cells := strings.Split(strings.ReplaceAll(line, `\|`, "\x00"), "|")
		for i := range cells {
			cells[i] = strings.ReplaceAll(strings.TrimSpace(cells[i]), "\x00", `\|`)
		}
		t = append(t, cells[1:len(cells)-1])
	}
	return t
}

// complete wants each table in a text to have rows, and something in each of their cells.
func complete(text string) error {
	var faults []error
	for paragraph := range strings.SplitSeq(text, "\n\n") {
		t := parseTable(paragraph)
		if len(t) == 1 {
			faults = append(faults, fmt.Errorf("the table %q has no rows", t[0]))
		}
		for i, row := range t {
			if i > 0 && (len(row) != len(t[0]) || slices.ContainsFunc(row, func(cell string) bool { return strings.Trim(cell, "-–—") == "" })) {
				faults = append(faults, fmt.Errorf("the row %q lacks a figure", row))
			}
		}
	}
	if strings.Contains(strings.ToLower(text), "not measured") {
		faults = append(faults, errors.New(`something is "not measured": measure or delete it`))
	}
	return errors.Join(faults...)
}

// set writes a cell, and adds its row and column if they are new.
func (t *table) set(label, column, cell string) {
	j := slices.Index((*t)[0], column)
	if j < 0 {
		j = len((*t)[0])
		(*t)[0] = append((*t)[0], column)
	}
	i := slices.IndexFunc(*t, func(row []string) bool { return row[0] == label })
	if i < 0 {
		i = len(*t)
		*t = append(*t, []string{label})
	}
	for k := range *t {
		for len((*t)[k]) < len((*t)[0]) {
			(*t)[k] = append((*t)[k], unmeasured)
		}
	}
	(*t)[i][j] = cell
}

// samples collects a value a round for each cell of a table, in the order in which the cells first appear.
type samples struct {
	cells  [][2]string // row and column
	values map[[2]string][]float64
}

func (s *samples) add(label, column string, value float64) {
	cell := [2]string{label, column}
	if s.values == nil {
		s.values = make(map[[2]string][]float64)
	}
	if s.values[cell] == nil {
		s.cells = append(s.cells, cell)
	}
	s.values[cell] = append(s.values[cell], value)
}

// medians is the table of the median of each cell.
func (s *samples) medians() table {
	t := table{{""}}
	for _, cell := range s.cells {
		t.set(cell[0], cell[1], whole(middle(s.values[cell])))
	}
	return t
}

// middle is the median.
func middle(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	n := len(sorted)
	return (sorted[(n-1)/2] + sorted[n/2]) / 2
}

// spread is the median of ratios, and their range.
func spread(ratios ...float64) string {
	return fmt.Sprintf("%.2f (%.2f – %.2f)", middle(ratios), slices.Min(ratios), slices.Max(ratios))
}

// whole rounds a rate, and separates its thousands.
func whole(rate float64) string {
	text := strconv.FormatFloat(rate, 'f', 0, 64)
	for at := len(text) - 3; at > 0; at -= 3 {
		text = text[:at] + "," + text[at:]
	}
	return text
}

// machine is when and on what something was measured.
func machine() string {
	model := runtime.GOARCH
	info, _ := os.ReadFile("/proc/cpuinfo")
	if found := regexp.MustCompile(`(?m)^model name\s*: (.+)`).FindSubmatch(info); found != nil {
		model = string(found[1])
	}
	release, _ := os.ReadFile("/proc/sys/kernel/osrelease")
	return fmt.Sprintf("%s, %d processors (%s), Linux %s", time.Now().Format(time.DateOnly), runtime.NumCPU(), model, regexp.MustCompile(`^\d+\.\d+`).Find(release))
}

func mediansOf(rounds int) string {
	if rounds == 1 {
		return "one round"
	}
	return fmt.Sprintf("medians of %d rounds", rounds)
}

func load() string {
	load, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return ""
	}
	return fmt.Sprintf("; load %s", strings.Fields(string(load))[0])
}

// captioned puts a line above a table that says when, on what and how it was measured.
func captioned(how string, t table) string {
	return fmt.Sprintf("%s; %s%s.\n\n%s", machine(), how, load(), t)
}

// label names a line of `goosefs bench files`.
func label(l bench.FilesLine) string {
	return fmt.Sprintf("%s × %d, %s, %s", l.Operation, l.Jobs, l.Phase, l.Unit)
}

// addReport adds the column of a mount that was compared with the local folder: its rate, and the median ratio of the pairs. The folder's
// column is from the first report.
func (t *table) addReport(mount string, r *bench.FilesReport) {
	first := len(*t) == 1
	for _, l := range r.Lines {
		if first {
			t.set(label(l), localDisk, whole(l.Folders[1].Rate.Median))
		}
		t.set(label(l), mount, fmt.Sprintf("%s (%.2f)", whole(l.Folders[0].Rate.Median), l.Ratio.Median))
	}
}

func TestTableOfMedians(t *testing.T) {
	var s samples
	for _, rate := range []float64{9e6, 1234567, 2} {
		s.add("read", "a", rate)
	}
	s.add("write", "b", 999.4)
	const want = "|  | a | b |\n|---|--:|--:|\n| read | 1,234,567 | – |\n| write | – | 999 |\n"
	if got := s.medians().String(); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	if got := parseTable("A caption.\n\n" + want).String(); got != want {
		t.Errorf("read back as\n%s", got)
	}
}

func TestComplete(t *testing.T) {
	const heading = "A caption.\n\n|  | a |\n|---|--:|\n"
	must(t, complete(heading+"| `ls \\| head` | 1 (0.5 – 2) |\n| b | no bucket |\n\n| c | d | e |\n|---|---|---|\n| f | 1 | 2 |\n"))
	for _, rows := range []string{"", "| b | – |\n", "| b | - |\n", "| b | |\n", "| b |\n", "| b | 1 |\n\nNot measured in this release.\n"} {
		if complete(heading+rows) == nil {
			t.Errorf("this counts as complete:\n%s", heading+rows)
		}
	}
}

func TestTableOfReports(t *testing.T) {
	all := table{{""}}
	for i, mount := range []string{"a", "b"} {
		rate := float64(1000 * (i + 1))
		all.addReport(mount, &bench.FilesReport{Lines: []bench.FilesLine{{
			Operation: "read", Jobs: 4, Phase: "cold", Unit: "MB/s", Ratio: &bench.Spread{Median: 0.5},
			Folders: []bench.Series{{Rate: bench.Spread{Median: rate}}, {Rate: bench.Spread{Median: 2 * rate}}},
		}}})
	}
	if want := "| read × 4, cold, MB/s | 2,000 | 1,000 (0.50) | 2,000 (0.50) |\n"; !strings.HasSuffix(all.String(), want) {
		t.Errorf("got\n%swant the row\n%s", all, want)
	}
}
