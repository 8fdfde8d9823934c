package speed

import (
	"cmp"
	"encoding/xml"
	"errors"
	"flag"
	"fmt"
	"html"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// The columns that several tables share.
const (
	goosefsRemote    = "goosefs, remote"
	goosefsWritable  = "goosefs, `-o rw`"
	localDisk        = "local disk"
	juicefsWriteBack = "JuiceFS, write-back"
)

// The chart's colours for goosefs and for its peer.
const ownColour, peerColour = "#0969da", "#bc4c00"

// subjects are the tables that compare goosefs with other programs, and what the headline calls them.
var subjects = []struct{ section, title string }{
	{"training", "training"}, {"cached", "cached files"}, {"first", "first reads from nginx"}, {"chores", "small files"}, {"workday", "large files"},
	{"listing", "listing"}, {"stored", "until stored"}, {"writes", "writes"}, {"proxy", "S3 proxy"},
}

// headlines are the rows that the headline always repeats. They are chosen here, and not by how a run turns out. The README has room for
// eight, and the last is the worst row of all [subjects].
var headlines = []struct{ title, section, row string }{
	{"read 30,000 files of 100 KiB from the cache's disk", "training", "30,000 files of 100 KiB, from the cache's disk"},
	{"read them again, warm", "training", "30,000 files of 100 KiB, warm"},
	{"read a file of 2 GiB from the bucket", "training", "a file of 2 GiB, first read"},
	{"list a folder of 100,000 files for the first time", "listing", "a folder of 100,000 files"},
	{"untar 3,000 files", "chores", "untar 3,000 files"},
	{"write 8,000 files of 30 KiB, until they are stored", "stored", "outputs: 8,000 × 30 KiB"},
	{"write a checkpoint of 2 GiB, until it is stored", "stored", "checkpoint: 1 × 2 GiB"},
}

const worstMark = " (our worst row)"

// comparison is a row of a table, reduced to the column "goosefs" and that of the best peer.
type comparison struct {
	title, section, row, date string
	own, best, peer           string  // the two figures, and the peer's name
	ratio                     float64 // of goosefs's time to the peer's
}

// comparisons reads a table of [subjects]. Its figures are seconds if its heading says so, and otherwise rates. Every column is a peer but
// the local disk and those of goosefs.
func comparisons(text string) (all []comparison, err error) {
	from := parseTable(text)
	if len(from) == 0 || !slices.Contains(from[0], "goosefs") {
		return nil, errors.New("there are no figures of goosefs")
	}
	if err := complete(text); err != nil {
		return nil, err
	}
	date, _, _ := strings.Cut(text, ",")
	for _, row := range from[1:] {
		c := comparison{row: row[0], date: date}
		own, best := 0.0, math.Inf(1)
		for j, column := range from[0] {
			if j == 0 || column == localDisk || column != "goosefs" && strings.HasPrefix(column, "goosefs") {
				continue
			}
			figure, _, _ := strings.Cut(row[j], " ")
			took, err := strconv.ParseFloat(strings.ReplaceAll(figure, ",", ""), 64)
			if err != nil || took <= 0 {
				return nil, fmt.Errorf("%q of %s is %q, which cannot be compared", c.row, column, row[j])
			}
			if strings.HasPrefix(from[0][0], "seconds") {
				figure += " s"
			} else {
				took = 1 / took
			}
			if column == "goosefs" {
				own, c.own = took, figure
			} else if took < best {
				best, c.best, c.peer = took, figure, column
			}
		}
		if c.peer == "" {
			return nil, errors.New("there are no figures of a peer")
		}
		c.ratio = own / best
		all = append(all, c)
	}
	return all, nil
}

// headline picks the rows of [headlines] from the tables of the page, and the row in which goosefs is furthest behind its best peer.
func headline(page string) (picked []comparison, err error) {
	var all []comparison
	for _, s := range subjects {
		_, text, _, err := section(page, s.section)
		if err != nil {
			return nil, err
		}
		rows, err := comparisons(text)
		if err != nil {
			return nil, fmt.Errorf("the table %q: %w", s.section, err)
		}
		for _, c := range rows {
			c.section, c.title = s.section, s.title+": "+c.row
			all = append(all, c)
		}
	}
	worst := slices.MaxFunc(all, func(a, b comparison) int { return cmp.Compare(a.ratio, b.ratio) })
	for _, h := range headlines {
		i := slices.IndexFunc(all, func(c comparison) bool { return c.section == h.section && c.row == h.row })
		if i < 0 {
			return nil, fmt.Errorf("the table %q has no row %q", h.section, h.row)
		}
		c := all[i]
		if c.title = h.title; all[i] == worst {
			worst = c
		}
		picked = append(picked, c)
	}
	if !slices.Contains(picked, worst) {
		picked = append(picked, worst)
	}
	picked[slices.Index(picked, worst)].title += worstMark
	return picked, nil
}

// headlineText is the table of the headline, below the dates of its figures.
func headlineText(rows []comparison) string {
	all := table{{"", "goosefs", "best peer", "the peer is", "goosefs's time, to the peer's"}}
	var dates []string
	for _, c := range rows {
		all, dates = append(all, []string{c.title, c.own, c.best, c.peer, fmt.Sprintf("%.2f", c.ratio)}), append(dates, c.date)
	}
	return fmt.Sprintf("Measured %s.\n\n%s", strings.Join(slices.Compact([]string{slices.Min(dates), slices.Max(dates)}), " to "), all)
}

// chart draws the headline: a panel for each row, with bars in proportion to its figures.
func chart(headline []comparison) string {
	const panel, names, longest, bar, title, gap = 560, 125, 340, 17, 22, 16
	var body strings.Builder
	top := gap
	for rows := range slices.Chunk(headline, 2) {
		bottom := top
		for i, row := range rows {
			x, y := gap+i*panel, top+title
			fmt.Fprintf(&body, `<text x="%d" y="%d" font-weight="bold">%s</text>`+"\n", x, top+12, html.EscapeString(row.title))
			ratio := row.ratio
			if !strings.HasSuffix(row.own, " s") { // rates
				ratio = 1 / ratio
			}
			for _, c := range []struct {
				name, colour, figure string
				length               float64
			}{{"goosefs", ownColour, row.own, ratio}, {row.peer, peerColour, row.best, 1}} {
				width := max(1, longest*c.length/max(ratio, 1))
				fmt.Fprintf(&body, `<text x="%d" y="%d">%s</text><rect x="%d" y="%d" width="%.0f" height="%d" fill="%s"/><text x="%.0f" y="%d">%s</text>`+"\n",
					x, y+11, c.name, x+names, y, width, bar-4, c.colour, float64(x+names+5)+width, y+11, c.figure)
				y += bar
			}
			bottom = max(bottom, y)
		}
		top = bottom + gap
	}
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d" font-family="Helvetica, Arial, sans-serif" font-size="12" fill="#1f2328">`+
		"\n"+`<rect width="100%%" height="100%%" fill="#fff"/>`+"\n%[3]s</svg>\n", 2*panel+gap, top, body.String())
}

