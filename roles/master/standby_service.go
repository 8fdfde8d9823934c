package master

import (
	"context"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/master/core"
	"goosefs/roles/master/metasync"
)

// standbyService is what the leader does for the other masters.
type standbyService struct {
	clusterpb.UnimplementedStandbyServer
	leads   func() (*core.Term, error)
	isFresh func(path string, listing bool, max metasync.MaxAge) bool
}

// Vouch reports which lookups the namespace can answer, and counts them as uses.
func (s *standbyService) Vouch(_ context.Context, req *clusterpb.VouchRequest) (*clusterpb.VouchReply, error) {
	if _, err := s.leads(); err != nil {
		return nil, err
	}
	fresh := make([]bool, len(req.GetLookups()))
	for i, lookup := range req.GetLookups() {
		max := metasync.MaxAge(time.Duration(lookup.GetMaxAgeMs()) * time.Millisecond)
		fresh[i] = s.isFresh(string(lookup.GetPath()), req.GetListing(), max)
	}
	return &clusterpb.VouchReply{Fresh: fresh}, nil
}
