package master

import (
	"context"
	"time"

	"goosefs/wire/clusterpb"
)

// standbyService is what the leader does for the other masters.
type standbyService struct {
	clusterpb.UnimplementedStandbyServer
	leads    func() (*term, error)
	metadata *metadataSync
}

// Vouch reports which lookups the namespace can answer, and counts them as uses.
func (s *standbyService) Vouch(_ context.Context, req *clusterpb.VouchRequest) (*clusterpb.VouchReply, error) {
	if _, err := s.leads(); err != nil {
		return nil, err
	}
	fresh := make([]bool, len(req.GetLookups()))
	for i, lookup := range req.GetLookups() {
		max := maxAge(time.Duration(lookup.GetMaxAgeMs()) * time.Millisecond)
		switch r, err := s.metadata.store.Resolve(string(lookup.GetPath())); {
		case err != nil:
		case req.GetListing():
			fresh[i] = s.metadata.listingFresh(r, max)
		default:
			fresh[i] = s.metadata.needOf(r, max) == upToDate
		}
	}
	return &clusterpb.VouchReply{Fresh: fresh}, nil
}
