package object

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
	"goosefs/ufs/uploads"
)

const wrongBytes = "files would get wrong bytes"

func (t *trial) begin(name string) store.Upload {
	upload := store.Upload{Key: t.dir + name}
	t.must(t.try(func(ctx context.Context) (err error) {
		upload.ID, _, err = t.Store.Begin(ctx, upload.Key, store.Properties{}, false)
		return err
	}))
	if upload.ID != "" {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.mu.uploads = append(t.mu.uploads, upload)
	}
	return upload
}

func (t *trial) putPart(to store.Upload, number int, data []byte) (part store.Part) {
	t.must(t.try(func(ctx context.Context) (err error) {
		part, err = t.Store.PutPart(ctx, to, number, withMD5(data))
		return err
	}))
	return part
}

func (t *trial) commit(upload store.Upload, parts []store.Part, c store.Condition) (store.Object, error) {
	return t.write(upload.Key[len(t.dir):], func(ctx context.Context, _ string) (store.Object, error) {
		return t.Store.Commit(ctx, upload, parts, c)
	})
}

func (t *trial) checksums() ufs.Finding {
	damaged := withMD5([]byte("right"))
	damaged.Data = bytes.NewReader([]byte("wrong"))
	t.noteWrite(t.dir + "f")
	_, err := t.Store.Put(t.ctx, t.dir+"f", damaged, store.Properties{}, store.Condition{}) // once: the mount would send it again
	if t.head("f").Key != "" {
		return warning("it stores bytes that do not have their checksum", "damage on the way to the store goes unnoticed", "use https")
	}
	if store.Details(err).Status == 0 {
		t.must(err)
	}
	return passed("")
}

func (t *trial) unequalParts() ufs.Finding {
	data := make([]byte, 2*uploads.MinPart+1)
	rand.Read(data)
	upload := t.begin("f")
	parts, refused := []store.Part{t.putPart(upload, 1, data[:uploads.MinPart]), t.putPart(upload, 2, data[uploads.MinPart:])}, false
	_, err := t.write("f", func(ctx context.Context, _ string) (store.Object, error) {
		o, err := t.Store.Commit(ctx, upload, parts, store.Condition{})
		refused = store.Details(err).Kind == store.PartsRefused
		return o, err
	})
	if refused {
		return warning("it wants parts of one size", "a stream of unknown length ends at 625 GiB", "for longer ones, raise the option of the part size")
	}
	if t.must(err); t.get("f") != string(data) {
		return failed("an object does not have the bytes of its parts", wrongBytes, "mount it read-only")
	}
	return passed("")
}

func (t *trial) abortUpload() ufs.Finding {
	if _, has := t.Store.(store.UploadLister); !has {
		return skipped("the store drops abandoned blocks by itself")
	}
	upload := t.begin("f")
	part := t.putPart(upload, 1, []byte("text"))
	if err := t.try(func(ctx context.Context) error { return t.Store.Abort(ctx, upload) }); err != nil {
		return warning(reasonOf(err), "the parts of canceled uploads stay, and are billed", strings.TrimPrefix(adviceOf(err)+", or add a lifecycle rule for incomplete uploads", ", or "))
	}
	t.noteWrite(upload.Key)
	if _, err := t.Store.Commit(t.ctx, upload, []store.Part{part}, store.Condition{}); err == nil { // once: Ceph refuses it as if it had failed
		return warning("it completes an upload that was aborted", "the parts of canceled uploads may stay", "")
	}
	return passed("")
}

