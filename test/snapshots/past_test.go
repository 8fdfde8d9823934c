package snapshots

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/wire/auth"
	"goosefs/test/rolestest"

	"github.com/minio/minio-go/v7"
)

// datedBucket is a bucket behind a proxy that keeps the times of versions, which versitygw changes. Then it is like MinIO, which
// keeps no versions of directory markers either.
type datedBucket struct {
	bucket
	times sync.Map // by key and id

	skips  atomic.Bool // listings of versions lack the keys with "skipped"
	denies atomic.Bool // they are refused
	rules  sync.Map    // under "xml": the bucket's lifecycle rules
}

// mark dates the versions that are new, and returns an instant between them and all later ones.
func (b *datedBucket) mark() string {
	time.Sleep(3 * time.Millisecond)
	now := time.Now().Truncate(time.Millisecond)
	for o := range b.Owner.ListObjectsIter(b.t.Context(), b.name, minio.ListObjectsOptions{Recursive: true, WithVersions: true}) {
		at := now
		if must(b.t, o.Err); !o.IsLatest {
			at = now.Add(-time.Millisecond)
		}
		b.times.LoadOrStore([2]string{o.Key, o.VersionID}, conf.FormatInstant(at))
	}
	return conf.FormatInstant(now)
}

func (b *datedBucket) cluster(o rolestest.Options) *site {
	entries := regexp.MustCompile(`<(Version|DeleteMarker)>.*?</(Version|DeleteMarker)>`)
	redate := func(entry []byte) []byte {
		var v struct {
			Key, LastModified string
			ID                string `xml:"VersionId"`
		}
		if err := xml.Unmarshal(entry, &v); err != nil {
			b.t.Error(err)
		}
		if b.skips.Load() && strings.Contains(v.Key, "skipped") {
			return nil
		}
		at, _ := b.times.LoadOrStore([2]string{v.Key, v.ID}, conf.FormatInstant(time.Now()))
		return bytes.Replace(entry, []byte(v.LastModified), []byte(at.(string)), 1)
	}
	return b.behindProxy(o, func(answer *http.Response) error {
		if rules, set := b.rules.Load("xml"); set && answer.Request.URL.Query().Has("lifecycle") {
			answer.Body.Close()
			answer.Header.Del("Content-Length")
			answer.StatusCode, answer.Body = http.StatusOK, io.NopCloser(strings.NewReader(rules.(string)))
		}
		if answer.Header.Set("Server", "MinIO"); !answer.Request.URL.Query().Has("versions") {
			return nil
		}
		if b.denies.Load() {
			answer.StatusCode = http.StatusForbidden
		}
		defer answer.Body.Close()
		listing, err := io.ReadAll(answer.Body)
		answer.Header.Del("Content-Length")
		answer.Body = io.NopCloser(bytes.NewReader(entries.ReplaceAllFunc(listing, redate)))
		return err
	})
}

func (s *site) hasMode(p string, want uint32) {
	s.t.Helper()
	if i, err := s.fs.Stat(s.t.Context(), p, client.StatOptions{}); err != nil || i.Mode != want {
		s.t.Errorf("%s has mode %o, want %o: %v", p, i.Mode, want, err)
	}
}

// A client and an outside writer change a bucket. Afterwards --at shows each state that their models had.
func TestSeededPast(t *testing.T) {
	t.Parallel()
	for seed := range *seeds {
		b, random := &datedBucket{bucket: newBucket(t)}, rand.New(rand.NewPCG(seed, 0))
		b.enableVersioning()
		s := b.cluster(rolestest.Options{})
		writers := []*writer{clientWriter(s, "one"), clientWriter(s, "two"), outsideWriter(b.bucket)}
		for _, w := range writers {
			w.states = []files{{}}
		}
		var instants []string
		for range 12 {
			for _, w := range writers {
				must(t, w.step(random))
			}
			s.says(0, "fs flush /m")
			instants = append(instants, b.mark())
		}
		for n, at := range instants {
			s.says(0, fmt.Sprintf("snapshot create --at %s /m/d v%d", at, n))
			for _, w := range writers {
				if err := w.check(s.tree(fmt.Sprint("/.snapshots/v", n)), w.states[n+1:n+2], true); err != nil {
					t.Errorf("seed %d, v%d: %v", seed, n, err)
				}
			}
		}
	}
}

