package azstore

import (
	"encoding/hex"
	"maps"
	"net/http"
	"strings"

	"goosefs/ufs"
	"goosefs/ufs/object/store"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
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
