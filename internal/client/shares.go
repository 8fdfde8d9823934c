package client

import (
	"slices"
	"strings"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
)

// ShareUsage is the share of the cache that a path has, and its use.
type ShareUsage struct {
	Path          string
	Min, Max      int // percent of each cache directory
	Priority      int
	Used          int64 // bytes
	Read, Fetched int64 // bytes that readers got, and that were fetched for them
	Ignoring      int64 // workers that do not enforce it, because of their policy
}

// Hits is how many of the bytes that were read had been cached before.
func (u ShareUsage) Hits() int64 { return wire.Hits{Read: u.Read, Misses: u.Fetched}.Hits() }

func shareUsageOf(u *clusterpb.ShareUsage) ShareUsage {
	s := u.GetShare()
	usage := ShareUsage{
		Path: s.GetPath(), Min: int(s.GetMin()), Max: int(s.GetMax()), Priority: int(s.GetPriority()),
		Used: u.GetUsed(), Read: u.GetRead(), Fetched: u.GetFetched(),
	}
	if !u.GetEnforced() {
		usage.Ignoring = 1
	}
	return usage
}

// SumShares adds up the shares of the live workers, by path.
func SumShares(workers []Worker) (sums []ShareUsage) {
	for _, w := range workers {
		if !w.Live {
			continue
		}
		for _, u := range w.Shares {
			i, found := slices.BinarySearchFunc(sums, u.Path, func(s ShareUsage, path string) int { return strings.Compare(s.Path, path) })
			if !found {
				sums = slices.Insert(sums, i, u)
				continue
			}
			s := &sums[i]
			s.Used, s.Read, s.Fetched, s.Ignoring = s.Used+u.Used, s.Read+u.Read, s.Fetched+u.Fetched, s.Ignoring+u.Ignoring
		}
	}
	return sums
}
