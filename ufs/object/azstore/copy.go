package azstore

import (
	"context"
	"encoding/base64"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/object/store"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
)

// Within one account Copy Blob nearly always ends before its response. If not, the target is an empty blob, with the new metadata, until the
// copy has ended. Copy waits for that, so no caller removes a source too early. If it is interrupted, Head makes the next try wait.

const (
	firstPoll = 100 * time.Millisecond
	lastPoll  = 5 * time.Second
)

// Copy implements [store.Store]. A copy of a blob onto itself only sets its metadata.
func (s *Store) Copy(ctx context.Context, from store.Ref, key string, p store.Properties, c store.Condition) (store.Object, error) {
	metadata, err := s.metadataOf(ctx, p)
	if err != nil {
		return store.Object{}, err
	}
	if from.Key == key && from.VersionID == "" && from.ETag != "" {
		if c.Absent || c.ETag != "" && c.ETag != from.ETag {
			return store.Object{}, failure(syscall.ESTALE, "the object changed")
		}
		return s.setMetadata(ctx, key, from.ETag, p, metadata)
	}
	source, err := s.stat(ctx, from.Key, from.VersionID)
	if err == nil && source.Tagged && p.Tags == nil { // Copy Blob leaves them behind
		p.Tags, err = s.Tags(ctx, from.Key, from.VersionID)
	}
	if err != nil {
		return store.Object{}, err
	}
	var started blob.StartCopyFromURLResponse
	o, err := s.write(ctx, func(ctx context.Context) (err error) {
		started, err = s.blob(key, "").StartCopyFromURL(ctx, s.blob(from.Key, from.VersionID).URL(), &blob.StartCopyFromURLOptions{
			Metadata: metadata, BlobTags: p.Tags, Tier: tierOf(p), AccessConditions: conditionsOf(c),
			SourceModifiedAccessConditions: &blob.SourceModifiedAccessConditions{SourceIfMatch: quoted(from.ETag)},
		})
		return err
	})
	if err == nil && value(started.CopyStatus) != blob.CopyStatusTypeSuccess {
		o, err = s.awaitCopy(ctx, key, value(started.CopyID))
	}
	if p.Content.Expires, p.Content.Redirect = "", ""; err != nil || p.Content == source.Content || p.Content == (store.Content{}) {
		return o, s.explainTaken(ctx, key, c, err)
	}
	return s.setContent(ctx, key, o, p.Content, source)
}

// awaitCopy returns when a copy has ended. It removes the empty blob that a failed one leaves.
func (s *Store) awaitCopy(ctx context.Context, name, copyID string) (store.Object, error) {
	for pause := firstPoll; ; pause = min(2*pause, lastPoll) {
		ufs.Sleep(ctx, pause)
		p, err := s.stat(ctx, name, "")
		switch status := blob.CopyStatusType(p.header.Get("X-Ms-Copy-Status")); {
		case ufs.Errno(err) == syscall.ENOENT || err == nil && p.header.Get("X-Ms-Copy-Id") != copyID:
			return store.Object{}, failure(syscall.EAGAIN, "another program has changed the blob while Azure copied into it")
		case err != nil:
			return store.Object{}, err
		case status == blob.CopyStatusTypeSuccess:
			return written(p.header), nil
		case status != blob.CopyStatusTypePending:
			if err := s.delete(ctx, name, "", p.ETag); err != nil && ufs.Errno(err) != syscall.ESTALE {
				return store.Object{}, err
			}
			return store.Object{}, failure(syscall.EAGAIN, "Azure began to copy, and has "+string(status)+": "+p.header.Get("X-Ms-Copy-Status-Description"))
		}
	}
}

// isOwnPendingCopy reports whether Azure is copying into the blob at the request of goosefs, whose copies note the version of their source,
// or the token of their upload.
func (p properties) isOwnPendingCopy() bool {
	return blob.CopyStatusType(p.header.Get("X-Ms-Copy-Status")) == blob.CopyStatusTypePending && p.Metadata["Goosefs-Was"]+p.Metadata["Goosefs-Token"] != ""
}

// setContent gives a copy other headers than those of its source, which Copy Blob cannot do.
func (s *Store) setContent(ctx context.Context, name string, copied store.Object, c store.Content, source properties) (store.Object, error) {
	headers := headersOf(c)
	if sum, err := base64.StdEncoding.DecodeString(source.header.Get("Content-Md5")); err == nil && len(sum) > 0 {
		headers.BlobContentMD5 = sum // the request clears what it does not set
	}
	o, err := s.write(ctx, func(ctx context.Context) error {
		_, err := s.blob(name, "").SetHTTPHeaders(ctx, *headers, &blob.SetHTTPHeadersOptions{AccessConditions: conditionsOf(store.Condition{ETag: copied.ETag})})
		return err
	})
	if o.VersionID == "" { // it makes no version
		o.VersionID = copied.VersionID
	}
	return o, retryRace(err)
}
