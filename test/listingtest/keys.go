// Package listingtest generates the kinds of keys that real buckets have.
package listingtest

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"
)

// Kind is a way to name objects.
type Kind struct {
	Name string
	name func(r *rand.Rand, i int) string
}

// Keys returns n different names, sorted. They have no slash. The first kind needs no random numbers.
func (k Kind) Keys(r *rand.Rand, n int) []string {
	keys, seen := make([]string, 0, n), make(map[string]bool, n)
	for i := 0; len(keys) < n; i++ {
		if key := k.name(r, i); !seen[key] {
			keys, seen[key] = append(keys, key), true
		}
	}
	slices.Sort(keys)
	return keys
}

// Kinds returns all kinds.
func Kinds() []Kind {
	epoch := time.Date(2024, 11, 28, 0, 0, 0, 0, time.UTC)
	return []Kind{
		{"numbered", func(_ *rand.Rand, i int) string { return fmt.Sprintf("part-%07d.bin", i) }},
		{"hashed", func(r *rand.Rand, _ int) string { return fmt.Sprintf("%016x%016x.jpg", r.Uint64(), r.Uint64()) }},
		{"unpadded", func(_ *rand.Rand, i int) string { return fmt.Sprintf("img%d.jpg", i) }},
		{"dated", func(r *rand.Rand, i int) string {
			return epoch.Add(time.Duration(i*200+r.IntN(200)) * time.Second).Format("2006-01-02T15:04:05.log")
		}},
		{"skewed", func(r *rand.Rand, _ int) string { return fmt.Sprintf("u%09d", int(math.Pow(r.Float64(), 6)*1e9)) }},
		{"clustered", func(r *rand.Rand, i int) string {
			return fmt.Sprintf("n%08d_%d.JPEG", 1440764+i/260*7919, r.IntN(50000))
		}},
		{"not ASCII", func(r *rand.Rand, _ int) string {
			return string([]rune{'図', 0x4e00 + r.Int32N(3000), 0x4e00 + r.Int32N(3000), 'а' + r.Int32N(32)})
		}},
	}
}
