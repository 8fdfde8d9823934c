package workers

import (
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/paths"

	"google.golang.org/protobuf/proto"
)

// TellShares tells the worker on a stream the shares of the cache, unless it knows them.
func (r *Registry) TellShares(s *Session, list []paths.Share) {
	r.mu.Lock()
	defer r.mu.Unlock()
	told := &clusterpb.CacheShares{}
	var capacity int64
	if len(list) > 0 {
		for _, w := range r.stayingLocked() {
			capacity += w.quota()
		}
	}
	for _, one := range list {
		share := &clusterpb.CacheShare{Path: one.Path, Min: int32(one.Min), Max: int32(one.Max), Priority: int32(one.Priority)}
		if one.Max < 100 {
			share.Largest = max(1, capacity/100*int64(one.Max))
		}
		told.Shares = append(told.Shares, share)
	}
	if (s.shares == nil || !proto.Equal(s.shares, told)) && s.sendLocked(&clusterpb.WorkerOrders{Shares: told}) {
		s.shares = told
	}
}
