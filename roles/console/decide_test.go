package console

import (
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/client"
	"goosefs/roles/doctor"
)

func TestQuorum(t *testing.T) {
	members := []client.Master{{Address: "a", Available: true}, {Address: "b", Available: true}, {Address: "c"}}
	by := func(self, leader string, term, applied uint64) client.Cluster {
		return client.Cluster{AnsweredBy: self, Leader: leader, Term: term, Applied: applied, Masters: members}
	}
	for _, c := range []struct {
		name string
		said []client.Cluster
		want string
	}{
		{"no cluster yet", nil, `"" 0/3 a: b: c:`},
		{"all answer", []client.Cluster{by("a", "b", 2, 7), by("b", "b", 2, 10), by("c", "b", 2, 11)}, `"b" 3/3 a:follower-3 b:leader-0 c:follower-0`},
		{"only the leader hears a follower", []client.Cluster{by("a", "a", 2, 7)}, `"a" 2/3 a:leader-0 b:follower c:`},
		{"the leader is silent", []client.Cluster{by("a", "b", 2, 7)}, `"" 1/3 a:follower-0 b: c:`},
		{"an old leader", []client.Cluster{by("a", "a", 2, 7), by("b", "b", 3, 9)}, `"b" 2/3 a:follower-2 b:leader-0 c:`},
		{"one is cut off", []client.Cluster{by("a", "", 9, 7), by("b", "b", 3, 9)}, `"b" 2/3 a:follower-2 b:leader-0 c:`},
	} {
		said := map[string]client.Cluster{}
		for _, one := range c.said {
			said[one.AnsweredBy] = one
		}
		q := quorumOf([]string{"b", "a", "c"}, said)
		got := fmt.Sprintf("%q %d/%d", q.Leader, q.Answering, q.Voters)
		for _, m := range q.Masters {
			if got += " " + m.Address + ":" + m.Role; m.Said {
				got += fmt.Sprint("-", m.Lag)
			}
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

func TestBetweenReadings(t *testing.T) {
	at := time.Unix(1e9, 0)
	last := reading{at, map[string]counter{"goes on": {time.Hour, traffic{Cache: 100, Source: 10}}, "cleared": {time.Hour, traffic{Cache: 500, Source: 500}}, "gone": {time.Hour, traffic{Cache: 9, Source: 9}}}}
	now := reading{at.Add(5 * time.Second), map[string]counter{
		"goes on": {time.Hour, traffic{Cache: 130, Source: 11}}, "cleared": {time.Hour, traffic{Cache: 1, Source: 1}},
		"just started": {time.Second, traffic{Cache: 1000, Source: 2000}}, "new leader": {time.Hour, traffic{Cache: 1 << 40, Source: 0}},
	}}
	if got, want := between(last, now).traffic, (traffic{Cache: 1030, Source: 2001}); got != want {
		t.Errorf("%v, want %v", got, want)
	}
}

func TestChart(t *testing.T) {
	var h history
	now := time.Unix(1_800_000_000, 0)
	for i, span := range map[int]time.Duration{12: 5 * time.Minute, 120: 20 * time.Minute, 2000: time.Hour} {
		for h.samples = nil; i > 0; i-- {
			from := now.Add(-time.Duration(i) * sampleEvery)
			h.add(sample{from, from.Add(sampleEvery), traffic{Cache: 15 << 20, Source: 5 << 20}})
		}
		c := chartOf(h.all(), now)
		col := c.Columns[len(c.Columns)-2]
		if c.Span != span || c.Top != 4<<20 || c.Cache != 3*c.Source || col.CacheHeight != 75 || col.SourceY != 0 || col.RatioHeight != 75 || len(h.samples) > 721 {
			t.Errorf("%s: span %s, top %d, %v, column %+v, of %d samples", span, c.Span, c.Top, c.traffic, col, len(h.samples))
		}
	}
	// A sample that covers a time without a leader is spread over it.
	c := chartOf([]sample{{now.Add(-time.Minute), now, traffic{Cache: 60 << 20}}}, now)
	if c.Top != 1<<20 || c.Cache < 60<<20-10 || chartOf(nil, now).Total() != 0 {
		t.Errorf("top %d, %v", c.Top, c.traffic)
	}
}

func TestDoctorIsAskedSparingly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		checks, takes := int64(0), time.Second/2
		d := &checkups{check: func() checkup {
			checks++
			time.Sleep(takes)
			return checkup{meanGet: checks}
		}}
		want := func(situation string, checkup int64) {
			t.Helper()
			got := int64(0)
			if c := d.latest(t.Context(), situation); c != nil {
				got = c.meanGet
			}
			if synctest.Wait(); got != checkup {
				t.Errorf("%s: checkup %d, want %d", situation, got, checkup)
			}
		}
		want("a", 1)
		want("a", 1)
		time.Sleep(checkupEvery)
		want("a", 1) // while the next one runs
		want("b", 3) // which is of another situation
		time.Sleep(time.Hour)
		takes = time.Minute
		want("b", 0)
		time.Sleep(3 * time.Minute)
		if want("b", 4); checks != 4 {
			t.Errorf("%d checkups", checks)
		}
	})
}

