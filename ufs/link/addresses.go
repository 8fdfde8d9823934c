package link

import (
	"maps"
	"net/netip"
	"slices"
	"time"
)

// avoidFor is how long an address that has failed gets no request, unless it answers one that is under way.
const avoidFor = 10 * time.Second

// failures holds when each of some addresses last failed.
type failures map[netip.Addr]time.Time

func (f failures) add(now time.Time, key netip.Addr) {
	maps.DeleteFunc(f, func(other netip.Addr, _ time.Time) bool { return !f.has(now, other) })
	f[key] = now
}

func (f failures) has(now time.Time, key netip.Addr) bool {
	at, found := f[key]
	return found && now.Sub(at) < avoidFor
}

// dialOrder decides in which order a new connection tries the addresses of a name, given in the resolver's order. Each address of a store
// is another server, so those of the preferred family take turns. Those that have failed come last, the latest failure at the end.
func dialOrder(now time.Time, resolved []netip.Addr, turn int, failed failures) []netip.Addr {
	var preferred, other, avoided []netip.Addr
	for _, a := range resolved {
		switch {
		case failed.has(now, a):
			avoided = append(avoided, a)
		case a.Is4() == resolved[0].Is4():
			preferred = append(preferred, a)
		default:
			other = append(other, a)
		}
	}
	slices.SortFunc(preferred, netip.Addr.Compare) // the resolver may rotate them, too
	slices.SortFunc(avoided, func(a, b netip.Addr) int { return failed[a].Compare(failed[b]) })
	first := turn % max(1, len(preferred))
	return slices.Concat(preferred[first:], preferred[:first], other, avoided)
}

// hasBetter reports whether an address has failed, and another of the same name has not, or failed earlier.
func hasBetter(now time.Time, a netip.Addr, resolved []netip.Addr, failed failures) bool {
	return failed.has(now, a) && slices.ContainsFunc(resolved, func(other netip.Addr) bool {
		return other.Is4() == a.Is4() && failed[other].Before(failed[a])
	})
}
