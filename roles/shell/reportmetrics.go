package shell

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"goosefs/internal/client"
)

// metric is one number of report metrics.
type metric struct {
	name, kind string // kind is COUNTER or GAUGE
	value      int64
}

// String is the line that Fluid parses.
func (m metric) String() string {
	value := commas(m.value)
	if strings.Contains(m.name, "Bytes") {
		value = humanSize(m.value)
	}
	if strings.Contains(m.name, "Throughput") {
		value += "/MIN"
	}
	return fmt.Sprintf("%s  (Type: %s, Value: %s)", m.name, m.kind, value)
}

func reportMetrics(ctx context.Context, s *session, c cluster) error {
	state, err := leading(ctx, c)
	if err != nil {
		return err
	}
	workers, err := c.Workers(ctx)
	if err != nil {
		return err
	}
	counted, err := c.MasterMetrics(ctx)
	if err != nil {
		return err
	}
	all := metricsOf(state, workers, counted)
	if s.wantsJSON() {
		return objects(s, all, func(m metric) map[string]any { return map[string]any{"name": m.name, "type": m.kind, "value": m.value} })
	}
	for _, m := range all {
		s.printf("%s\n", m)
	}
	return nil
}

// metricsOf gathers the numbers, by name. Cluster.BytesReadUfsAll is what workers fetched from under file systems, and
// Cluster.BytesReadRemote what they sent that was cached when it was asked for. What was read from the disk of a worker on the
// same host is Local: clients count it and report it to the leading master, mounts with up to ten seconds' delay. A throughput is
// the mean since a worker or, for Local, the master began to count.
func metricsOf(state client.Cluster, workers []client.Worker, counted map[string]int64) []metric {
	live, lost := byLife(workers)
	all := storageOf(live)
	var cached, fetched, evicted, damaged, blocks, cachedRate, fetchedRate int64
	for _, w := range live {
		cached += w.FromCache
		fetched += w.FromUFS
		evicted += w.Evicted
		damaged += w.Damaged
		blocks += w.Blocks
		cachedRate += perMinute(w.FromCache, state.Now.Sub(w.Since))
		fetchedRate += perMinute(w.FromUFS, state.Now.Sub(w.Since))
	}
	metrics := []metric{
		{"Cluster.BlocksCached", "GAUGE", blocks},
		{"Cluster.BlocksEvicted", "COUNTER", evicted},
		{"Cluster.BytesReadLocal", "COUNTER", counted["Client.BytesReadLocal"]},
		{"Cluster.BytesReadLocalThroughput", "GAUGE", counted["Cluster.BytesReadLocalThroughput"]},
		{"Cluster.BytesReadRemote", "COUNTER", cached},
		{"Cluster.BytesReadRemoteThroughput", "GAUGE", cachedRate},
		{"Cluster.BytesReadUfsAll", "COUNTER", fetched},
		{"Cluster.BytesReadUfsThroughput", "GAUGE", fetchedRate},
		{"Cluster.CapacityFree", "GAUGE", max(0, all.quota-all.used)},
		{"Cluster.CapacityTotal", "GAUGE", all.quota},
		{"Cluster.CapacityUsed", "GAUGE", all.used},
		{"Cluster.ChunksDamaged", "COUNTER", damaged},
		{"Cluster.LostWorkers", "GAUGE", int64(len(lost))},
		{"Cluster.Workers", "GAUGE", int64(len(live))},
		{"Master.FilesCompleted", "COUNTER", state.Files},
		{"Master.TotalPaths", "GAUGE", state.Files + state.Dirs},
	}
	for name, n := range counted {
		if strings.HasPrefix(name, "Master.") {
			metrics = append(metrics, metric{name, "COUNTER", n})
		}
	}
	slices.SortFunc(metrics, func(a, b metric) int { return strings.Compare(a.name, b.name) })
	return metrics
}

// perMinute is a mean over the whole minutes of d, all of it in the first one.
func perMinute(bytes int64, d time.Duration) int64 { return bytes / max(1, int64(d/time.Minute)) }
