package master

import "goosefs/roles/metrics"

// sessionMetrics exports what the leader knows of the FUSE mounts.
func (t *term) sessionMetrics(p *metrics.Page) {
	type mount struct{ host, point string }
	delays := map[mount]int64{} // a mount that has been made anew shares its labels with the old session
	for _, s := range t.keeper.Table.List() {
		if s.GetTotalDelayMs() > 0 {
			delays[mount{s.GetHost(), s.GetPoint()}] += s.GetTotalDelayMs()
		}
	}
	for m, ms := range delays {
		p.Counter("goosefs_sessions_delay_seconds_total", "Time for which changes of other clients have waited for a slow or silent FUSE mount.",
			float64(ms)/1000, "host", m.host, "point", m.point)
	}
	p.Gauge("goosefs_sessions", "FUSE mounts that have a session.", float64(t.keeper.Table.Len()))
	p.Counter("goosefs_sessions_rival_cuts_total", "Times that a host which wrote a whole file cut off the rest of another host's version.", float64(t.rivals.count.Load()))
	p.Counter("goosefs_sessions_rival_cut_bytes_total", "Bytes that were cut off so.", float64(t.rivals.bytes.Load()))
}
