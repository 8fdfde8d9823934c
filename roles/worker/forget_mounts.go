package worker

import (
	"maps"
	"slices"
)

// forgetMounts has the masters asked anew where files of these mounts come from, and by which options.
func (s *sources) forgetMounts(ids []int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.mu.files, func(_ int64, src *source) bool { return slices.Contains(ids, src.GetMountId()) })
	for _, id := range ids {
		s.health.forget(id)
		if m := s.mu.ufs[id]; m != nil {
			m.Retire()
			delete(s.mu.ufs, id)
		}
	}
}
