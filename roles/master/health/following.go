package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"goosefs/internal/wire/clusterpb"
)

// costlyRefresh is the kind of a hint. It is no fault, so the metrics do not count it.
const costlyRefresh = "costly_refresh"

// costlyFrom is the number of requests an hour from which a refresh is named.
const costlyFrom = 2000

// Following is how the leader follows the changes in sources, by the paths of their mounts.
type Following struct {
	QueueFailures  map[string]error
	RequestsAnHour map[string]float64 // of the background refresh
}

func (f Following) faults() (faults []*clusterpb.Fault) {
	for _, mount := range slices.Sorted(maps.Keys(f.QueueFailures)) {
		faults = append(faults, &clusterpb.Fault{
			Kind: source, Subject: mount,
			Problem: fmt.Sprintf("The queue of bucket events of %s fails: %s.", mount, strings.TrimSuffix(f.QueueFailures[mount].Error(), ".")),
			Remedy:  "Check the queue's address, and that the mount's keys have sqs:ReceiveMessage and sqs:DeleteMessage. Until then changes may show only after the sync interval.",
		})
	}
	return faults
}

func (f Following) hints() (hints []*clusterpb.Fault) {
	for _, mount := range slices.Sorted(maps.Keys(f.RequestsAnHour)) {
		if n := f.RequestsAnHour[mount]; n >= costlyFrom {
			hints = append(hints, &clusterpb.Fault{
				Kind: costlyRefresh, Subject: mount,
				Problem: fmt.Sprintf("Looking for changes in the source of %s takes %.0f requests an hour while its files are in use: up to $%.0f a month at $0.005 for 1,000 listings.", mount, n, n*24*30*0.005/1000),
				Remedy:  "If changes may show later, set a longer goosefs.user.file.metadata.sync.interval, such as 1h. With bucket events they still show at once.",
			})
		}
	}
	return hints
}