// overtakenUpload writes and deletes the key of an upload that is under way.
func (t *trial) overtakenUpload() ufs.Finding {
	upload, other := t.begin("f"), t.begin("f")
	part := t.putPart(upload, 1, []byte("ours"))
	_, err := t.commit(other, []store.Part{t.putPart(other, 1, []byte("theirs"))}, store.Condition{})
	t.must(err)
	t.remove("f")
	ended := false
	_, err = t.write("f", func(ctx context.Context, _ string) (store.Object, error) {
		o, err := t.Store.Commit(ctx, upload, []store.Part{part}, store.Condition{Absent: t.Absent})
		if kind := store.Details(err).Kind; kind == store.Overtaken || kind == store.PartsRefused || ufs.Errno(err) == syscall.ENOENT {
			ended, err = true, nil
		}
		if errno := ufs.Errno(err); errno == syscall.ESTALE || errno == syscall.EOPNOTSUPP { // the mount drops the condition, too
			return t.Store.Commit(ctx, upload, []store.Part{part}, store.Condition{})
		}
		return o, err
	})
	if ended {
		return warning("another change of the key ends an upload", "such a file is sent again", "")
	}
	if t.must(err); t.get("f") != "ours" {
		return failed("it mixes two uploads of one key", wrongBytes, "mount it read-only")
	}
	return passed("")
}

// uploadTime finds out whether an object is dated by the start of its upload.
func (t *trial) uploadTime() ufs.Finding {
	upload := t.begin("f")
	part := t.putPart(upload, 1, []byte("text"))
	ufs.Sleep(t.ctx, 2*time.Second) // times are in seconds
	later := t.put("later", "")
	_, err := t.commit(upload, []store.Part{part}, store.Condition{})
	if t.must(err); later.LastModified.Sub(t.head("f").LastModified) <= time.Second {
		return passed("")
	}
	return warning("it dates an object by the start of its upload", "--at can show a large file of another program too early", "")
}

func (t *trial) copy(from store.Ref, name string, c store.Condition) (store.Object, error) {
	return t.write(name, func(ctx context.Context, key string) (store.Object, error) {
		return t.Store.Copy(ctx, from, key, store.Properties{Metadata: map[string]string{"Copied": "true"}}, c)
	})
}

func (t *trial) copyObject() ufs.Finding {
	const name = "a +%41?ü"
	source := store.Ref{Key: t.dir + name, ETag: t.put(name, "text").ETag}
	_, err := t.copy(source, "copy", store.Condition{})
	switch t.must(err); {
	case t.get("copy") != "text":
		return failed("a copy has other bytes than its source", wrongBytes, "mount it read-only")
	case !t.NoMetadata && t.head("copy").Metadata["Copied"] != "true":
		return failed("a copy does not get the metadata of its request", "chmod is lost, and a renamed file may be taken for another program's", "mount it read-only")
	}
	source.ETag = otherETag
	if _, err := t.copy(source, "stale", store.Condition{}); err == nil {
		return warning("it ignores the ETag of a copy's source", "a rename can take along what another program has just written", oneWriter)
	}
	return passed("")
}

func (t *trial) copyRange() ufs.Finding {
	const sentAgain = "an append or a partial write sends the whole file again"
	text := string(bytes.Repeat([]byte("0123456789"), uploads.MinPart/10+1)) // Amazon copies no range of a shorter one
	source, upload := store.Ref{Key: t.dir + "source", ETag: t.put("source", text).ETag}, t.begin("f")
	copyPart := func(number int, etag string, r store.Range) (part store.Part, err error) {
		err = t.try(func(ctx context.Context) (err error) {
			part, err = t.Store.CopyPart(ctx, upload, number, store.Ref{Key: source.Key, ETag: etag}, r)
			return err
		})
		return part, err
	}
	inside := store.Range{Offset: 2, Length: 3}
	part, err := copyPart(1, source.ETag, inside)
	if err != nil {
		if _, plain := copyPart(1, "", inside); plain == nil {
			return warning("it takes no condition for the copy of a range", sentAgain, "")
		}
		return warning("it does not copy ranges", sentAgain, "")
	}
	if _, err := copyPart(2, otherETag, inside); err == nil {
		return warning("it ignores the condition for the copy of a range", sentAgain, "")
	}
	if _, err := copyPart(2, source.ETag, store.Range{Offset: int64(len(text)) + 1, Length: 1}); err == nil {
		return warning("it ignores the bounds of a range", sentAgain, "")
	}
	_, err = t.commit(upload, []store.Part{part}, store.Condition{})
	if t.must(err); t.get("f") != "234" {
		return failed("a copied range has other bytes than its source", wrongBytes, "mount it read-only")
	}
	return passed("")
}

