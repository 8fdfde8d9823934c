package released_test

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/test/need"
	"goosefs/test/program"
	"goosefs/test/s3test"
	"goosefs/test/wait"
)

// Where the state says that master and S3 server are. The keys are made up.
const (
	masterAddress = "127.13.0.77:19310"
	s3Address     = "127.13.0.77:19319"
	s3Key         = "fixture"
	s3Secret      = "fixture-key"
)

// Kinds of files in files.txt.
const (
	inJournal = "JOURNAL" // small, and only the master has it
	onWorker  = "WORKER"  // only the worker has it
	moving    = "MOVING"  // in a directory whose rename the bucket has followed in part
	persisted = "PERSISTED"
)

// TestPendingState opens the folders of a master and a worker that had work pending, and lets the buckets come back.
func TestPendingState(t *testing.T) {
	need.Long(t, "needs an S3 server")
	releases(t, "store.tar.gz", func(t *testing.T, r *release) {
		r.unpack("master.tar.gz")
		r.unpack("worker.tar.gz")
		r.start("master")
		stop := r.startWorkerIn("empty")
		p := r.pending(r.files())
		p.compare(p.inCluster, inJournal) // no cache and no bucket has these bytes
		stop()
		r.startWorker()
		wait.NoError(p.t, "the master knows the worker's blocks", func() error {
			info, err := p.fs.Stat(t.Context(), "/bkt/w/large", client.StatOptions{})
			if err == nil && info.Percent < 100 {
				err = fmt.Errorf("%d %% of %s", info.Percent, info.Path)
			}
			return err
		})
		p.compare(p.inCluster)
		p.compareFacts()
		p.catchUp()
	})
}

// TestPendingBackup does the same from a backup, which has neither the worker's files nor the last two.
func TestPendingBackup(t *testing.T) {
	need.Long(t, "needs an S3 server")
	releases(t, "store.tar.gz", func(t *testing.T, r *release) {
		backup, err := filepath.Abs(filepath.Join(r.dir, "backup.gz"))
		if err != nil {
			t.Fatal(err)
		}
		r.start("master", "--restore", backup)
		r.startWorker()
		p := r.pending(slices.DeleteFunc(r.files(), func(f file) bool {
			return f.written == onWorker || f.path == "/bkt/w/after-backup" || f.path == "/bkt/w/in-the-log-only"
		}))
		p.compare(p.inCluster, inJournal)
		p.compareFacts()
		p.catchUp()
		p.compare(p.inCluster, moving, persisted)
	})
}

// pending is a release that runs, and the files that it must have.
type pending struct {
	*release
	fs    *client.FS
	files []file
}

func (r *release) pending(files []file) pending {
	fs, err := client.New(client.Config{Masters: r.masters(), Network: wire.TCP{}, Login: auth.Self()})
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { fs.Close() })
	return pending{r, fs, files}
}

func (p pending) inCluster(path string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(p.t.Context(), time.Minute)
	defer cancel()
	f, err := p.fs.Open(ctx, path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data := make([]byte, f.Info().Length)
	n, err := f.ReadAt(ctx, data, 0)
	if err == io.EOF {
		err = nil
	}
	return data[:n], err
}

func (p pending) inBucket(path string) ([]byte, error) {
	return os.ReadFile(filepath.Join(p.home, "store", path))
}

// differences compares the files of some kinds, or of all.
func (p pending) differences(read func(string) ([]byte, error), kinds ...string) (all error) {
	for _, f := range p.files {
		if len(kinds) > 0 && !slices.Contains(kinds, f.written) {
			continue
		}
		data, err := read(f.path)
		if sum := sha256.Sum256(data); err != nil || hex.EncodeToString(sum[:]) != f.sum {
			all = errors.Join(all, fmt.Errorf("%s (%s, %d bytes) reads wrong: %d bytes, %v", f.path, f.written, f.size, len(data), err))
		}
	}
	return all
}

func (p pending) compare(read func(string) ([]byte, error), kinds ...string) {
	p.t.Helper()
	if err := p.differences(read, kinds...); err != nil {
		p.t.Fatal(err)
	}
}

// compareFacts compares what is stored besides bytes.
func (p pending) compareFacts() {
	p.t.Helper()
	var said string
	for _, command := range []string{
		"fs stat /bkt/w/one /bkt/w/link /bkt/w/fifo /bkt/quota /bkt/pinned/p /bkt/ttl/t /bkt/tree/f1",
		"job ls", "fs freeze", "fsadmin pathConf show /bkt/ttl", "fs getfacl /bkt/w", "ns ls",
	} {
		said += p.run(strings.Fields(command)...)
	}
	if got, want := stable(said), p.read("facts.txt"); got != want {
		p.t.Errorf("the facts are\n%s\nnot\n%s", got, want)
	}
	if report := p.run("fsadmin", "report", "ufs"); !strings.Contains(report, "rename /slow/old to /slow/new") {
		p.t.Errorf("the pending rename is forgotten:\n%s", report)
	}
	if info, err := p.fs.Stat(p.t.Context(), "/bkt/w/one", client.StatOptions{}); string(info.Xattr["colour"]) != "green" {
		p.t.Errorf("the extended attributes are %q; %v", info.Xattr, err)
	}
	if quota, err := p.fs.Quota(p.t.Context(), "/bkt/quota"); quota.Bytes != 100<<10 {
		p.t.Errorf("the quota is %+v; %v", quota, err)
	}
}

// stable is what commands have printed, without what depends on the cache.
func stable(said string) string {
	skipped := regexp.MustCompile(`^(Containing|BlockInfo|Read on|This link|\{|/.* path\.\n)`)
	kept := regexp.MustCompile(`\b(fileId|path|length|pinned|cacheable|lastModificationTimesMs|ttl|ttlAction|owner|mode|persistenceState|replicationMax|symlink)=[^,{}]*`)
	var text strings.Builder
	for line := range strings.Lines(said) {
		fields := strings.Fields(line)
		if skipped.MatchString(line) {
			continue
		}
		if strings.HasPrefix(line, "FileInfo") {
			fields = nil
			had := map[string]bool{}
			for _, m := range kept.FindAllStringSubmatch(line, -1) {
				if !had[m[1]] {
					fields, had[m[1]] = append(fields, m[0]), true
				}
			}
		}
		fmt.Fprintln(&text, strings.Join(fields, " "))
	}
	return text.String()
}

// catchUp starts the S3 server. The rename must end, and all that waited must arrive.
func (p pending) catchUp() {
	p.t.Helper()
	if err := unpack(filepath.Join(p.dir, "store.tar.gz"), p.home); errors.Is(err, syscall.ENOTSUP) {
		program.Need(p.t, fmt.Errorf("the S3 server needs extended attributes in %s: %w", p.home, err))
	} else if err != nil {
		p.t.Fatal(err)
	}
	s3test.StartOn(p.t, filepath.Join(p.home, "store"), s3Address, s3Key, s3Secret)
	p.run("fs", "updateMount", "--option", "goosefs.underfs.requests.max=1000", "/slow")
	wait.NoError(p.t, "the buckets follow", func() error {
		if _, err := os.Stat(filepath.Join(p.home, "store/slow/old")); err == nil {
			return errors.New("the bucket has /slow/old")
		}
		return p.differences(p.inBucket, inJournal, onWorker, moving, persisted)
	})
}
