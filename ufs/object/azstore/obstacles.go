package azstore

import (
	"context"
	"net/http"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/object/store"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/lease"
)

// ListObstacles implements [store.ObstacleLister].
func (s *Store) ListObstacles(ctx context.Context, prefix, token string) (store.Page, error) {
	options := container.ListBlobsFlatOptions{
		Prefix: &prefix, Marker: optional(token), MaxResults: new(int32(pageBlobs)),
		Include: container.ListBlobsInclude{Snapshots: true, LegalHold: true, ImmutabilityPolicy: true},
	}
	answer, err := s.container.NewListBlobsFlatPager(&options).NextPage(ctx)
	if err = s.classify(err); store.Details(err).Status == http.StatusBadRequest || ufs.Errno(err) == syscall.EOPNOTSUPP {
		options.Include = container.ListBlobsInclude{} // a hierarchical namespace has none of them
		answer, err = s.container.NewListBlobsFlatPager(&options).NextPage(ctx)
		err = s.classify(err)
	}
	if err != nil {
		return store.Page{}, err
	}
	if answer.Segment == nil {
		return store.Page{}, errNoListing()
	}
	page := store.Page{Next: value(answer.NextMarker), More: value(answer.NextMarker) != ""}
	for _, item := range answer.Segment.BlobItems {
		p := value(item.Properties)
		if o := (store.Object{Key: value(item.Name), Tagged: value(p.TagCount) > 0, Held: heldBy(item, p)}); o.Tagged || o.Held != "" {
			page.Objects = append(page.Objects, o)
		}
	}
	return page, nil
}

func heldBy(item *container.BlobItem, p container.BlobProperties) string {
	switch {
	case value(item.Snapshot) != "":
		return "a snapshot"
	case value(p.LeaseStatus) == lease.StatusTypeLocked:
		return "a lease"
	case value(p.LegalHold):
		return "a legal hold"
	case value(p.ImmutabilityPolicyExpiresOn).After(time.Now()):
		return "an immutability policy"
	}
	return ""
}
