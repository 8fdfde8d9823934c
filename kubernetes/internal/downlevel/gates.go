package downlevel

import "k8s.io/client-go/features"

// Gates are the feature gates of client-go, without streaming lists. Kubernetes 1.18 takes the request for one as a plain watch and never
// marks the end of the list, so caches would never sync.
type Gates struct{ features.Gates }

// Enabled implements [features.Gates].
func (g Gates) Enabled(feature features.Feature) bool {
	return feature != features.WatchListClient && g.Gates.Enabled(feature)
}
