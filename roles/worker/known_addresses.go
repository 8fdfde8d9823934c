package worker

import (
	"context"
	"slices"
	"time"

	"goosefs/internal/wire"
)

// knownAddresses are those of the masters and workers. Without a leader it knows only the masters.
func (w *Worker) knownAddresses(ctx context.Context) []string {
	ctx, cancel := context.WithTimeout(ctx, askWorkersWithin)
	defer cancel()
	addrs := slices.Clone(w.masters.Masters())
	workers, _ := w.masters.Workers(ctx)
	for _, other := range workers {
		addrs = append(addrs, wire.HostPort(other.Host, other.Port))
	}
	return addrs
}

// askWorkersWithin leaves the time to check the ports before doctor gives up.
const askWorkersWithin = time.Second
