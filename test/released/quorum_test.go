package released_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/secrets"
	"goosefs/test/need"
	"goosefs/test/wait"
)

// steadyAddress is that of the S3 server from which a job was about to load.
const steadyAddress = "127.13.0.77:19318"

func masterHost(number int) string { return fmt.Sprint("127.13.0.7", number) }

// hasQuorum reports whether the state is that of three masters. The package comment says what else it has then.
func (r *release) hasQuorum() bool {
	_, err := os.Stat(filepath.Join(r.dir, "hers.txt"))
	return err == nil
}

// TestReplayedJournal gives the lead to a master that has rebuilt its metastore from the release's whole journal.
func TestReplayedJournal(t *testing.T) {
	need.Root(t)
	releases(t, "hers.txt", func(t *testing.T, r *release) {
		r.unpack("state.tar.gz")
		if err := os.RemoveAll(filepath.Join(r.home, "master1/metastore")); err != nil {
			t.Fatal(err)
		}
		r.startMasters([]int{1, 2})
		wait.NoError(t, "the first master leads", func() error {
			return r.command("fsadmin", "journal", "quorum", "elect", "-address", masterHost(1)+":19312").Run()
		})
		r.startWorker()
		r.compareSettings()
		p := r.pending(nil)
		for name, sum := range r.sums("cluster.txt") {
			p.files = append(p.files, file{sum: sum, path: "/bkt/" + name})
		}
		p.compare(p.inCluster)
	})
}

// startMasters starts those with the given numbers, or the only one.
func (r *release) startMasters(numbers []int, args ...string) (stop func()) {
	r.t.Helper()
	if !r.hasQuorum() {
		return r.start("master", args...)
	}
	key := filepath.Join(r.home, "secrets.key")
	if _, err := os.Stat(key); err != nil { // a backup does not have it
		if err := secrets.CreateKeyFile(key); err != nil {
			r.t.Fatal(err)
		}
	}
	var stops []func()
	for _, n := range numbers {
		name := fmt.Sprint("master", n)
		own := []string{"master", "--hostname", masterHost(n), "--dir", filepath.Join(r.home, name), "-Dgoosefs.master.secrets.key.file=" + key}
		stops = append(stops, r.background(name, r.command(slices.Concat(own, args)...)))
	}
	return func() {
		for _, stop := range stops {
			stop()
		}
	}
}

// masters returns the addresses of all masters.
func (r *release) masters() []string {
	if !r.hasQuorum() {
		return []string{masterAddress}
	}
	return []string{masterHost(1) + ":19310", masterHost(2) + ":19310", masterHost(3) + ":19310"}
}

// awaitJob checks that the leader takes up the unfinished load of two listed files. Its time limit has passed since the state was made, so it
// fails for that, whether or not the worker has begun to load them.
func (p pending) awaitJob() {
	p.t.Helper()
	var job client.Job
	wait.NoError(p.t, "the job has ended", func() error {
		jobs, err := p.fs.Jobs(p.t.Context())
		i := slices.IndexFunc(jobs, func(j client.Job) bool { return j.Path == "/job" && j.Status == "FAILED" })
		if i < 0 {
			return errors.Join(err, fmt.Errorf("the jobs are %+v", jobs))
		}
		job = jobs[i]
		return nil
	})
	const listedBytes = 302 + 305 // of /job/2 and /job/5
	if job.Reason != "not done after 24h0m0s" || !strings.Contains(job.Description, "hosts=127.13.0.77") || job.Counted && job.TotalBytes != listedBytes {
		p.t.Errorf("the job is %+v", job)
	}
	for _, name := range []string{"/job/1", "/job/3", "/job/4"} {
		if info, err := p.fs.Stat(p.t.Context(), name, client.StatOptions{}); err != nil || info.Percent != 0 {
			p.t.Errorf("%d %% of %s are cached, which the job does not list: %v", info.Percent, name, err)
		}
	}
}

// checkNames checks that forgotten names return, a vanished one regains its rights, a snapshot has its creator, and a stored list its ACLs.
func (r *release) checkNames() {
	r.t.Helper()
	if listed := r.run("fs", "ls", "/plain/idle"); strings.Count(listed, "/plain/idle/") != 5 {
		r.t.Errorf("the five forgotten names are listed as\n%s", listed)
	}
	table := filepath.Join(r.home, "store/plain/table")
	if err := errors.Join(os.Mkdir(table, 0o755), os.WriteFile(table+"/again", []byte("again"), 0o644)); err != nil {
		r.t.Fatal(err)
	}
	r.run("fs", "loadMetadata", "-F", "/plain")
	if listed := strings.Join(strings.Fields(r.run("fs", "ls", "-d", "/plain/table")), " "); !strings.HasPrefix(listed, "drwx------ ann ") {
		r.t.Errorf("ann's private directory has returned as %s", listed)
	}
	r.run("snapshot", "rm", "-Dgoosefs.security.login.username=ann", "hers")
	r.run("snapshot", "rm", "v1")
	r.run("snapshot", "import", "/ver/train", "v1")
	if got := r.entriesOfBob(); got != "user:bob:r-x\ndefault:user:bob:r-x\n" {
		r.t.Errorf("the stored list gives bob %q", got)
	}
}

// entriesOfBob returns his entries in the ACLs of a snapshot's directory.
func (r *release) entriesOfBob() (entries string) {
	r.t.Helper()
	for line := range strings.Lines(r.run("fs", "getfacl", "/.snapshots/v1/sub")) {
		if strings.Contains(line, "bob") {
			entries += line
		}
	}
	return entries
}
