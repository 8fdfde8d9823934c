package metrics

import "iter"

// Refusals tells how many calls each limit has refused.
func (p *Page) Refusals(byLimit iter.Seq2[string, int64]) {
	for limit, n := range byLimit {
		p.Counter("goosefs_limit_refusals_total", "Calls that were refused because their user had reached a limit, or their message was too large.", float64(n), "limit", limit)
	}
}
