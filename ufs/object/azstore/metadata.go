package azstore

import (
	"context"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strings"

	"goosefs/ufs"
	"goosefs/ufs/object/store"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/runtime"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
)

// Azure takes only identifiers as names of metadata, and ignores their case. goosefs's own get underscores for their hyphens. Any other
// name that is no identifier, which only a client of the S3 proxy can give, is stored in hexadecimal.
const (
	ownPrefix = "goosefs_"
	hexPrefix = "goosefshex_"

	// The flags of blobfuse2, which Hadoop's drivers, AzCopy and rclone know too.
	folderFlag = "hdi_isfolder"
	linkFlag   = "is_symlink"

	scopeKey = "scope" // in a [store.Encryption]
)

func encodeName(name string) string {
	name = strings.ToLower(name)
	if own := strings.ReplaceAll(name, "-", "_"); strings.HasPrefix(name, "goosefs-") && isIdentifier(own) {
		return own
	}
	if isIdentifier(name) && name != folderFlag && name != linkFlag && !strings.HasPrefix(name, ownPrefix) && !strings.HasPrefix(name, hexPrefix) {
		return name
	}
	return hexPrefix + hex.EncodeToString([]byte(name))
}

func decodeName(name string) string {
	if digits, escaped := strings.CutPrefix(name, hexPrefix); escaped {
		if plain, err := hex.DecodeString(digits); err == nil {
			name = string(plain)
		}
	} else if strings.HasPrefix(name, ownPrefix) {
		name = strings.ReplaceAll(name, "_", "-")
	}
	return http.CanonicalHeaderKey(name)
}

// isIdentifier takes a name in lower case.
func isIdentifier(name string) bool {
	return name != "" && (name[0] < '0' || name[0] > '9') && strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789_") == ""
}

func encodeMetadata(metadata map[string]string) map[string]*string {
	encoded := map[string]*string{}
	for name, text := range metadata {
		encoded[encodeName(name)] = &text
	}
	if store.IsLink(metadata) {
		encoded[linkFlag] = new("true")
	}
	return encoded
}

// decodeMetadata also reports whether the blob is flagged as a folder. A link of blobfuse2 gets the mode of one.
func decodeMetadata(encoded map[string]*string) (metadata map[string]string, folder bool) {
	metadata, link := map[string]string{}, false
	for name, text := range encoded {
		switch name = strings.ToLower(name); name {
		case folderFlag:
			folder = strings.EqualFold(value(text), "true")
		case linkFlag:
			link = strings.EqualFold(value(text), "true")
		default:
			metadata[decodeName(name)] = value(text)
		}
	}
	if link && !store.IsLink(metadata) {
		maps.Copy(metadata, store.Notation{}.Encode(ufs.Attributes{Mode: 0o777, Link: "unread"}, false))
	}
	return metadata, folder
}

func headersOf(c store.Content) *blob.HTTPHeaders {
	return &blob.HTTPHeaders{
		BlobContentType: optional(c.Type), BlobContentEncoding: optional(c.Encoding), BlobContentLanguage: optional(c.Language),
		BlobContentDisposition: optional(c.Disposition), BlobCacheControl: optional(c.CacheControl),
	}
}

func tierOf(p store.Properties) *blob.AccessTier { return optional(blob.AccessTier(p.StorageClass)) }

func scopeOf(p store.Properties) *blob.CPKScopeInfo {
	if names := p.Encryption[scopeKey]; len(names) > 0 {
		return &blob.CPKScopeInfo{EncryptionScope: &names[0]}
	}
	return nil
}

// Azure keeps the case in which a name of metadata was written, and its libraries hand names out in maps that tell cases apart. Go changes
// the case of a response's headers, and the library that of a listing. So before metadata of another program is written again, its names
// are read from the XML of a listing of that one blob.

