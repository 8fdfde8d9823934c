package activity

import (
	"context"
	"crypto/rand"
	"errors"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/test/wait"
)

func serve(t *testing.T, trusted func(uint32) bool) (hub *Hub, device string) {
	hub, device = new(Hub), rand.Text()
	var count int64
	state := func(context.Context) State {
		count += 7
		return State{Fetched: count, Evicted: count}
	}
	go server{hub, state, trusted}.listen(t.Context(), device)
	wait.Until(t, "it listens", func() bool {
		conn, err := net.DialUnix("unix", nil, address(device))
		return err == nil && conn.Close() == nil
	})
	return hub, device
}

func TestSlowListenerLosesLinesAndIsTold(t *testing.T) {
	const name, events = "/a\n\x1b[2J\xff\"数据", 3 * backlog
	hub, device := serve(t, trusted)
	sent, ended := make(chan struct{}), make(chan error)
	var got, lost int64
	go func() {
		ended <- Watch(t.Context(), device, 0, 0, func(l Line) bool {
			<-sent
			if lost += l.Lost; l.Event != nil {
				if got++; l.Path != name || strings.ContainsAny(l.Path.String(), "\n\x1b") || int(l.PID) != os.Getpid() {
					t.Errorf("%+v", l.Event)
					return false
				}
			}
			return got+lost < events
		})
	}()
	wait.Until(t, "it watches", hub.Watched)
	for range events {
		hub.Begin(1, Event{Time: time.Now(), Op: "open", Path: name, PID: uint32(os.Getpid())})
		hub.End(1)
	}
	close(sent)
	if err := <-ended; err != nil || lost == 0 || got+lost != events {
		t.Errorf("%d events and %d lost: %v", got, lost, err)
	}
	wait.Until(t, "it has left", func() bool { return !hub.Watched() })
}

func TestOthersAreRefused(t *testing.T) {
	hub, device := serve(t, func(uint32) bool { return false })
	if err := Watch(t.Context(), device, 0, 0, nil); !errors.Is(err, ErrRefused) || hub.Watched() || trusted(uint32(os.Geteuid())+1) {
		t.Errorf("another user: %v", err)
	}
	if err := Watch(t.Context(), device+"x", 0, 0, nil); err == nil {
		t.Error("a mount without a process was watched")
	}
}

func TestSummariesHaveDifferences(t *testing.T) {
	_, device := serve(t, trusted)
	var s *Summary
	err := Watch(t.Context(), device, 0, time.Millisecond, func(l Line) bool { s = l.Summary; return false })
	if err != nil || s.Fetched != 7 || !s.Overflowing || s.Bottleneck != "none" {
		t.Errorf("%+v, %v", s, err)
	}
}

func TestLongReadCountsInEachPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hub Hub
		events := newTally(time.Now())
		defer hub.listen(events.add)()
		hub.Begin(1, Event{Time: time.Now(), Op: "read", Path: "/d/f"})
		Streamed(hub.Reading(t.Context(), 1), true)
		time.Sleep(time.Second)
		if s := hub.cut(&events); s.InFlight != 1 || s.Waited["source"] != time.Second || s.Directories[0].Name != "/d" {
			t.Errorf("while it runs: %+v", s)
		}
		time.Sleep(time.Second / 2)
		hub.Transfer(1, 0, 100)
		hub.End(1)
		if s := hub.cut(&events); s.InFlight != 0 || s.Waited["source"] != time.Second/2 || s.Bytes[Source] != 100 || s.Ops["read"] != 1 {
			t.Errorf("afterwards: %+v", s)
		}
	})
}

func TestUnwatchedHubAllocatesNothing(t *testing.T) {
	var hub Hub
	if n := testing.AllocsPerRun(10, func() {
		Streamed(hub.Reading(t.Context(), 1), true)
		hub.Transfer(1, 0, 1)
		hub.End(1)
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestJudge(t *testing.T) {
	cold := Summary{Period: time.Second, Waited: map[string]time.Duration{"names": time.Second, "source": time.Second / 3}}
	if got, _ := judge(cold, false); got != "source" {
		t.Errorf("lookups and reads in a slow bucket: %s", got)
	}
	for _, c := range []struct {
		waitsFor, want string
		s              Summary
		passthrough    bool
	}{
		{"source", "source", Summary{}, false},
		{"source", "cache size", Summary{Overflowing: true}, false},
		{"worker", "workers", Summary{}, false},
		{"worker", "source", Summary{State: State{Fetches: 3}}, false},
		{"cache", "disk", Summary{Overflowing: true}, false},
		{"writes", "writes", Summary{}, false},
		{"names", "names", Summary{}, false},
		{"", "disk", Summary{DiskWait: time.Second}, true},
		{"", "none", Summary{DiskWait: time.Second}, false},
	} {
		c.s.Period, c.s.Waited = time.Second, map[string]time.Duration{"cache": time.Millisecond}
		if c.waitsFor != "" {
			c.s.Waited[c.waitsFor] = time.Second
		}
		if got, _ := judge(c.s, c.passthrough); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