func TestFindingsOfAVisitor(t *testing.T) {
	found := []doctor.Finding{
		{Category: "security", Problem: "There is no TLS.", Remedy: "docs/operate/security.md shows how.", Hint: true},
		{Category: "security", Problem: "The credentials of /hidden may be in clear.", Hint: true},
		{Category: "masters", Problem: "A mount is locked", Remedy: "Run goosefs fs updateMount '/hidden'.", Hint: true},
	}
	problems, hints := findingsFor(false, found, errors.New("list s3://hidden: refused\nmore"))
	if all := fmt.Sprint(problems, hints); len(problems) != 1 || len(hints) != 3 || strings.Contains(all, "hidden") || !strings.Contains(all, "no TLS") {
		t.Error(all)
	}
	if problems, _ := findingsFor(true, []doctor.Finding{{Problem: "A master does not answer"}}, errors.New("refused")); len(problems) != 1 {
		t.Error(problems)
	}
}

func TestBlocksOfAFile(t *testing.T) {
	on := func(hosts ...string) client.Block {
		b := client.Block{Length: 10, Locations: []client.Location{{Host: "owner"}}}
		for _, host := range hosts {
			b.Locations = append(b.Locations, client.Location{Host: host, Tier: "SSD"})
		}
		return b
	}
	info := client.Info{Path: "/f", Length: 50, Blocks: []client.Block{on("b"), on("b"), on(), on("a", "b"), on()}}
	for persistence, last := range map[string]string{"PERSISTED": "Not cached source", "NOT_PERSISTED": "Lost lost"} {
		info.Persistence = persistence
		want := "[{a (SSD) cache 10 [{3 3 1}]} {b (SSD) cache 30 [{0 1 2} {3 3 1}]} {" + last + " 20 [{2 2 1} {4 4 1}]}]"
		if got := fmt.Sprint(fileOf(info, 2).Lanes); got != want {
			t.Errorf("%s\nwant %s", got, want)
		}
	}
}

func TestFormats(t *testing.T) {
	for _, c := range [][2]string{
		{size(0), "0 B"}, {size(999), "999 B"}, {size(1000), "0.977 KB"}, {size(1536 << 20), "1.5 GB"}, {size(1<<63 - 1), "8 EB"},
		{count(-123456), "-123,456"}, {counted(1, "entry"), "1 entry"}, {counted(1000, "entry"), "1,000 entries"}, {counted(0, "file"), "0 files"},
		{percent(0, 0), "0%"}, {percent(1, 1000), "<1%"}, {percent(29, 100), "29%"}, {percent(99999, 100000), "99%"}, {percent(2, 1), "100%"},
		{span(-time.Second), "0 s"}, {span(119 * time.Second), "119 s"}, {span(time.Hour), "60 min"}, {span(100 * time.Hour), "4 days"},
		{sentence("no master leads"), "No master leads."}, {sentence("m1:9200 is gone."), "m1:9200 is gone."},
	} {
		if got := strings.ReplaceAll(c[0], "\u00a0", " "); got != c[1] {
			t.Errorf("%q, want %q", got, c[1])
		}
	}
}

