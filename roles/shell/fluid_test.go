package shell

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"goosefs/internal/client"
)

// The rules of Fluid 1.0.8, by the command whose output they read. Fluid trims all output first.

var (
	fluidRow   = regexp.MustCompile("(?m)^\\| `goosefs ([^`]+)` \\|.*\\|$")
	fluidSize  = regexp.MustCompile(`^(\d+(\.\d+)*) ?([kKmMgGtTpP])?[iI]?[bB]?$`)
	fluidCount = regexp.MustCompile(`\(Type:\sCOUNTER,\sValue:\s(.*)\)`)
	fluidGauge = regexp.MustCompile(`\(Type:\sGAUGE,\sValue:\s(.*)/MIN\)`)
)

func fluidRules() map[string]func(lines []string) error {
	anything := func([]string) error { return nil }
	return map[string]func(lines []string) error{
		"fsadmin report": func(lines []string) error {
			if host, _, _ := strings.Cut(strings.Fields(lines[1])[2], ":"); host != "hbase-master-0" {
				return fmt.Errorf("the master's pod is %q", host)
			}
			return nil
		},
		"fsadmin report summary": func(lines []string) error {
			return sizesAfter(lines, "Total Capacity: ", "Used Capacity: ")
		},
		"fsadmin report metrics":  fluidMetrics,
		"fsadmin report capacity": fluidCapacity,
		"fs mount": func(lines []string) error {
			var paths []string
			for _, line := range lines {
				paths = append(paths, strings.Fields(line)[2]) // Fluid panics where there is none
			}
			if !slices.Equal(paths, []string{"/", "/hbase"}) {
				return fmt.Errorf("mounted are %q", paths)
			}
			return nil
		},
		"fs count /": func(lines []string) error { return fluidNumbers(lines, 3) },
		"fs du -s /data": func(lines []string) error {
			if len(lines) != 2 || len(strings.Fields(lines[1])) != 4 {
				return fmt.Errorf("not two lines, the second of four words: %q", lines)
			}
			return nil
		},
		"fs ls /missing": func(lines []string) error {
			if !strings.Contains(lines[len(lines)-1], "does not exist") {
				return fmt.Errorf("the last line is %q", lines[len(lines)-1])
			}
			return nil
		},
		"fs masterInfo": func(lines []string) error {
			if len(lines) != 2 || !strings.HasPrefix(lines[0], "current leader master: ") || !strings.HasPrefix(lines[1], "All masters: [") {
				return fmt.Errorf("%q", lines)
			}
			return nil
		},
		"fsadmin backup": func(lines []string) error {
			if path := strings.TrimPrefix(lines[1], "Backup URI         : "); !strings.HasPrefix(path, "/goosefs_backups/") {
				return fmt.Errorf("the file is %q", path)
			}
			return nil
		},
		"fs mount --readonly --shared --option a=b --option c=d=e /hbase https://example.org/hbase/": anything,
		"fs unmount /hbase":                        anything,
		"fs loadMetadata -R /":                     anything,
		"getConf goosefs.underfs.version":          anything,
		"fs mkdir /new":                            anything,
		"fs setReplication --max 1 -R /data":       anything,
		"fs ls /data":                              anything,
		"fs ls -R /data":                           anything,
		"fs distributedLoad --replication 1 /data": anything,
		"fs distributedLoad -Dgoosefs.user.file.metadata.sync.interval=0 --replication 1 /data": anything,
		"fs distributedLoad -A --replication 1 /data --expire-time 43200000":                    anything,
		"fs free -f /": anything,
		"fs -Dgoosefs.user.file.metadata.sync.interval=0 ls -R /": anything,
	}
}

// sizesAfter wants each prefix to begin a line that ends in a size.
func sizesAfter(lines []string, prefixes ...string) error {
	for _, prefix := range prefixes {
		found := false
		for _, line := range lines {
			size, ok := strings.CutPrefix(strings.TrimSpace(line), prefix)
			if ok && !fluidSize.MatchString(size) {
				return fmt.Errorf("%q is no size: %q", size, line)
			}
			found = found || ok
		}
		if !found {
			return fmt.Errorf("no line begins with %q", prefix)
		}
	}
	return nil
}