// metadataOf encodes the metadata of a write, with the names as the blob that it comes from has them.
func (s *Store) metadataOf(ctx context.Context, p store.Properties) (map[string]*string, error) {
	encoded := encodeMetadata(p.Metadata)
	if p.Origin.Key == "" || !mayBeForeign(p.Metadata) {
		return encoded, nil
	}
	names, err := s.spelledNames(ctx, strings.TrimSuffix(p.Origin.Key, "/"), p.Origin.VersionID)
	if err != nil && !ufs.Refused(err) {
		return nil, err
	}
	for _, name := range names {
		if text, kept := encoded[strings.ToLower(name)]; kept {
			delete(encoded, strings.ToLower(name))
			encoded[name] = text
		}
	}
	return encoded, nil
}

// mayBeForeign reports whether another program may have written a name of some metadata.
func mayBeForeign(metadata map[string]string) (foreign bool) {
	ours := metadata["Goosefs-Token"]+metadata["Goosefs-Made"] != ""
	for name := range metadata {
		foreign = foreign || isIdentifier(strings.ToLower(name)) && !(ours && store.IsKey(name))
	}
	return foreign
}

// spelledNames returns the names of the metadata of a blob's version; none if it is gone.
func (s *Store) spelledNames(ctx context.Context, name, versionID string) (names []string, err error) {
	options := container.ListBlobsFlatOptions{Prefix: &name, MaxResults: new(int32(1)), Include: container.ListBlobsInclude{Metadata: true}}
	if versionID != "" {
		options.MaxResults, options.Include.Versions = new(int32(100)), true
	}
	for pages := s.container.NewListBlobsFlatPager(&options); pages.More(); {
		ctx, response := capture(ctx)
		if _, err := pages.NextPage(ctx); err != nil {
			return nil, s.classify(err)
		}
		blobs, err := spelledBlobs(response())
		if err != nil {
			return nil, err
		}
		for _, b := range blobs {
			if b.Name != name { // the blob itself comes first
				return nil, nil
			}
			if versionID == "" || b.VersionID == versionID {
				for _, entry := range b.Metadata.Entries {
					names = append(names, entry.XMLName.Local)
				}
				return names, nil
			}
		}
	}
	return nil, nil
}

type spelledBlob struct {
	Name      string
	VersionID string `xml:"VersionId"`
	Metadata  struct {
		Entries []struct{ XMLName xml.Name } `xml:",any"`
	}
}

func spelledBlobs(r *http.Response) ([]spelledBlob, error) {
	var page struct {
		Blobs []spelledBlob `xml:"Blobs>Blob"`
	}
	if body, err := runtime.Payload(r); err != nil || xml.Unmarshal(body, &page) != nil {
		return nil, errNoListing()
	}
	return page.Blobs, nil
}

// Tags implements [store.Tagger], by index tags.
func (s *Store) Tags(ctx context.Context, name, versionID string) (map[string]string, error) {
	set, err := s.blob(name, versionID).GetTags(ctx, nil)
	if err != nil {
		return nil, s.classify(err)
	}
	tags := map[string]string{}
	for _, tag := range set.BlobTagSet {
		tags[value(tag.Key)] = value(tag.Value)
	}
	return tags, nil
}

// CheckTags implements [store.Tagger].
func (s *Store) CheckTags(tags map[string]string) error {
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789 +-./:=_"
	if len(tags) > 10 {
		return errors.New("a blob has at most 10 tags")
	}
	for name, text := range tags {
		if name == "" || len(name) > 128 || len(text) > 256 || strings.Trim(name+text, allowed) != "" {
			return fmt.Errorf("the tag %q is too long, or has other characters than letters, digits, spaces and +-./:=_", name)
		}
	}
	return nil
}

// SetTags implements [store.Tagger].
func (s *Store) SetTags(ctx context.Context, key, versionID string, tags map[string]string) error {
	_, err := s.blob(key, versionID).SetTags(ctx, tags, nil)
	return s.classify(err)
}
