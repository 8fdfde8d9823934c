package s3store

import (
	"net/url"
	"strings"

	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// keepEndpoint keeps the library from replacing one of Amazon's endpoints by the dual-stack one of the bucket's region, which an
// interface endpoint or a firewall need not serve. It still leads from the global endpoint, or that of another region, to the region's.
func (s *Store) keepEndpoint() {
	at := url.URL{Host: s.cfg.Endpoint}
	dualStack := strings.Contains(at.Host, ".dualstack.")
	s.core.SetS3EnableDualstack(dualStack || s.cfg.DualStack)
	region := s3utils.GetRegionFromURL(at)
	ofBucket := region != "" && (s.cfg.Region == "" || s.cfg.Region == region) || strings.HasPrefix(at.Host, "s3-accelerate.")
	if ofBucket && (dualStack || !s.cfg.DualStack) && !strings.Contains(s.cfg.Bucket, ".") {
		// The library takes only this one as it is, with its port and in a region that it does not know. It allows no dots then.
		s.core.SetS3TransferAccelerate(at.Host)
	}
}
