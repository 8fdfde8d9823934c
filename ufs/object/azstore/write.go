package azstore

import (
	"context"
	"encoding/base64"
	"io"
	"net/http"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/object/store"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/streaming"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blockblob"
)

// Put implements [store.Store].
func (s *Store) Put(ctx context.Context, key string, data store.Payload, p store.Properties, c store.Condition) (store.Object, error) {
	if name, marker := strings.CutSuffix(key, "/"); marker {
		return s.putFolder(ctx, name, p)
	}
	metadata, err := s.metadataOf(ctx, p)
	if err != nil {
		return store.Object{}, err
	}
	o, err := s.upload(ctx, key, data, p, metadata, c)
	return o, s.explainTaken(ctx, key, c, err)
}

func (s *Store) upload(ctx context.Context, name string, data store.Payload, p store.Properties, metadata map[string]*string, c store.Condition) (store.Object, error) {
	return s.write(ctx, func(ctx context.Context) error {
		_, err := s.blob(name, "").Upload(ctx, bodyOf(data), &blockblob.UploadOptions{
			Metadata: metadata, Tags: p.Tags, Tier: tierOf(p), HTTPHeaders: headersOf(p.Content), CPKScopeInfo: scopeOf(p),
			TransactionalValidation: checksumOf(data), AccessConditions: conditionsOf(c),
		})
		return err
	})
}

// setMetadata replaces the metadata of a blob that has an ETag. That gives it another one.
func (s *Store) setMetadata(ctx context.Context, name, etag string, p store.Properties, metadata map[string]*string) (store.Object, error) {
	return s.write(ctx, func(ctx context.Context) error {
		options := &blob.SetMetadataOptions{AccessConditions: conditionsOf(store.Condition{ETag: etag}), CPKScopeInfo: scopeOf(p)}
		_, err := s.blob(name, "").SetMetadata(ctx, metadata, options)
		return err
	})
}

// write makes a request that changes a blob, and describes the result.
func (s *Store) write(ctx context.Context, request func(context.Context) error) (store.Object, error) {
	ctx, response := capture(ctx)
	if err := request(ctx); err != nil {
		return store.Object{}, s.classify(err)
	}
	return written(response().Header), nil
}

func bodyOf(data store.Payload) io.ReadSeekCloser {
	return streaming.NopCloser(io.NewSectionReader(data.Data, 0, data.Size))
}

func checksumOf(data store.Payload) blob.TransferValidationType {
	sum, err := base64.StdEncoding.DecodeString(data.MD5)
	if err != nil || len(sum) == 0 {
		return nil
	}
	return blob.TransferValidationTypeMD5(sum)
}

// Remove implements [store.Store].
func (s *Store) Remove(ctx context.Context, key string) error {
	return s.RemoveMany(ctx, []store.Ref{{Key: key}})[0]
}

// RemoveMany implements [store.Store], with a request for each key. Azure bills the parts of a batch like those.
func (s *Store) RemoveMany(ctx context.Context, objects []store.Ref) []error {
	errs := make([]error, len(objects))
	for i, o := range objects {
		if name, marker := strings.CutSuffix(o.Key, "/"); marker {
			errs[i] = s.removeFolder(ctx, name)
		} else {
			errs[i] = s.delete(ctx, o.Key, "", o.ETag)
		}
	}
	return errs
}

// RemoveMatching implements [store.Store]. For a missing blob the condition fails.
func (s *Store) RemoveMatching(ctx context.Context, o store.Ref) error {
	_, err := s.blob(o.Key, "").Delete(ctx, &blob.DeleteOptions{AccessConditions: conditionsOf(store.Condition{ETag: o.ETag})})
	return s.classify(err)
}

// RemoveVersion implements [store.VersionRemover].
func (s *Store) RemoveVersion(ctx context.Context, key, versionID string) error {
	return s.delete(ctx, strings.TrimSuffix(key, "/"), versionID, "")
}

