package speed

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

const (
	crowdHosts = 8
	crowdRate  = "200mbit"
)

// crowdHost is a host with a worker and a mount.
type crowdHost struct {
	*link
	dir string
}

// TestCrowd is the part of `make bench-long` about hosts that read one new file at the same moment. Each is a network namespace whose
// link is limited, as is that of the source.
func TestCrowd(t *testing.T) {
	s := said(t)
	if s.program == "" {
		t.Skip("make bench runs it")
	}
	size, large, rounds := "128MiB", "2GiB", 1
	if s.quick {
		size, large, rounds = "64MiB", "128MiB", 1
	}
	net := newLinks(t)
	source, folder := net.add(t, "source", crowdRate), publicDir(t)
	command(t, s.program, "bench", "files", "--lay", filepath.Join(folder, "bench"), "--size", size, "--files", "1")
	command(t, s.program, "bench", "files", "--lay", filepath.Join(folder, "model"), "--size", large, "--files", "1")
	info, err := os.Stat(filepath.Join(folder, "bench", "large"))
	must(t, err)
	for round := range rounds {
		for _, kind := range []string{"alone", "together"} {
			must(t, os.Link(filepath.Join(folder, "bench", "large"), filepath.Join(folder, fmt.Sprint(kind, round))))
		}
	}
	hosts := startCrowd(t, s.program, net, nginxAt(t, folder, source.ip+":80", source.on))

	var alone, together []float64
	var carried [][]float64
	for round := range rounds {
		took, _ := readTogether(t, source, hosts[round%len(hosts):][:1], fmt.Sprint("alone", round))
		alone = append(alone, took)
		took, bytes := readTogether(t, source, hosts, fmt.Sprint("together", round))
		together, carried = append(together, took), append(carried, bytes)
	}
	t.Log("\n" + crowdTable(info.Size(), alone, together, carried))
	info, err = os.Stat(filepath.Join(folder, "model", "large"))
	must(t, err)
	took, sent := readTogether(t, source, hosts, filepath.Join("model", "large"))
	t.Logf("%d MiB: all have it after %.0f s; the host that sends most sends it %.2f times", info.Size()>>20, took, sent[1]/float64(info.Size()))
	s.reached(t, "bytes from the source, 8 hosts that read one new file of 2 GiB at once, times its size", fmt.Sprintf("%.3f", sent[0]/float64(info.Size())))
}

// startCrowd starts a master, and a worker and a mount on each of the hosts.
func startCrowd(t *testing.T, program string, net *links, source string) (hosts []*crowdHost) {
	home, master := publicDir(t), net.add(t, "master", "")
	shared := []string{"-Dgoosefs.master.rpc.addresses=" + master.ip + ":9200", "-Dgoosefs.master.hostname=" + master.ip, "-Dgoosefs.logs.dir=" + filepath.Join(home, "logs")}
	report := func() string {
		name, args := master.on(program, append([]string{"fsadmin", "report"}, shared...)...)
		return string(command(t, name, args...))
	}
	name, args := master.on(program, append([]string{"master",
		"-Dgoosefs.master.embedded.journal.addresses=" + master.ip + ":9202", "-Dgoosefs.work.dir=" + filepath.Join(home, "master"),
		"-Dgoosefs.master.journal.folder=" + filepath.Join(home, "master", "journal"), "-Dgoosefs.master.metastore.dir=" + filepath.Join(home, "master", "metastore"),
		"-Dgoosefs.master.mount.table.root.ufs=" + source, "-Dgoosefs.master.mount.table.root.readonly=true"}, shared...)...)
	lists, listArgs := master.on(program, append([]string{"fs", "ls", "/"}, shared...)...)
	serve(t, func() bool { return try(lists, listArgs...) == nil }, name, args...)
	for i := range crowdHosts {
		h := &crowdHost{link: net.add(t, fmt.Sprint("host", i), crowdRate)}
		dir := filepath.Join(home, h.ip)
		h.dir = filepath.Join(dir, "mnt")
		must(t, os.MkdirAll(h.dir, 0o755))
		own := append([]string{"-Dgoosefs.locality.node=" + h.ip, "-Dgoosefs.worker.hostname=" + h.ip, "-Dgoosefs.work.dir=" + dir,
			"-Dgoosefs.worker.data.folder=" + dir, "-Dgoosefs.worker.tieredstore.level0.alias=SSD",
			"-Dgoosefs.worker.tieredstore.level0.dirs.path=" + filepath.Join(dir, "tier"), "-Dgoosefs.worker.tieredstore.level0.dirs.quota=4GB"}, shared...)
		name, args := h.on(program, append([]string{"worker"}, own...)...)
		serve(t, func() bool { return strings.Contains(report(), fmt.Sprintf("Live Workers: %d\n", i+1)) }, name, args...)
		t.Cleanup(func() { unix.Unmount(h.dir, unix.MNT_DETACH) })
		name, args = h.on(program, append(append([]string{"fuse"}, own...), h.dir)...)
		serve(t, shows(h.dir), name, args...)
		hosts = append(hosts, h)
	}
	return hosts
}

// readTogether reads a file on all hosts at once. It tells the seconds until all have it, and the bytes that the source sent, and
// those that each host sent, the most first.
func readTogether(t *testing.T, source *link, hosts []*crowdHost, name string) (seconds float64, sent []float64) {
	all := []*link{source}
	for _, h := range hosts {
		all = append(all, h.link)
	}
	for _, l := range all {
		_, out := l.carried(t)
		sent = append(sent, -float64(out))
	}
	began := time.Now()
	var readers sync.WaitGroup
	for _, h := range hosts {
		readers.Go(func() {
			if _, err := readAll(filepath.Join(h.dir, name)); err != nil {
				t.Error(err)
			}
		})
	}
	readers.Wait()
	seconds = time.Since(began).Seconds()
	for i, l := range all {
		_, out := l.carried(t)
		sent[i] += float64(out)
	}
	slices.SortFunc(sent[1:], func(a, b float64) int { return int(b - a) })
	return seconds, sent
}

// crowdTable is the result of [TestCrowd]: seconds, and what was sent.
func crowdTable(size int64, alone, together []float64, sent [][]float64) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s; a new file of %d MiB, links of %s/s each way.%s\n\n| | |\n|---|--:|\n", machine(), size>>20, strings.TrimSuffix(crowdRate, "bit")+"bit", load())
	parts := make([]float64, len(alone))
	for i := range alone {
		parts[i] = together[i] / alone[i]
	}
	fmt.Fprintf(&b, "| one mount alone, s | %.1f |\n| %d mounts at once, until all have it, s | %.1f |\n| the same, as a part of one alone | %.2f (%.2f – %.2f) |\n",
		middle(alone), crowdHosts, middle(together), middle(parts), slices.Min(parts), slices.Max(parts))
	times := func(of func(sent []float64) float64) string {
		all := make([]float64, len(sent))
		for i := range sent {
			all[i] = of(sent[i]) / float64(size)
		}
		return fmt.Sprintf("%.3f (%.3f – %.3f)", middle(all), slices.Min(all), slices.Max(all))
	}
	fmt.Fprintf(&b, "| the source sends, times the file | %s |\n", times(func(sent []float64) float64 { return sent[0] }))
	fmt.Fprintf(&b, "| the host that sends most, times the file | %s |\n", times(func(sent []float64) float64 { return sent[1] }))
	return b.String()
}