// A command that is copied from a page is whole, and has the name as one word.
func TestCommandsInRemedies(t *testing.T) {
	code := regexp.MustCompile(codePattern)
	codeOf := func(text string) (all []string) {
		for _, p := range piecesOf(code, text) {
			if p.Code {
				all = append(all, p.Text)
			}
		}
		return all
	}
	for text, want := range map[string]string{
		"Start it (goosefs worker). goosefs fsadmin report lost lists the files.":            "goosefs worker|goosefs fsadmin report lost",
		"Run goosefs fsadmin journal rejoin -address m:1 -cluster 1f (so).":                  "goosefs fsadmin journal rejoin -address m:1 -cluster 1f",
		"Stop it, run goosefs fsadmin journal rejoin there, and start it.":                   "goosefs fsadmin journal rejoin",
		"goosefs fsadmin ufs --mode readWrite URI, or goosefs fs updateMount /a.b/c.":        "goosefs fsadmin ufs --mode readWrite URI|goosefs fs updateMount /a.b/c",
		"The user that runs goosefs, or set goosefs.security.tls.mode=REQUIRED. Then start.": "goosefs.security.tls.mode=REQUIRED",
	} {
		if got := strings.Join(codeOf(text), "|"); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
	for _, name := range []string{"/", "/a.gz", "/a.", "/a b", "/it's", "/$(echo x);`echo y`", "/*", "/ü", "/a\nb'", "/\u202egnp.exe", "/\xff"} {
		word := shellWord(name)
		if out, err := exec.Command("bash", "-c", "printf %s "+word).Output(); err != nil || string(out) != name {
			t.Errorf("%q is written %s, which a shell reads as %q (%v)", name, word, out, err)
		}
		if got := codeOf("Load it: goosefs fs load " + word); len(got) != 1 || got[0] != "goosefs fs load "+word {
			t.Errorf("%s: %q", word, got)
		}
	}
}

func TestSourceWatch(t *testing.T) {
	var w sourceWatch
	now := time.Unix(1e9, 0)
	for _, c := range []struct {
		name                   string
		after                  time.Duration
		workers                int
		gets, received, errors int64
		failed, mean           int64
	}{
		{"it works", 0, 1, 10, 1000, 0, 0, 100},
		{"a mishap", time.Second, 1, 11, 1000, 1, 0, 100},
		{"an outage", time.Second, 1, 20, 1000, 10, 10, 100},
		{"an overtaken report", time.Second, 1, 11, 1000, 1, 10, 100},
		{"nobody asks", time.Minute, 1, 20, 1000, 10, 10, 100},
		{"it is back", time.Second, 1, 30, 4000, 10, 0, 200},
		{"few of many fail", time.Second, 1, 1035, 204000, 15, 0, 200},
		{"a worker is counted again", time.Second, 2, 1130, 204000, 115, 0, 200},
		{"another outage", time.Second, 2, 1135, 204000, 120, 5, 200},
		{"long ago", time.Hour, 2, 1135, 204000, 120, 0, 200},
	} {
		now = now.Add(c.after)
		w.observe(client.SourceReport{Workers: c.workers, Requests: map[int64]client.SourceRequests{7: {Get: c.gets, Received: c.received, Errors: c.errors}}}, now)
		if failed, mean := w.failing(now)[7], w.meanGet(); failed != c.failed || mean != c.mean {
			t.Errorf("%s: %d failed, %d bytes per GET; want %d, %d", c.name, failed, mean, c.failed, c.mean)
		}
	}
}

func TestAMasterHasOneAddress(t *testing.T) {
	found := byClientAddress([]doctor.Finding{{Problem: "Master m:9202 does not answer"}}, []client.Master{{Address: "m:9200", JournalAddress: "m:9202"}})
	if found[0].Problem != "Master m:9200 does not answer" {
		t.Error(found)
	}
}

func TestAStarInANameIsNoPattern(t *testing.T) {
	f := fileOf(client.Info{Path: "/st*r", Length: 1, Persistence: "PERSISTED", Blocks: []client.Block{{Length: 1}}}, 1)
	if len(f.Why) != 1 || !strings.HasSuffix(f.Why[0].Remedy, `goosefs fs load '/st\*r'`) {
		t.Error(f.Why)
	}
}

func TestPlots(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	c := chartOf([]sample{{now.Add(-10 * time.Second), now, traffic{Written: 10 << 20, Changes: 10, Failed: 1, Reads: 4, ReadMicros: 12_000}}}, now)
	for i, want := range []string{"1\u00a0MB/s", "60/min", "6/min", "3ms"} {
		if p := c.Plots()[i]; len(p.Bars) != 1 || p.Bars[0].Text != want || p.Bars[0].Height > 100 {
			t.Errorf("%s: %+v, want %s", p.Title, p.Bars, want)
		}
	}
}