// delete deletes a blob, unless it has another ETag. One that is missing is no error.
func (s *Store) delete(ctx context.Context, name, versionID, etag string) error {
	_, err := s.blob(name, versionID).Delete(ctx, &blob.DeleteOptions{AccessConditions: conditionsOf(store.Condition{ETag: etag})})
	if err = s.classify(err); store.Details(err).Status == http.StatusPreconditionFailed { // which is also said of a missing blob
		if _, missing := s.stat(ctx, name, versionID); ufs.Errno(missing) == syscall.ENOENT {
			return nil
		}
	}
	if ufs.Errno(err) == syscall.ENOENT {
		return nil
	}
	return err
}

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

// The marker "d/" is stored as the empty blob "d" with [folderFlag], which is also how a hierarchical namespace shows a directory. So a
// file and a marker compete for one name, while callers take them for two keys. Neither may replace or remove the other: each request
// here has a condition, and the loser gets EEXIST.
//
// A blob whose name ends in a slash, as some programs make it, is a marker too. It is listed and removed, but never written or read.

// putFolder makes a folder blob, or replaces the metadata of the one that is there.
func (s *Store) putFolder(ctx context.Context, name string, p store.Properties) (store.Object, error) {
	metadata, err := s.metadataOf(ctx, p)
	if err != nil {
		return store.Object{}, err
	}
	metadata[folderFlag] = new("true")
	o, err := s.upload(ctx, name, store.Payload{Data: strings.NewReader("")}, store.Properties{}, metadata, store.Condition{Absent: true})
	if !isTaken(err) {
		return o, err
	}
	old, failed := s.stat(ctx, name, "")
	switch {
	case ufs.Errno(failed) == syscall.ENOENT && ufs.Errno(err) == syscall.ENOTDIR:
		return o, err
	case failed != nil:
		err = failed
	case !old.folder:
		return o, failure(syscall.EEXIST, "a file has the name of the directory")
	case len(p.Metadata) == 0 && len(old.Metadata) == 0:
		return old.Object, nil
	default:
		if old.directory {
			delete(metadata, folderFlag) // it is implied, and must not be set
		}
		o, err = s.setMetadata(ctx, name, old.ETag, store.Properties{Encryption: old.Encryption}, metadata)
	}
	return o, retryRace(err)
}

// isTaken reports whether a request that wanted a free name may have found a blob there.
func isTaken(err error) bool {
	return ufs.Errno(err) == syscall.ESTALE || ufs.Errno(err) == syscall.ENOTDIR
}

// retryRace turns the failed condition of a second request into a temporary error: the next try starts with the first one.
func retryRace(err error) error {
	if errno := ufs.Errno(err); errno == syscall.ESTALE || errno == syscall.ENOENT {
		return failure(syscall.EAGAIN, "another program is changing the blob")
	}
	return err
}

// explainTaken returns EEXIST for the error of a file's write that has found a folder under its name. With ESTALE the caller would look for
// the file, find none, and take the store's condition for faulty.
func (s *Store) explainTaken(ctx context.Context, name string, c store.Condition, err error) error {
	if !c.Absent || !isTaken(err) {
		return err
	}
	switch p, failed := s.stat(ctx, name, ""); {
	case p.folder:
		return failure(syscall.EEXIST, "a directory has the name of the file")
	case ufs.Retryable(failed):
		return failed
	}
	return err
}

// removeFolder removes the markers of a directory. As in a bucket, that is no error if the directory still has entries, and stays.
func (s *Store) removeFolder(ctx context.Context, name string) error {
	p, err := s.stat(ctx, name, "")
	if p.folder {
		err = s.delete(ctx, name, "", p.ETag)
	}
	switch errno := ufs.Errno(err); {
	case errno == syscall.ENOTEMPTY:
		return nil
	case err != nil && errno != syscall.ENOENT || p.directory:
		return retryRace(err)
	}
	// Only a listing proves that "d/" is a blob of its own, and not another spelling of the file "d".
	page, err := s.firstBlobs(ctx, store.Query{Prefix: name + "/", Flat: true, Limit: 1}, false)
	if err != nil || len(page.blobs) == 0 || page.blobs[0].name != name+"/" {
		return err
	}
	return retryRace(s.delete(ctx, name+"/", "", page.blobs[0].ETag))
}
