package object

import (
	"net/url"
	"strings"

	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// Endpoint is the host, or host:port, of the store, wherever it was configured.
func (u *UFS) Endpoint() string { return u.opt.Endpoint }

// keepEndpoint keeps the library from replacing one of Amazon's endpoints by the dual-stack one of the bucket's region, which an
// interface endpoint or a firewall need not serve. It still leads from the global endpoint, or that of another region, to the region's.
func (u *UFS) keepEndpoint() {
	at := url.URL{Host: u.opt.Endpoint}
	dualStack := strings.Contains(at.Host, ".dualstack.")
	u.store.SetS3EnableDualstack(dualStack || u.opt.DualStack)
	region := s3utils.GetRegionFromURL(at)
	ofBucket := region != "" && (u.opt.Region == "" || u.opt.Region == region) || strings.HasPrefix(at.Host, "s3-accelerate.")
	if ofBucket && (dualStack || !u.opt.DualStack) && !strings.Contains(u.opt.Bucket, ".") {
		// The library takes only this one as it is, with its port and in a region that it does not know. It allows no dots then.
		u.store.SetS3TransferAccelerate(at.Host)
	}
}
