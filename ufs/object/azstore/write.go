package azstore

import (
	"context"
	"encoding/base64"
	"io"
	"net/http"
	"strings"
	"syscall"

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