// publishHeadline writes what is derived from the tables of the page: its headline, its chart, and the figures of the README.
func publishHeadline(docs string) error {
	path := filepath.Join(docs, "internals", "performance.md")
	page, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	figures, err := headline(string(page))
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return errors.Join(
		publish(path, "headline", headlineText(figures)),
		publish(filepath.Join(docs, "..", "README.md"), "headline", headlineText(figures)),
		os.WriteFile(filepath.Join(docs, "internals", "performance.svg"), []byte(chart(figures)), 0o644))
}

var update = flag.Bool("update", false, "derive the headline, the chart and the README's figures from the tables of docs/internals/performance.md again")

// README, headline and chart must show the figures of the page's tables, and among them the worst.
func TestHeadlineIsCurrent(t *testing.T) {
	if *update {
		must(t, publishHeadline("../../docs"))
	}
	const remedy = "run go test ./test/speed -run TestHeadlineIsCurrent -update"
	figures, err := headline(readText(t, "../../docs/internals/performance.md"))
	must(t, err)
	for _, name := range []string{"README.md", "docs/internals/performance.md"} {
		_, text, _, err := section(readText(t, "../../"+name), "headline")
		must(t, err)
		if text != headlineText(figures) || strings.Count(text, worstMark) != 1 {
			t.Errorf("%s has\n%sbut the tables say\n%s%s", name, text, headlineText(figures), remedy)
		}
	}
	if readText(t, "../../docs/internals/performance.svg") != chart(figures) {
		t.Errorf("docs/internals/performance.svg shows other figures: %s", remedy)
	}
}

