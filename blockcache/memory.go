package blockcache

import "math"

// Bytes of memory that a cached block takes at most, with its part of the history.
const (
	packedMemory = 100
	blockMemory  = 1300 // any other, as if it were a file of its own
)

// shareMemory gives each directory its part of the memory, by its quota.
func shareMemory(dirs []*dir, memory int64) {
	var quotas float64
	for _, d := range dirs {
		quotas += float64(d.quota.Load())
	}
	for _, d := range dirs {
		part := (15*float64(d.quota.Load())/quotas + 1/float64(len(dirs))) / 16 // a small fast tier gets some, too
		d.memory = min(int64(part*float64(memory)), math.MaxInt32*packedMemory)
	}
}

// memoryLimitLocked is how many bytes the directory holds when files like its present ones have used up its memory. As a limit
// like the quota, it has the policy and the watermarks apply to memory, too.
func (d *dir) memoryLimitLocked() int64 {
	t := &d.mu.rows
	taken := int64(t.packed)*packedMemory + int64(t.count-t.packed)*blockMemory
	if d.memory == 0 || taken <= d.memory/2 {
		return math.MaxInt64
	}
	return int64(float64(d.mu.used) * float64(d.memory) / float64(taken))
}
