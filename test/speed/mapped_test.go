package speed

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// mappings are ways in which a mapped model is read.
var mappings = []struct {
	name   string
	tensor int // bytes that are read in order; what begins where is shuffled
}{
	{"tensors of 16 MiB, shuffled", 16 << 20},
	{"tensors of 1 MiB, shuffled", 1 << 20},
	{"pages, shuffled", 4 << 10},
}

// TestMapped is the part of `make bench-long` about large files that are mapped, as programs load models: what nobody has read before
// is read through page faults, and by read in order.
func TestMapped(t *testing.T) {
	s := said(t)
	if s.program == "" {
		t.Skip("make bench runs it")
	}
	size, rounds := "512MiB", 5
	if s.quick {
		size, rounds = "256MiB", 1
	}
	source := publicDir(t)
	command(t, s.program, "bench", "files", "--lay", filepath.Join(source, "bench"), "--size", size, "--files", "1")
	for round := range rounds {
		for i := range 1 + len(mappings) {
			must(t, os.Link(filepath.Join(source, "bench", "large"), filepath.Join(source, fmt.Sprint("model", round, i))))
		}
	}
	near := nginx(t, source)
	var b strings.Builder
	fmt.Fprintf(&b, "%s; files of %s.\n\n| | in order by read, s |", machine(), size)
	columns := "|---|--:|"
	for _, m := range mappings {
		fmt.Fprintf(&b, " %s | part |", m.name)
		columns += "--:|--:|"
	}
	b.WriteString("\n" + columns + "\n")
	for _, p := range places {
		url := near
		if p.late > 0 {
			url = relay(t, near, p.far)
		}
		dir := goosefs(s.program, "goosefs").mount(t, url)
		took := make([][]float64, 1+len(mappings))
		for round := range rounds {
			for i := range took {
				name, began := filepath.Join(dir, fmt.Sprint("model", round, i)), time.Now()
				if i == 0 {
					_, err := readAll(name)
					must(t, err)
					took[i] = append(took[i], time.Since(began).Seconds())
					continue
				}
				seconds, err := strconv.ParseFloat(strings.TrimSpace(string(command(t, "python3", "-c", readMapped, name, strconv.Itoa(mappings[i-1].tensor)))), 64)
				must(t, err)
				took[i] = append(took[i], seconds)
			}
		}
		fmt.Fprintf(&b, "| nginx%s | %.2f |", p.name, middle(took[0]))
		for i, mapped := range took[1:] {
			parts := make([]float64, rounds)
			for round := range parts {
				parts[round] = mapped[round] / took[0][round]
			}
			fmt.Fprintf(&b, " %.2f | %.2f (%.2f – %.2f) |", middle(mapped), middle(parts), slices.Min(parts), slices.Max(parts))
			what := "a new file, mapped and read in pieces of " + whole(float64(mappings[i].tensor>>10)) + " KiB" + p.name
			s.reached(t, what, fmt.Sprintf("%.2f", middle(parts)))
		}
		b.WriteString("\n")
	}
	t.Log("\n" + b.String())
}

// readMapped maps a file, and looks at all of its pages, tensor by tensor. It prints the seconds that this takes. It is a process of its own: a page fault stops all of this
// one, in which the relay is.
const readMapped = `
import mmap, os, random, sys, time
tensor = int(sys.argv[2])
tensors = list(range(0, os.path.getsize(sys.argv[1]), tensor))
random.Random(1).shuffle(tensors)
began = time.monotonic()
with open(sys.argv[1], "rb") as f, mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ) as data:
    for begin in tensors:
        for page in range(begin, min(begin + tensor, len(data)), 4096):
            data[page]
print(time.monotonic() - began)
`
