package paths

import "fmt"

// Demand adds up the files of a load by their shares. Workers take what exceeds a share, and evict it only moments later, so a load
// cannot tell by what is cached at its end.
type Demand struct {
	shares []Share
	paths  []string
	bytes  map[string]int64 // by the path of a share
}

// NewDemand returns an empty demand on some shares, or nil if none of them has a limit. The methods of nil do nothing.
func NewDemand(list []Share) *Demand {
	d, limited := &Demand{shares: list, bytes: map[string]int64{}}, false
	for _, s := range list {
		d.paths, limited = append(d.paths, s.Path), limited || s.Max < 100
	}
	if !limited {
		return nil
	}
	return d
}

// Add counts a file.
func (d *Demand) Add(file string, bytes int64) {
	if d != nil {
		d.bytes[ShareOf(d.paths, file)] += bytes
	}
}

// Check returns an error if the files exceed a share of a cache of so many bytes.
func (d *Demand) Check(capacity int64) error {
	if d == nil {
		return nil
	}
	for _, s := range d.shares {
		if most := capacity * int64(s.Max) / 100; s.Max < 100 && d.bytes[s.Path] > most {
			return fmt.Errorf("the share of %s is max=%d%% of the cache, or %d bytes, and its files have %d: load less, or raise it by goosefs ns cacheRestrict",
				s.Path, s.Max, most, d.bytes[s.Path])
		}
	}
	return nil
}
