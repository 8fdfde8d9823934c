package speed

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"goosefs/test/s3test"
)

// bucketDistance is how much later each request gets to the buckets of [TestChores], [TestWorkday] and [TestTraining].
const bucketDistance = 20 * time.Millisecond

// workplace is a mount over a distant bucket of its own.
type workplace struct {
	*writer
	requests *atomic.Int64 // that the bucket got
}

// chore is something that people do in a mount. It finds in dir what the chores before it have left.
type chore struct {
	name    string
	do      func(t *testing.T, dir string)
	prepare func(t *testing.T, dir string) // is not measured; may be nil
	check   func(t *testing.T, dir string) // likewise, when the bucket has the result
}

// effort is what a chore took in one mount, a value a round.
type effort struct{ seconds, requests []float64 }

// TestWorkday measures ordinary work on large files in a mount whose bucket is far, and counts the requests that the bucket gets for it.
func TestWorkday(t *testing.T) {
	s := said(t)
	if s.program == "" {
		t.Skip("make bench runs it")
	}
	mib, rounds := 512, 3
	if s.quick {
		mib, rounds = 16, 1
	}
	g := s3test.Start(t, false)
	places := []workplace{clusterWorkplace(t, "goosefs", s.program, g), juicefsWorkplace(t, "JuiceFS", g), juicefsWorkplace(t, juicefsWriteBack, g)}
	s.report(t, "workday", s.work(t, largeChores(mib), places, rounds))
}

// work does all chores in all places, or in the one that the command line names, and returns their table.
func (s settings) work(t *testing.T, all []chore, places []workplace, rounds int) string {
	places = slices.DeleteFunc(places, func(p workplace) bool { return s.only != "" && p.name != s.only })
	if len(places) == 0 {
		t.Skipf("this part has no mount %q", s.only)
	}
	efforts := make([][]effort, len(all))
	for i, c := range all {
		efforts[i] = make([]effort, len(places))
		for round := range rounds {
			for j, p := range places {
				p.measure(t, c, fmt.Sprint("round-", round), &efforts[i][j])
			}
		}
	}
	return workdayTable(all, places, efforts)
}

// distant is a new way to a server, on which requests are delayed and counted.
func distant(t *testing.T, g *s3test.Gateway) (url string, requests *atomic.Int64) {
	requests = new(atomic.Int64)
	return strings.TrimSuffix(relay(t, g.Endpoint, far{late: bucketDistance, requests: requests}), "/"), requests
}

// clusterWorkplace is a `goosefs fuse` of a cluster that has a new bucket.
func clusterWorkplace(t *testing.T, name, program string, g *s3test.Gateway) workplace {
	url, requests := distant(t, g)
	w := writableGoosefs(t, program, bucketSource(g, url, g.Bucket(t)))
	w.name = name
	return workplace{w, requests}
}

// juicefsWorkplace is a JuiceFS in a new bucket, without trash and backups of its metadata.
func juicefsWorkplace(t *testing.T, name string, g *s3test.Gateway) workplace {
	url, requests := distant(t, g)
	storage := []string{"--storage", "minio", "--bucket", url + "/" + g.Bucket(t), "--access-key", g.Key, "--secret-key", g.Secret, "--trash-days", "0"}
	return workplace{writableJuicefs(t, name, storage, "--backup-meta", "0"), requests}
}

// measure does a chore in a directory, and waits until the bucket has all of it.
func (p workplace) measure(t *testing.T, c chore, dir string, e *effort) {
	const quiet = 700 * time.Millisecond // JuiceFS does not tell when it has deleted its objects
	dir = filepath.Join(p.dir, dir)
	must(t, os.MkdirAll(dir, 0o755))
	if c.prepare != nil {
		c.prepare(t, dir)
	}
	p.settle()
	before, began := p.requests.Load(), time.Now()
	c.do(t, dir)
	e.seconds = append(e.seconds, time.Since(began).Seconds())
	p.settle()
	for last := int64(-1); last != p.requests.Load(); time.Sleep(quiet) {
		last = p.requests.Load()
	}
	e.requests = append(e.requests, float64(p.requests.Load()-before))
	if c.check != nil {
		c.check(t, dir)
	}
}

func largeChores(mib int) []chore {
	piece := make([]byte, 1<<20)
	rand.NewChaCha8([32]byte{1}).Read(piece)
	return []chore{
		{name: fmt.Sprintf("write %d MiB, fsync, rename", mib/2), do: func(t *testing.T, dir string) {
			must(t, (&writer{sync: true}).writeFile(dir+"/model.tmp", piece, mib/2))
			must(t, os.Rename(dir+"/model.tmp", dir+"/model"))
		}},
		{name: fmt.Sprintf("rename a file of %d MiB", mib/2), do: func(t *testing.T, dir string) { must(t, os.Rename(dir+"/model", dir+"/model.old")) }},
		{
			name:    fmt.Sprintf("30 synced appends to a log of %d MiB", mib/4),
			prepare: func(t *testing.T, dir string) { must(t, (&writer{sync: true}).writeFile(dir+"/log", piece, mib/4)) },
			do:      func(t *testing.T, dir string) { appendRecords(t, dir+"/log", piece[:100], 30) },
		},
		{
			name: fmt.Sprintf("30 commits to SQLite of %d MB", mib/8),
			prepare: func(t *testing.T, dir string) {
				command(t, "python3", "-c", fillDatabase, dir+"/db", fmt.Sprint(mib/8*1000))
			},
			do: func(t *testing.T, dir string) { command(t, "python3", "-S", "-c", updateDatabase, dir+"/db") },
		},
	}
}

func appendRecords(t *testing.T, name string, record []byte, count int) {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_APPEND, 0)
	must(t, err)
	for range count {
		_, err := f.Write(record)
		must(t, errors.Join(err, f.Sync()))
	}
	must(t, f.Close())
}

const (
	fillDatabase = `import sqlite3, sys
db = sqlite3.connect(sys.argv[1])
db.execute("create table t(k integer primary key, v)")
db.executemany("insert into t(v) values (randomblob(1000))", [()] * int(sys.argv[2]))
db.commit()`
	updateDatabase = `import sqlite3, sys
db = sqlite3.connect(sys.argv[1])
for i in range(30):
    db.execute("update t set v = randomblob(1000) where k = ?", (i * 97 + 1,))
    db.commit()`
)

// workdayTable is the result of [TestChores] or [TestWorkday] in Markdown.
func workdayTable(all []chore, places []workplace, efforts [][]effort) string {
	took := table{{"seconds (requests)"}}
	for i, c := range all {
		for j, e := range efforts[i] {
			took.set(c.name, places[j].name, fmt.Sprintf("%.3g (%.0f)", math.Ceil(1e4*middle(e.seconds))/1e4, middle(e.requests)))
		}
	}
	return captioned(mediansOf(len(efforts[0][0].seconds))+onRedis, took)
}
