package sessions

import (
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
)

// The mount comes to a new leader a second after the demand.
func TestHowLongADemandWaits(t *testing.T) {
	for what, c := range map[string]struct {
		holds, renews, meets bool
		want                 time.Duration
	}{
		"a mount that only reads": {renews: true, want: time.Second},
		"one that publishes":      {holds: true, meets: true, want: time.Second},
		"one that falls silent":   {holds: true, want: time.Second + wire.SessionLease},
		"one that cannot publish": {holds: true, renews: true, want: wire.DemandWait},
	} {
		synctest.Test(t, func(t *testing.T) {
			table, began := newTable(1), time.Now()
			m := mount{t.Context(), make(chan *clusterpb.SessionReport, 1), make(chan *clusterpb.SessionNotice, 16)}
			go table.Serve(t.Context(), "mount", m)
			go func() {
				time.Sleep(time.Second)
				m.reports <- &clusterpb.SessionReport{Session: 1, Holds: c.holds}
				for {
					select {
					case n := <-m.notices:
						r := &clusterpb.SessionReport{Acknowledged: n.Sequence}
						if c.meets && len(n.Demands) > 0 {
							r.Met = n.Demands[0].Id
						}
						m.reports <- r
					case <-time.After(time.Second):
						if c.renews {
							m.reports <- &clusterpb.SessionReport{Renewal: 1}
						}
					case <-t.Context().Done():
						return
					}
				}
			}()
			if table.BeginPatch(t.Context(), "other", "/f", &clusterpb.Demand{File: 1}); time.Since(began) != c.want {
				t.Errorf("%s is waited for %v", what, time.Since(began))
			}
			synctest.Wait()
		})
	}
}
