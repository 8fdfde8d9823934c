package speed

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"goosefs/test/s3test"
	"goosefs/test/standin"
)

// startListedBucket serves objects that only exist in listings. A request takes a delay, and a full page three times that.
func startListedBucket(t *testing.T, objects s3test.Objects, delay time.Duration) (url string, requests *atomic.Int64) {
	listed, requests := s3test.List(t, objects), new(atomic.Int64)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		answer := httptest.NewRecorder()
		listed.ServeHTTP(answer, r)
		entries := bytes.Count(answer.Body.Bytes(), []byte("<Contents>")) + bytes.Count(answer.Body.Bytes(), []byte("<CommonPrefixes>"))
		time.Sleep(delay + 2*delay*time.Duration(entries)/1000)
		maps.Copy(w.Header(), answer.Header())
		w.WriteHeader(answer.Code)
		w.Write(answer.Body.Bytes())
	}))
	t.Cleanup(server.Close)
	exportBucket(t, server.URL)
	return server.URL, requests
}

func (s settings) mountBucket(t *testing.T, dir, cache string, flags ...string) (pid string) {
	pid = serve(t, mountedAt(dir), s.program, append(append([]string{"mount", "--foreground", "--cache", cache}, flags...), "s3://bucket/", dir)...)
	served{dir, []string{pid}}.settle(t)
	return pid
}

// countNames reads a directory without keeping its names, and returns how long the first one took.
func countNames(t *testing.T, dir string, want int) (first time.Duration) {
	began, count := time.Now(), 0
	f, err := os.Open(dir)
	must(t, err)
	defer f.Close()
	for most := 1; ; most = 1000 {
		names, err := f.Readdirnames(most)
		if count += len(names); first == 0 {
			first = time.Since(began)
		}
		if err == io.EOF && count == want {
			return first
		}
		if err != nil {
			t.Fatalf("after %d of %d names: %v", count, want, err)
		}
	}
}

// firstLine returns the first line that a program prints, as soon as it is there. The program is killed at the end of the test.
func firstLine(t testing.TB, name string, args ...string) []byte {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() { cmd.Wait() })
	line, err := bufio.NewReader(out).ReadBytes('\n')
	if err != nil {
		t.Fatalf("%s printed no line: %v", cmd, err)
	}
	return line
}

func flatFolder(names int) s3test.Generated {
	return s3test.Generated{Count: names, Key: func(i int) string { return fmt.Sprintf("in/%08d.bin", i) }}
}

func (s settings) scaled(n int) int {
	if s.quick {
		return n / 20
	}
	return n
}

// TestListing is the part of `make bench` about the time until a program has the names of a distant bucket.
func TestListing(t *testing.T) {
	s := said(t)
	if s.program == "" {
		t.Skip("make bench runs it")
	}
	folders, names, rounds := s.scaled(4000), s.scaled(100_000), cmp.Or(s.rounds, 3)
	tree := s3test.Generated{Count: 2 * folders, Key: func(i int) string { return fmt.Sprintf("in/p%03d/c%05d/%07d.bin", i/200, i/2, i) }}
	s5cmd := installed(t, s5cmdProgram)
	var seconds, requests samples
	measure := func(row, side string, objects s3test.Generated, prepare func(t *testing.T, url string) (run func())) {
		t.Run(row+", "+side, func(t *testing.T) {
			url, asked := startListedBucket(t, objects, 100*time.Millisecond)
			run := prepare(t, url)
			before, began := asked.Load(), time.Now()
			run()
			seconds.add(row, side, time.Since(began).Seconds())
			requests.add(row, side, float64(asked.Load()-before))
		})
	}
	mounted := func(run func(t *testing.T, dir string)) func(*testing.T, string) func() {
		return func(t *testing.T, _ string) func() {
			dir, cache := mountPoint(t)
			s.mountBucket(t, dir, cache)
			return func() { run(t, dir+"/in") }
		}
	}
	unmounted := func(run func(t testing.TB, name string, args ...string) []byte) func(*testing.T, string) func() {
		return func(t *testing.T, url string) func() {
			return func() { run(t, s5cmd, "--endpoint-url", url, "ls", "s3://bucket/in/*") }
		}
	}
	treeRow, flatRow := "a walk of "+whole(float64(folders))+" small folders", "a folder of "+whole(float64(names))+" files"
	firstRow := "the first name of " + flatRow
	for range rounds {
		measure(treeRow, "goosefs", tree, mounted(func(t *testing.T, dir string) {
			if found := bytes.Count(command(t, "find", dir, "-type", "f"), []byte("\n")); found != tree.Count {
				t.Errorf("find has %d files", found)
			}
		}))
		measure(treeRow, "s5cmd", tree, unmounted(command))
		measure(firstRow, "goosefs", flatFolder(names), mounted(func(t *testing.T, dir string) { firstLine(t, "ls", "-U", dir) }))
		measure(firstRow, "s5cmd", flatFolder(names), unmounted(firstLine))
		measure(flatRow, "goosefs", flatFolder(names), mounted(func(t *testing.T, dir string) { countNames(t, dir, names) }))
		measure(flatRow, "s5cmd", flatFolder(names), unmounted(command))
	}
	all := table{{"seconds (requests)"}}
	for _, cell := range seconds.cells {
		all.set(cell[0], cell[1], fmt.Sprintf("%.1f (%.0f)", middle(seconds.values[cell]), middle(requests.values[cell])))
	}
	s.report(t, "listing", captioned(mediansOf(rounds), all))
}

