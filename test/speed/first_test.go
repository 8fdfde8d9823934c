package speed

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"
)

// places are where the server is.
var places = [2]struct {
	name string
	far
}{
	{name: ""},
	{name: ", 40 ms away", far: far{late: 40 * time.Millisecond}},
}

// TestFirst is the part of `make bench` about files of a web server that no cache has yet. Each round reads other names, by curl and through
// each mount. From afar it reads only one by one: [TestTraining] has the other cases.
func TestFirst(t *testing.T) {
	s := said(t)
	if s.program == "" {
		t.Skip("make bench runs it")
	}
	const rounds = 3
	mib, scattered, ordered := 256, 80, 25
	if s.quick {
		mib, scattered, ordered = 16, 8, 4
	}
	home := publicDir(t)
	source := filepath.Join(home, "source")
	must(t, os.Mkdir(source, 0o755))
	command(t, s.program, "bench", "files", "--lay", filepath.Join(source, "bench"), "--size", fmt.Sprint(mib, "MiB"), "--files", "1")
	small := filepath.Join(source, smallFiles(t, filepath.Join(source, "bench"), 1)[0])
	for round := range rounds {
		must(t, os.Link(filepath.Join(source, "bench", "large"), filepath.Join(source, fmt.Sprint("large-", round))))
	}
	near := nginx(t, source)

	var rates samples
	for i, p := range places {
		url := near
		if p.late > 0 {
			url = relay(t, near, p.far)
		}
		var together, inOrder [rounds][]string
		for round := range rounds {
			together[round] = linkFiles(t, small, source, fmt.Sprint("together-", i, "-", round), scattered)
			inOrder[round] = linkFiles(t, small, source, fmt.Sprint("ordered-", i, "-", round), ordered)
		}
		t.Run("nginx"+p.name, func(t *testing.T) {
			all := slices.DeleteFunc(s.mounts(source), func(m mountable) bool { return m.copies })
			dirs := make([]string, len(all))
			for j, m := range all {
				dirs[j] = m.mount(t, url)
			}
			for round := range rounds {
				readSmall := func(way string, names []string, readers int) {
					row := "small files, " + way + p.name + ", files/s"
					rates.add(row, "curl", curlFiles(t, url, names, readers))
					for j, m := range all {
						rates.add(row, m.name, listAndRead(t, dirs[j], filepath.Dir(names[0]), readers))
					}
				}
				if p.late == 0 {
					large, row := fmt.Sprint("large-", round), "large file, MB/s"
					rates.add(row, "curl", curlLarge(t, url+large))
					for j, m := range all {
						warmMemory(t, home, int64(mib)<<20)
						rates.add(row, m.name, rate(t, filepath.Join(dirs[j], large)))
					}
					readSmall("8 at once", together[round], 8)
				}
				readSmall("one by one", inOrder[round], 1)
			}
		})
	}
	if len(rates.cells) > 0 {
		how := fmt.Sprintf("medians of %d rounds; a file of %d MiB, %d files at once and %d one by one, of 100 KiB each", rounds, mib, scattered, ordered)
		s.report(t, "first", captioned(how, rates.medians()))
	}
}

// linkFiles gives a file so many names in a new folder of the source, and returns them.
func linkFiles(t *testing.T, file, source, folder string, count int) (names []string) {
	must(t, os.Mkdir(filepath.Join(source, folder), 0o755))
	for i := range count {
		names = append(names, fmt.Sprintf("%s/f%03d", folder, i))
		must(t, os.Link(file, filepath.Join(source, names[i])))
	}
	return names
}

// listAndRead lists a folder and reads its files, and returns files a second.
func listAndRead(t *testing.T, dir, folder string, readers int) float64 {
	began := time.Now()
	entries, err := os.ReadDir(filepath.Join(dir, folder))
	must(t, err)
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	readFiles(t, filepath.Join(dir, folder), names, readers)
	return float64(len(names)) / time.Since(began).Seconds()
}

func curlLarge(t *testing.T, url string) float64 {
	began := time.Now()
	size, err := strconv.ParseFloat(string(command(t, "curl", "-sfo", "/dev/null", "-w", "%{size_download}", url)), 64)
	must(t, err)
	return size / time.Since(began).Seconds() / 1e6
}

// curlFiles is so many processes with a share of the files each.
func curlFiles(t *testing.T, url string, small []string, processes int) float64 {
	began := time.Now()
	var wg sync.WaitGroup
	for part := range slices.Chunk(small, (len(small)+processes-1)/processes) {
		args := []string{"-sf"}
		for _, name := range part {
			args = append(args, "-o", "/dev/null", url+name)
		}
		wg.Go(func() {
			if err := exec.Command("curl", args...).Run(); err != nil {
				t.Errorf("curl: %v", err)
			}
		})
	}
	wg.Wait()
	return float64(len(small)) / time.Since(began).Seconds()
}