func TestUndelete(t *testing.T) {
	t.Parallel()
	b, ctx := &datedBucket{bucket: newBucket(t)}, t.Context()
	s := b.cluster(rolestest.Options{Permissions: true, Auth: auth.Options{Scheme: auth.SIMPLE}})
	b.put("d/early", "early")
	s.says(255, "snapshot create --at now /m/d v", "no versioning")
	b.enableVersioning()
	must(t, s.write("/m/d/sub/run", "run", client.AsyncThrough))
	must(t, s.fs.Symlink(ctx, "sub/run", "/m/d/link", client.SymlinkOptions{}))
	s.says(0, "fs flush /m")
	s.says(0, "fs chmod 750 /m/d/sub/run")
	s.says(0, "fs setfacl -m user:bob:--- /m/d/early")
	must(t, s.fs.Mkdir(ctx, "/m/d/empty", client.MkdirOptions{Mode: 0o710}))
	s.says(0, "fs chown bob /m/d")
	s.says(0, "fs flush /m")
	at, bob := b.mark(), s.as("bob")
	bob.says(255, "snapshot create --at now /m/d v", "superuser")
	for _, name := range []string{"early", "link", "sub/run", "empty"} {
		s.says(0, "fs rm -R /m/d/"+name)
	}
	s.says(0, "fs flush /m")
	for o := range b.Owner.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: ".goosefs-removed-", WithVersions: true}) {
		t.Errorf("a removal has left %s: %v", o.Key, o.Err)
	}
	const tombstone = ".goosefs-removed-1.staged" // as release 0.5 wrote it
	_, err := b.Owner.PutObject(ctx, b.name, tombstone, strings.NewReader(""), 0, minio.PutObjectOptions{
		UserMetadata: map[string]string{"Mode": fmt.Sprint(0o40710), "Goosefs-Marker": "d%2Fempty%2F", "Goosefs-Marker-Time": "1700000000"},
	})
	must(t, errors.Join(err, b.remove(ctx, tombstone)))

	s.says(255, "snapshot create --at 2001-01-01T00:00Z /m/d v", "had nothing in /m/d at 2001-01-01T00:00:00Z")
	s.says(255, "snapshot create --at 2201-01-01 /m/d v", "in the future")
	s.says(0, "snapshot create --at "+at+" /m/d v", "shows the bucket at "+at[:19], "lifecycle rule", "still uploading", "Only you")
	if _, err := bob.read("/.snapshots/v/early"); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("a file whose ACL is lost: %v", err)
	}
	s.says(0, "snapshot restore v /m/d", "Restored 3 file(s)")
	s.has("/m/d", files{"early": "early", "sub/run": "run", "link": "-> sub/run"})
	s.hasMode("/m/d/sub/run", 0o750)
	s.hasMode("/m/d/empty", 0o710)
	s.hasMode("/m/d", 0o755)
}

func TestRollBackKeepsWhatTheSnapshotOmits(t *testing.T) {
	t.Parallel()
	b := &datedBucket{bucket: newBucket(t)}
	b.enableVersioning()
	s := b.cluster(rolestest.Options{})
	for _, key := range []string{"d/sub/a", "d/skipped", "d/sub/skipped/f", "d/back"} {
		b.put(key, "old")
	}
	must(t, b.remove(t.Context(), "d/back"))
	at := b.mark()
	b.skips.Store(true)
	s.says(0, "snapshot create --at "+at+" /m/d faulty")
	b.skips.Store(false)
	for _, key := range []string{"d/skipped", "d/back", "d/skip"} {
		b.put(key, "new")
	}
	b.mark()

	said := s.says(255, "snapshot restore --delete faulty /m/d", "/m/d/skipped existed", "/m/d/sub/skipped/f existed", "--at "+at)
	if strings.Count(said, "existed") != 2 {
		t.Errorf("newer files are named:\n%s", said)
	}
	s.says(255, "snapshot restore --dry-run --delete faulty /m/d/sub", "/m/d/sub/skipped/f existed")
	b.denies.Store(true)
	s.says(255, "snapshot restore --delete faulty /m/d", "cannot be compared with its source")
	b.denies.Store(false)
	s.has("/m/d", files{"sub/a": "old", "sub/skipped/f": "old", "skipped": "new", "back": "new", "skip": "new"})

	s.says(0, "snapshot create --at "+at+" /m/d whole")
	expire := func(prefix string, days int) {
		b.rules.Store("xml", fmt.Sprintf("<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter><Prefix>%s</Prefix></Filter><NoncurrentVersionExpiration>"+
			"<NoncurrentDays>%d</NoncurrentDays></NoncurrentVersionExpiration></Rule></LifecycleConfiguration>", prefix, days))
	}
	expire("other/", 0)
	s.says(0, "snapshot restore --dry-run --overwrite --delete whole /m/d", "would delete /m/d/skip")
	expire("d/", 1)
	s.says(0, "snapshot restore --dry-run --overwrite --delete whole /m/d", "would delete /m/d/skip")
	expire("d/", 0)
	s.says(255, "snapshot restore --overwrite --delete whole /m/d", "nothing is deleted, because a lifecycle rule", "stays /m/d/skip")
	s.says(0, "snapshot restore --overwrite --delete --force whole /m/d", "Deleted 2 file(s)")

	refused := func(dir, name, why string) {
		t.Helper()
		if _, err := s.fs.FindOmitted(t.Context(), dir, []string{name}); err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("%s in %s: %v", name, dir, err)
		}
	}
	refused("/m/d", "f", "in no snapshot")
	refused("/.snapshots/whole", "../f", "not below")
	s.says(0, "fs unmount /m")
	refused("/.snapshots/whole", "f", "not mounted")
}
