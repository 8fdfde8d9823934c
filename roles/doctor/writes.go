package doctor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/roles/cmdline"
)

const (
	// failingLong is the age from which a change that fails is a problem: a store may be away for a moment.
	failingLong = 2 * time.Minute
	// pendingLong is the age from which a change that does not fail is worth a hint.
	pendingLong = 15 * time.Minute
)

func (d *checkup) checkWrites(ctx context.Context) (healthy bool, err error) {
	b, err := Backlog(ctx, d.Cluster, "/", 0)
	if err != nil {
		return false, err
	}
	said, healthy, err := d.checkUploads(ctx)
	if err != nil {
		return false, err
	}
	for _, m := range b.Mounts {
		trouble, remedy, hint := diagnoseBacklog(m)
		if trouble == "" {
			continue
		}
		healthy, said = healthy && hint, true
		problem := fmt.Sprintf("Mount %s has %s pending, the oldest for %s; %s", m.Path, cmdline.Changes(m.Changes, m.Bytes), m.Oldest.Round(time.Second), trouble)
		d.report(Finding{Category: "writes", Problem: problem, Remedy: remedy, Hint: hint, Pending: &m})
	}
	lacking, err := d.Cluster.Unstored(ctx, "/")
	if err != nil {
		return false, err
	}
	for _, kind := range CacheOnlyFiles(lacking) {
		said = true
		d.finding("writes", "", kind.Problem, kind.Remedy, true)
	}
	if !said {
		d.allWell("No change is held up on its way to an under file system.")
		return true, nil
	}
	return healthy, nil
}

// diagnoseBacklog says what is wrong with the pending changes of a mount. trouble is empty if nothing is.
func diagnoseBacklog(m client.MountBacklog) (trouble, remedy string, hint bool) {
	switch {
	case m.Parked > 0:
		return fmt.Sprintf("%d are parked: %s", m.Parked, m.Reason), "List them, and decide which side to keep: goosefs fs resolve " + m.Path, false
	case m.Stopped:
		return "it is not written: " + m.Reason, "Make it writable: goosefs fsadmin ufs --mode readWrite URI, or goosefs fs updateMount " + m.Path, false
	case m.Failing > 0:
		return fmt.Sprintf("%d fail: %s", m.Failing, m.Reason), "Remove the cause; they are tried again. To try now and wait: goosefs fs flush " + m.Path, m.Oldest < failingLong
	case m.Oldest >= pendingLong:
		return "the under file system is slower than the writers", "goosefs fsadmin report ufs shows its requests. To wait: goosefs fs flush " + m.Path, true
	}
	return "", "", false
}

// Backlog is [client.WriteBack.Backlog] for reports. Only superusers get names.
func Backlog(ctx context.Context, c Cluster, path string, most int) (client.Backlog, error) {
	b, err := c.Backlog(ctx, path, most)
	if most > 0 && errors.Is(err, fs.ErrPermission) {
		b, err = c.Backlog(ctx, path, 0)
	}
	return b, err
}

const (
	uploadPaused  = 10 * time.Second // without a part; it counts if such uploads hold a quarter of the cache
	uploadStalled = time.Hour        // it always counts
)

// checkUploads tells of the caller's multipart uploads that get no parts; a superuser hears of all. said is false if there are none.
func (d *checkup) checkUploads(ctx context.Context) (said, healthy bool, err error) {
	uploads, err := d.Cluster.Uploads(ctx)
	if errors.Is(err, syscall.EACCES) || err == nil && len(uploads) == 0 {
		return false, true, nil
	} else if err != nil {
		return false, false, err
	}
	workers, err := d.Cluster.Workers(ctx)
	if err != nil {
		return false, false, err
	}
	var capacity int64
	live, _ := ByLife(workers)
	for _, w := range live {
		for _, t := range w.Tiers {
			capacity += t.Quota
		}
	}
	problem, hint := diagnoseUploads(uploads, capacity)
	if problem == "" {
		return false, true, nil
	}
	d.finding("writes", "", problem, "If their clients are gone, abort them: aws s3api list-multipart-uploads, and abort-multipart-upload. "+
		"The masters do so after goosefs.master.multipart.abandoned.timeout, and earlier if the cache is short of room.", hint)
	return true, hint, nil
}

// diagnoseUploads says what is wrong with some uploads; "" if nothing is. It is only a hint while they leave half of the cache.
func diagnoseUploads(uploads []client.Upload, capacity int64) (problem string, hint bool) {
	var largest client.Upload
	var count, bytes int64
	stalled := false
	for _, u := range uploads {
		if u.Idle < uploadPaused || u.Bytes == 0 {
			continue
		}
		count, bytes, stalled = count+1, bytes+u.Bytes, stalled || u.Idle >= uploadStalled
		if u.Bytes > largest.Bytes {
			largest = u
		}
	}
	if count == 0 || !stalled && bytes < capacity/4 {
		return "", false
	}
	return fmt.Sprintf("%d unfinished multipart upload(s) of S3 clients hold %s of the cache's %s, and get no parts. The largest is %s, by %s, idle for %s.",
		count, cmdline.HumanSize(bytes), cmdline.HumanSize(capacity), cmdline.Shown(largest.Path), largest.Owner,
		largest.Idle.Round(time.Second)), bytes <= capacity/2
}

// UnstoredFiles is a kind of files that only the cache has, although they are not pending.
type UnstoredFiles struct {
	Files   int64  `json:"files"`
	Bytes   int64  `json:"bytes"`
	Problem string `json:"problem"`
	Remedy  string `json:"remedy"`
}

func (u UnstoredFiles) String() string { return u.Problem + ". " + u.Remedy }

func describeFiles(t client.FileTotal, state, remedy string) UnstoredFiles {
	problem := fmt.Sprintf("%d file(s), %s, %s", t.Files, cmdline.HumanSize(t.Bytes), state)
	if t.Example != "" {
		problem += fmt.Sprintf(", such as %q", t.Example)
	}
	return UnstoredFiles{t.Files, t.Bytes, problem, remedy}
}

// CacheOnlyFiles describes the files that stay in the cache until somebody acts.
func CacheOnlyFiles(u client.Unstored) (kinds []UnstoredFiles) {
	if u.Sourceless.Files > 0 {
		kinds = append(kinds, describeFiles(u.Sourceless, "are only in the cache, outside all sources",
			"Move them into a source, which goosefs fs mount lists: goosefs fs distributedMv PATH /SOURCE/NAME"))
	}
	if t := u.CacheOnly; t.Files > 0 {
		dir := "PATH"
		if t.Example != "" {
			dir = cmdline.ShellWord(path.Dir(t.Example))
		}
		kinds = append(kinds, describeFiles(t, "are only in the cache, as their write type says", "To store them: goosefs fs persist "+dir))
	}
	return kinds
}

// AllUnstoredFiles also describes the files that are being written.
func AllUnstoredFiles(u client.Unstored) []UnstoredFiles {
	kinds := CacheOnlyFiles(u)
	if u.Unclosed.Files > 0 {
		kinds = append(kinds, describeFiles(u.Unclosed, "are still being written", "They are stored when their writers close or sync them"))
	}
	return kinds
}
