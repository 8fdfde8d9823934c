package speed

import (
	"cmp"
	"encoding/xml"
	"errors"
	"flag"
	"fmt"
	"html"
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

// headlines are the rows of the page's tables that the headline repeats, each with the column of one peer. They are chosen here, and not
// by how a run turns out. The README has room for eight. One without a title has the label of its row.
var headlines = []struct{ title, section, row, peer string }{
	{"read 30,000 files of 100 KiB from the cache's disk", "training", "30,000 files of 100 KiB, from the cache's disk", "JuiceFS"},
	{"read them again, warm", "training", "30,000 files of 100 KiB, warm", "JuiceFS"},
	{"read a file of 2 GiB from the bucket", "training", "a file of 2 GiB, first read", "JuiceFS"},
	{"read a file of 2 GiB from the cache's disk", "training", "a file of 2 GiB, from the cache's disk", "JuiceFS"},
	{"list a folder of 100,000 files for the first time", "listing", "a folder of 100,000 files", "s5cmd"},
	{"", "chores", "untar", juicefsWriteBack},
	{"write a checkpoint of 2 GiB, until it is stored", "stored", "checkpoint", "s5cmd"},
	{"write 300 files of 3 MiB, until they are stored", "stored", "photos", "s5cmd"},
}

// headline picks its figures from the tables of the page.
func headline(page string) (table, error) {
	all := table{{"seconds", "goosefs", "peer", "the peer is"}}
	for _, h := range headlines {
		_, text, _, err := section(page, h.section)
		if err != nil {
			return nil, err
		}
		from := parseTable(text)
		i := slices.IndexFunc(from, func(row []string) bool { return strings.HasPrefix(row[0], h.row) })
		if i < 0 || !slices.Contains(from[0], "goosefs") {
			return nil, fmt.Errorf("the table %q has no figure of goosefs for %q", h.section, h.row)
		}
		figure := func(column string) string {
			j := slices.Index(from[0], column)
			if j < 0 {
				return "–"
			}
			first, _, _ := strings.Cut(from[i][j], " ")
			return first
		}
		all = append(all, []string{cmp.Or(h.title, from[i][0]), figure("goosefs"), figure(h.peer), h.peer})
	}
	return all, nil
}

// chart draws the headline: a panel for each row, with bars in proportion to its figures.
func chart(headline table) string {
	const panel, names, longest, bar, title, gap = 480, 125, 270, 17, 22, 16
	var body strings.Builder
	top := gap
	for rows := range slices.Chunk(headline[1:], 2) {
		bottom := top
		for i, row := range rows {
			x, y := gap+i*panel, top+title
			fmt.Fprintf(&body, `<text x="%d" y="%d" font-weight="bold">%s, seconds</text>`+"\n", x, top+12, html.EscapeString(row[0]))
			contenders := []struct{ name, colour string }{{"goosefs", ownColour}, {row[3], peerColour}}
			figures := make([]float64, len(contenders))
			for j := range figures {
				figures[j], _ = strconv.ParseFloat(strings.ReplaceAll(row[1+j], ",", ""), 64) // 0 if it was not measured
			}
			for j, c := range contenders {
				if figures[j] == 0 {
					continue
				}
				width := max(1, longest*figures[j]/slices.Max(figures))
				fmt.Fprintf(&body, `<text x="%d" y="%d">%s</text><rect x="%d" y="%d" width="%.0f" height="%d" fill="%s"/><text x="%.0f" y="%d">%s</text>`+"\n",
					x, y+11, c.name, x+names, y, width, bar-4, c.colour, float64(x+names+5)+width, y+11, row[1+j])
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
		publish(path, "headline", figures.String()),
		publish(filepath.Join(docs, "..", "README.md"), "headline", figures.String()),
		os.WriteFile(filepath.Join(docs, "internals", "performance.svg"), []byte(chart(figures)), 0o644))
}

var update = flag.Bool("update", false, "derive the headline, the chart and the README's figures from the tables of docs/internals/performance.md again")

// README, headline and chart must show the figures of the page's tables.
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
		if text != figures.String() {
			t.Errorf("%s has\n%sbut the tables say\n%s%s", name, text, figures, remedy)
		}
	}
	if readText(t, "../../docs/internals/performance.svg") != chart(figures) {
		t.Errorf("docs/internals/performance.svg shows other figures: %s", remedy)
	}
}

// A part's new figure reaches the headline, the chart and the README, also if no peer was measured.
func TestReportUpdatesHeadline(t *testing.T) {
	root := t.TempDir()
	must(t, os.MkdirAll(root+"/docs/internals", 0o755))
	for _, name := range []string{"/README.md", "/docs/internals/performance.md"} {
		must(t, os.WriteFile(root+name, []byte(readText(t, "../.."+name)), 0o644))
	}
	settings{docs: root + "/docs"}.report(t, "training", captioned("one round", madeUpTraining(76.54, "goosefs")))

	const row = "| read a file of 2 GiB from the cache's disk | 76.54 | – | JuiceFS |\n"
	for name, want := range map[string]string{"/README.md": row, "/docs/internals/performance.md": row, "/docs/internals/performance.svg": ">76.54<"} {
		if text := readText(t, root+name); !strings.Contains(text, want) {
			t.Errorf("%s lacks %q:\n%s", name, want, text)
		}
	}
	must(t, xml.Unmarshal([]byte(readText(t, root+"/docs/internals/performance.svg")), new(struct{})))

	page := readText(t, root+"/docs/internals/performance.md")
	for _, half := range []table{nil, madeUpTraining(1, "JuiceFS")} {
		if publishPart(root+"/docs", "training", half.String()) == nil || readText(t, root+"/docs/internals/performance.md") != page {
			t.Errorf("the page took a table without goosefs's figure:\n%s", half)
		}
	}
}
