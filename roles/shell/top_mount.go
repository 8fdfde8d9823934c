package shell

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"goosefs/internal/client/activity"
)

// topOfMount is goosefs top for a mount point.
func (s *session) topOfMount(ctx context.Context, every time.Duration, live bool) error {
	return s.watchMount(ctx, every, live, func(l activity.Line) error {
		switch {
		case l.Summary == nil:
			return nil
		case s.wantsJSON():
			return s.json(l.Summary)
		case live:
			s.printf("\x1b[H\x1b[2J")
		}
		s.printSummary(*l.Summary)
		return nil
	})
}

func (s *session) printSummary(sum activity.Summary) {
	line := func(label, format string, args ...any) { s.printf("%-12s %s\n", label, fmt.Sprintf(format, args...)) }
	rate := func(n int64) int64 { return int64(float64(n)/sum.Period.Seconds() + 0.5) }
	read := func(o activity.Origin) string { return humanSize(rate(sum.Bytes[o])) }
	waited := func(d time.Duration) string { return fmt.Sprintf("%.2f s/s", d.Seconds()/sum.Period.Seconds()) }

	line("bottleneck", "%s: %s\n", shown(sum.Bottleneck), shown(sum.Advice))
	line("operations", "%s", byValue(sum.Ops, func(n int64) string { return commas(rate(n)) + "/s" }))
	line("read", "%s/s from the cache, %s/s from workers, %s/s from the source", read(activity.Cache), read(activity.Worker), read(activity.Source))
	line("passthrough", "%s opens/s, whose reads only the kernel sees", commas(rate(sum.Passed)))
	line("waiting", "%s", byValue(sum.Waited, waited))
	line("in flight", "%d operations", sum.InFlight)
	if sum.Problem != "" {
		line("cluster", "%s", sum.Problem)
	} else {
		line("fetching", "%s/s in %d requests at once, with readahead; %d blocks evicted", humanSize(rate(sum.Fetched)), sum.Fetches, sum.Evicted)
		line("pending", "%s", amount(sum.Pending, sum.PendingBytes))
	}
	waiters := func(title string, list []activity.Waiter) {
		for i, w := range list {
			if i == 0 {
				s.printf("\n%-12s %s\n", "Waiting", title)
			}
			line(waited(w.Waited), "%s", w.Name)
		}
	}
	waiters("Process", sum.Processes)
	waiters("Directory", sum.Directories)
}

// byValue lists a map, the largest value first.
func byValue[V cmp.Ordered](values map[string]V, format func(V) string) string {
	keys := slices.SortedFunc(maps.Keys(values), func(a, b string) int { return cmp.Or(cmp.Compare(values[b], values[a]), cmp.Compare(a, b)) })
	for i, key := range keys {
		keys[i] = shown(key) + " " + format(values[key])
	}
	return cmp.Or(strings.Join(keys, ", "), "none")
}