// TestHugeFolder is the part of `make bench` that reads folders of one and ten million names through a new mount, from a near bucket.
func TestHugeFolder(t *testing.T) {
	s := said(t)
	if s.program == "" {
		t.Skip("make bench runs it")
	}
	all := table{{"names"}}
	var least time.Duration
	for _, names := range []int{s.scaled(1_000_000), s.scaled(10_000_000)} {
		row := whole(float64(names))
		t.Run(row, func(t *testing.T) {
			_, requests := startListedBucket(t, flatFolder(names), 0)
			dir, cache := mountPoint(t)
			pid := s.mountBucket(t, dir, cache)
			began := time.Now()
			kB := mostMemory(t, pid, func() { countNames(t, dir+"/in", names) })
			took := time.Since(began)
			if least = cmp.Or(least, took); took > 12*least || kB > 1_000_000 {
				t.Errorf("%s for ten times the names of %s, with %d kB", took, least, kB)
			}
			all.set(row, "seconds", fmt.Sprintf("%.0f", took.Seconds()))
			all.set(row, "requests", whole(float64(requests.Load())))
			all.set(row, "memory of all processes, MB", whole(float64(kB/1000)))
		})
	}
	s.report(t, "huge folder", captioned("one round", all))
}

// walkers are programs that go through a table of 10 years, 12 months and 10 days, with two files a day. $0 is its folder, and $1 is Python.
func walkers() []walker {
	const hive = `import pyarrow.dataset as d; print(d.dataset(sys.argv[1], partitioning="hive").count_rows(filter=(d.field("y") == 3) & (d.field("m") == 11)))`
	const duck = `import duckdb; print(duckdb.read_parquet(sys.argv[1] + "/*/*/*/*", hive_partitioning=True).filter("y=3 and m=11").count("*").fetchone()[0])`
	python := func(code string) string { return `"$1" -c 'import sys; ` + code + `' "$0"` }
	return []walker{
		{"`find`", `find "$0" -type f | wc -l`, "2400", 20},
		{"`du`", `du -a "$0" | wc -l`, "3731", 20},
		{"Python's `glob`", python(`import glob; print(len(glob.glob(sys.argv[1] + "/*/*/*/*.parquet")))`), "2400", 20},
		{"`find -maxdepth 2`", `find "$0" -maxdepth 2 | wc -l`, "131", 20},
		{"`ls \\| head`", `ls "$0" | head -n 1`, "y=0", 4},
		{"pyarrow, one month", python(hive), "20", 80},
		{"DuckDB, one month", python(duck), "20", 80},
		{"`rm -r` of half the table", `rm -r "$0" && echo removed`, "removed", 0},
	}
}

type walker struct {
	name, script, prints string
	most                 int // listings; 0: those of the removals count, too
}

// TestWalkers is the part of `make bench` that counts the listings of programs: in a new mount, and after a remount.
func TestWalkers(t *testing.T) {
	s := said(t)
	if s.program == "" {
		t.Skip("make bench runs it")
	}
	python := installed(t, pythonProgram)
	if try(python, "-c", "import pyarrow, duckdb") != nil {
		t.Fatalf("this part needs pyarrow and duckdb, which %s lacks: run test/speed/peers, or install them", python)
	}
	parquet := command(t, python, "-c", `import sys, io, pyarrow as a, pyarrow.parquet as p; p.write_table(a.table({"v": [1]}), b := io.BytesIO()); sys.stdout.buffer.write(b.getvalue())`)
	all := table{{"LIST requests"}}
	for _, w := range walkers() {
		bucket := standin.New(standin.Store("amazon"))
		for i := range 2400 {
			bucket.Put(fmt.Sprintf("table/y=%d/m=%d/d=%d/part-%d.parquet", i/240, i/20%12+1, i/2%10+1, i%2), parquet)
		}
		server := httptest.NewServer(forward(bucket))
		exportBucket(t, server.URL)
		dir, cache := mountPoint(t)
		for _, when := range []string{"cold", "after a remount"} {
			t.Run(w.name+", "+when, func(t *testing.T) {
				s.mountBucket(t, dir, cache, "-o", "rw")
				script := w.script
				if w.most == 0 && when == "cold" { // half of the table each time
					script = strings.Replace(script, `"$0"`, `"$0"/y=[0-4]`, 1)
				}
				before := bucket.Asked(standin.List)
				if got := strings.TrimSpace(string(command(t, "sh", "-c", script, dir+"/table", python))); got != w.prints {
					t.Errorf("it prints %q", got)
				}
				requests := bucket.Asked(standin.List) - before
				if all.set(w.name, when, fmt.Sprint(requests)); w.most > 0 && requests > w.most {
					t.Errorf("%d requests, want at most %d", requests, w.most)
				}
			})
		}
		server.Close()
	}
	s.report(t, "walkers", captioned("one round", all))
}

// forward serves a stand-in.
func forward(to http.RoundTripper) http.Handler {
	return &httputil.ReverseProxy{Transport: to, Rewrite: func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", r.In.Host }}
}
