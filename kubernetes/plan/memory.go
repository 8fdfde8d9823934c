package plan

import (
	"slices"

	"goosefs/internal/manifest"
	"goosefs/kubernetes/internal/defaults"
)

// eachInMemory calls do with the quota of each folder that counts as memory of the worker's container: those of MEM tiers, and of any tier
// below /dev/shm. A claim is a disk, whatever its tier is called.
func (c Cluster) eachInMemory(levels []manifest.Level, do func(quota *int64)) {
	claims := len(c.Pods.Worker.Claims)
	for _, l := range levels {
		for i, folder := range l.Paths {
			_, shared := below("/dev/shm", folder)
			if claims--; claims < 0 && (l.MediumType == "MEM" || shared && !c.onEmptyDir(l.MediumType)) {
				do(&l.Quotas[i])
			}
		}
	}
}

// memoryTiers is how many bytes a worker is asked to cache in memory.
func (c Cluster) memoryTiers() (bytes int64) {
	c.eachInMemory(c.Runtime.Levels, func(quota *int64) { bytes += *quota })
	return bytes
}

// fittedLevels are the tiers, with lower quotas in memory if a LimitRange has no room for them.
func (c Cluster) fittedLevels() []manifest.Level {
	wanted := c.memoryTiers()
	_, room := c.Environment.Resources(defaults.Worker, c.Pods.Worker.Resources, wanted)
	if room == wanted {
		return c.Runtime.Levels
	}
	levels := slices.Clone(c.Runtime.Levels)
	for i := range levels {
		levels[i].Quotas = slices.Clone(levels[i].Quotas)
	}
	c.eachInMemory(levels, func(quota *int64) { *quota = int64(float64(*quota) / float64(wanted) * float64(room)) })
	return levels
}