func fluidMetrics(lines []string) error {
	for name, rule := range map[string]*regexp.Regexp{
		"Cluster.BytesReadLocal ": fluidCount, "Cluster.BytesReadRemote ": fluidCount, "Cluster.BytesReadUfsAll ": fluidCount,
		"Cluster.BytesReadLocalThroughput ": fluidGauge, "Cluster.BytesReadRemoteThroughput ": fluidGauge, "Cluster.BytesReadUfsThroughput ": fluidGauge,
	} {
		i := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, name) })
		if i < 0 {
			return fmt.Errorf("no line begins with %q", name)
		}
		if found := rule.FindStringSubmatch(lines[i]); found == nil || !fluidSize.MatchString(found[1]) {
			return fmt.Errorf("%q has no size", lines[i])
		}
	}
	for _, line := range lines {
		if strings.Contains(line, "Master.FilesCompleted") && regexp.MustCompile(`\d+`).FindString(strings.ReplaceAll(line, ",", "")) == "6367897" {
			return nil
		}
	}
	return fmt.Errorf("the number of files is missing")
}

func fluidCapacity(lines []string) error {
	header := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, "Worker Name") })
	if header < 0 || (len(lines)-header-1)%2 != 0 {
		return fmt.Errorf("no header, or not two lines for each worker")
	}
	for i := header + 1; i < len(lines); i += 2 {
		words := strings.Fields(lines[i] + " " + lines[i+1])
		if words[0] != "192.168.1.147" || !fluidSize.MatchString(words[5]) {
			return fmt.Errorf("%q holds %q", words[0], words[5])
		}
	}
	return nil
}

// fluidNumbers wants two lines, of which the second is so many numbers.
func fluidNumbers(lines []string, n int) error {
	if len(lines) != 2 || len(strings.Fields(lines[1])) != n {
		return fmt.Errorf("not two lines, the second of %d words: %q", n, lines)
	}
	for _, word := range strings.Fields(lines[1]) {
		if x, err := strconv.ParseInt(word, 10, 64); err != nil || x < 0 {
			return fmt.Errorf("%q is no number", word)
		}
	}
	return nil
}

// TestFluid runs what docs/internals/fluid-controller.md lists, and reads it as Fluid does.
func TestFluid(t *testing.T) {
	page, err := os.ReadFile("../../docs/internals/fluid-controller.md")
	if err != nil {
		t.Fatal(err)
	}
	s := newStage()
	s.cluster.mu.workers = []client.Worker{{
		ID: 1, Host: "192.168.1.147", Port: 26003, Live: true, Started: s.cluster.mu.state.Now.Add(-time.Hour), FromCache: 20 << 20, FromUFS: 5,
		Tiers: []client.Tier{{Alias: "MEM", Quota: 2 << 30, Used: 443 << 20}},
	}}
	s.cluster.write("/data/a", "text", 1)
	rules := fluidRules()
	for _, row := range fluidRow.FindAllStringSubmatch(string(page), -1) {
		rule, known := rules[row[1]]
		if !known {
			t.Errorf("docs/internals/fluid-controller.md lists %s: say in this test what Fluid reads of it", row[1])
			continue
		}
		delete(rules, row[1])
		stdout, stderr, code := s.run(strings.Fields(row[1])...)
		if fails := row[1] == "fs ls /missing"; (code != 0) != fails {
			t.Errorf("%s: exit code %d, %s", row[1], code, stderr)
			continue
		}
		if row[1] == "fs ls /missing" && !strings.Contains(stdout, "does not exist") {
			t.Errorf("%s prints %q", row[1], stdout)
		}
		if err := rule(strings.Split(strings.TrimSpace(stdout+stderr), "\n")); err != nil {
			t.Errorf("%s: %v", row[1], err)
		}
	}
	for command := range rules {
		t.Errorf("docs/internals/fluid-controller.md does not list %s", command)
	}
}