// A part's new figure reaches the headline, the chart and the README, and a table without its peer reaches none of them.
func TestReportUpdatesHeadline(t *testing.T) {
	root := t.TempDir()
	must(t, os.MkdirAll(root+"/docs/internals", 0o755))
	for _, name := range []string{"/README.md", "/docs/internals/performance.md"} {
		must(t, os.WriteFile(root+name, []byte(readText(t, "../.."+name)), 0o644))
	}
	settings{docs: root + "/docs"}.report(t, "training", captioned("one round", madeUpTraining(76.54, "goosefs", "JuiceFS")))

	const row = "| read a file of 2 GiB from the bucket | 76.54 s | 76.54 s | JuiceFS | 1.00 |\n"
	for name, want := range map[string]string{"/README.md": row, "/docs/internals/performance.md": row, "/docs/internals/performance.svg": ">76.54 s<"} {
		if text := readText(t, root+name); !strings.Contains(text, want) {
			t.Errorf("%s lacks %q:\n%s", name, want, text)
		}
	}
	must(t, xml.Unmarshal([]byte(readText(t, root+"/docs/internals/performance.svg")), new(struct{})))

	page := readText(t, root+"/docs/internals/performance.md")
	holed := madeUpTraining(1, "goosefs", "JuiceFS")
	holed.set("another row", "goosefs", "1")
	for _, half := range []table{nil, madeUpTraining(1, "JuiceFS"), madeUpTraining(1, localDisk, "goosefs"), holed, holed[:2]} {
		if publishPart(root+"/docs", "training", half.String()) == nil || readText(t, root+"/docs/internals/performance.md") != page {
			t.Errorf("the page took an incomplete table:\n%s", half)
		}
	}
}

// The worst row is found in any table, among times and rates, and appears once.
func TestHeadlineHasWorstRow(t *testing.T) {
	page := readText(t, "../../docs/internals/performance.md")
	for _, c := range []struct {
		section string
		figures table
		want    string
		rows    int
	}{
		{
			"workday", table{{"seconds", localDisk, "goosefs", "goosefs, cluster", "a", "b"}, {"x", "0.1", "1", "90,000", "9", "9"}, {"y", "0.1", "9,000 (3)", "1", "3 (1)", "2 (1)"}},
			"| large files: y (our worst row) | 9,000 s | 2 s | b | 4500.00 |", len(headlines) + 1,
		},
		{
			"writes", table{{"", "goosefs", "a", "b", localDisk}, {"x, MB/s", "90,000", "1", "1", "no bucket"}, {"y, MB/s", "2", "9,000", "3", "90,000"}},
			"| writes: y, MB/s (our worst row) | 2 | 9,000 | a | 4500.00 |", len(headlines) + 1,
		},
		{
			"chores", table{{"seconds", "goosefs", "a"}, {"untar 3,000 files", "9,000", "2"}},
			"| untar 3,000 files (our worst row) | 9,000 s | 2 s | a | 4500.00 |", len(headlines),
		},
	} {
		before, _, after, err := section(page, c.section)
		must(t, err)
		rows, err := headline(before + captioned("one round", c.figures) + after)
		must(t, err)
		if text := headlineText(rows); !strings.Contains(text, c.want) || strings.Count(text, worstMark) != 1 || len(rows) != c.rows {
			t.Errorf("got\n%swant %d rows, with\n%s", text, c.rows, c.want)
		}
	}
}