const (
	onlyCached = "there is no undelete, and a snapshot keeps a changed file only while it is cached"
	noPast     = "--at and undelete are refused; snapshots work"
)

func (t *trial) versioningState() (state store.Versioning, err error) {
	err = t.try(func(ctx context.Context) (err error) {
		state, err = t.Store.Versioning(ctx)
		return err
	})
	return state, err
}

func (t *trial) keepsVersions() bool {
	state, err := t.versioningState()
	return err == nil && state.Enabled
}

func (t *trial) versioning() ufs.Finding {
	state, err := t.versioningState()
	if err == nil && state.Enabled {
		err = t.try(func(ctx context.Context) error {
			_, err := t.Store.ListVersions(ctx, store.Query{Prefix: t.Prefix, Limit: 1})
			return err
		})
	}
	switch {
	case ufs.Errno(err) == syscall.EACCES:
		return warning("versions may not be read", onlyCached, adviceOf(err))
	case err != nil:
		return warning("it shows no versioning", onlyCached, "")
	case !state.Enabled && t.UndatedDeletions: // Azure shows no setting
		return warning("no blob has a version yet", onlyCached, "turn on the account's blob versioning, unless it has a hierarchical namespace")
	case !state.Enabled:
		return warning("versioning is off", onlyCached, "turn on the bucket's versioning")
	}
	return passed("")
}

func (t *trial) lifecycleRules() ufs.Finding {
	expirer, able := t.Store.(store.Expirer)
	if !able || !t.keepsVersions() {
		return skipped("there is no past to roll back to")
	}
	var rules []store.Expiry
	err := t.try(func(ctx context.Context) (err error) {
		rules, err = expirer.Expiries(ctx)
		return err
	})
	if ufs.Errno(err) == syscall.EACCES {
		return warning("the rules may not be read", "a rollback with --delete does not notice that versions have expired", adviceOf(err))
	}
	if len(rules) > 0 {
		return passed(fmt.Sprintf("old versions can expire after %d day(s)", slices.MinFunc(rules, func(a, b store.Expiry) int { return a.Days - b.Days }).Days))
	}
	return passed("")
}

// oldVersions replaces and deletes an object and a marker, and then looks at their past.
func (t *trial) oldVersions() ufs.Finding {
	t.put("f", "first")
	if !t.keepsVersions() {
		return skipped("the bucket shows no versioning")
	}
	first := t.head("f")
	t.put("d/", "")
	ufs.Sleep(t.ctx, 2*time.Second) // times are in seconds
	t.put("f", "second")
	t.remove("f")
	t.remove("d/")
	all, err := t.list(t.Store.ListVersions, store.Query{Prefix: t.dir, Flat: true})
	text := ""
	if err == nil {
		text, err = t.getVersion("f", first.VersionID)
	}
	has := func(name string, match func(store.Object) bool) bool {
		return slices.ContainsFunc(all, func(o store.Object) bool { return o.Key == t.dir+name && match(o) })
	}
	switch {
	case ufs.Errno(err) == syscall.EACCES:
		return warning("versions may not be read", onlyCached, adviceOf(err))
	case text != "first" || !has("f", func(o store.Object) bool { return o.VersionID == first.VersionID }):
		return failed("a replaced version is not listed, or cannot be read", "snapshots lose files that change", "make them with --pin")
	case !has("f", func(o store.Object) bool {
		return o.VersionID == first.VersionID && o.LastModified.Sub(first.LastModified) < time.Second
	}):
		if state, _ := t.versioningState(); !state.Server.RedatesVersions {
			return failed("a version gets a new time when it is replaced", "--at shows a wrong past", "do not use --at")
		}
		return warning("a version gets a new time when it is replaced", noPast, "")
	case t.UndatedDeletions:
		return warning("it does not date deletions", noPast, "")
	case !has("f", func(o store.Object) bool { return o.IsDeleteMarker || !o.Ended.IsZero() }):
		return warning("it does not date deletions", "--at includes and names files that were deleted earlier", "")
	case !has("d/", func(o store.Object) bool { return !o.IsDeleteMarker }):
		return warning("it keeps no versions of directories", "undelete gives directories mode 755, and leaves out empty ones", "")
	}
	return passed("")
}
