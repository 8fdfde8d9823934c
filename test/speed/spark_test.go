package speed

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"goosefs/test/engines"
	"goosefs/test/program"
)

// TestSpark is the part of `make bench` that holds Spark's scan of a cached table by gfs:// against its scan of the same files on the local
// disk (test/clients/java/spark/Scan.java). The second cluster's worker counts as that of another host, so its bytes come by streams.
func TestSpark(t *testing.T) {
	s := said(t)
	if s.program == "" {
		t.Skip("make bench runs it")
	}
	rows, seconds := 10_000_000, 35
	if s.quick {
		rows, seconds = 500_000, 1
	}
	source := publicDir(t)
	local, remote := startCluster(t, s.program, source), startCluster(t, s.program, source)
	local.worker(t, "worker", "here")
	remote.worker(t, "worker", "elsewhere")
	folder, near, far := filepath.Join(source, "table"), "gfs://"+local.master+"/table", "gfs://"+remote.master+"/table"

	spark := engines.Spark.Command(t, "Scan", "-Xms2g", "-Xmx2g", "-XX:+UseParallelGC", "-Dgoosefs.locality.node=here", "Scan", fmt.Sprint(rows), fmt.Sprint(seconds), folder, near, far)
	var log program.Output
	spark.Stderr, spark.SysProcAttr = &log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cached, err := spark.StdinPipe()
	must(t, err)
	out, err := spark.StdoutPipe()
	must(t, err)
	must(t, spark.Start())
	defer spark.Process.Kill()
	var times samples
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if lines.Text() == "written" {
			for _, c := range []*cluster{local, remote} {
				command(t, s.program, append([]string{"fs", "load", "/table", "-Dgoosefs.user.file.metadata.sync.interval=0"}, c.shared...)...)
			}
			must(t, cached.Close())
		} else if cells := strings.Split(lines.Text(), "\t"); len(cells) == 3 {
			took, err := strconv.ParseFloat(cells[2], 64)
			must(t, err)
			times.add(cells[0], cells[1], 1000*took)
		}
	}
	if err := spark.Wait(); err != nil {
		t.Fatalf("%v\n%s", err, log.Tail(60))
	}

	scans, rounds := table{{"scan", "local files, ms", "`gfs://`, ms", "time, to local files (min – max)", "the same without short circuit"}}, 0
	for _, query := range []string{"all columns", "one column"} {
		of := func(address string) []float64 { return times.values[[2]string{query, address}] }
		ratio := func(address string) string {
			var ratios []float64
			for i, took := range of(address) {
				ratios = append(ratios, took/of(folder)[i])
			}
			return spread(ratios...)
		}
		scans, rounds = append(scans, []string{query, whole(middle(of(folder))), whole(middle(of(near))), ratio(near), ratio(far)}), len(of(folder))
	}
	files, err := filepath.Glob(filepath.Join(folder, "*", "*.parquet"))
	must(t, err)
	var size int64
	for _, name := range files {
		info, err := os.Stat(name)
		must(t, err)
		size += info.Size()
	}
	how := fmt.Sprintf("Spark 3.5 in local mode lists, plans and sums %s rows in %d Parquet files of %d MB together; medians of %d warm rounds", whole(float64(rows)), len(files), size/1e6, rounds)
	s.report(t, "spark", captioned(how, scans))
}
