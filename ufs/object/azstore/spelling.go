package azstore

import (
	"context"
	"encoding/xml"
	"net/http"
	"strings"

	"goosefs/ufs"
	"goosefs/ufs/object/store"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/runtime"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
)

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
