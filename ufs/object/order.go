package object

import (
	"cmp"
	"strings"

	"goosefs/ufs/object/store"
)

// orders is a set of orders in which keys may come. Amazon and COS list by key, SeaweedFS by tree, rclone by neither.
type orders uint32

const (
	byKey  orders = 1 << iota // byte by byte: a-b/x before a/x
	byTree                    // name by name: a/x before a-b/x
)

// compareByTree compares keys as if the slash were the lowest byte.
func compareByTree(a, b string) int {
	for i := range min(len(a), len(b)) {
		switch {
		case a[i] == b[i]:
		case a[i] == '/':
			return -1
		case b[i] == '/':
			return 1
		default:
			return cmp.Compare(a[i], b[i])
		}
	}
	return cmp.Compare(len(a), len(b))
}

// sequence judges the pages of one listing.
type sequence struct {
	flat bool
	last [2]string // the highest key so far, by key and by tree
}

// add takes the next page, and returns the orders that it breaks. Objects and common prefixes come as two lists, each with its own order.
// A key may come twice in a row.
func (s *sequence) add(page []store.Object) (broken orders) {
	for i, compare := range []func(a, b string) int{strings.Compare, compareByTree} {
		object, common := s.last[i], s.last[i]
		for _, o := range page {
			last := &object
			if !s.flat && strings.HasSuffix(o.Key, "/") {
				last = &common
			}
			if compare(o.Key, *last) < 0 {
				broken |= 1 << i
			}
			*last = o.Key
		}
		if s.last[i] = object; compare(common, object) > 0 {
			s.last[i] = common
		}
	}
	return broken
}
