package client

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	suspectFor    = 4 * time.Second  // before a suspect is pinged for the first time
	pingEvery     = time.Second      // a suspect that does not answer
	slowPingEvery = 10 * time.Second // a suspect that is slow
	pingWithin    = 3 * time.Second
	suspectKept   = 10 * time.Minute // after a call last avoided it

	slowRead     = 10 * time.Millisecond // a faster read or ping is never a reason to avoid a worker
	slowReads    = 3                     // in a row, after which the worker is compared with another
	compareAfter = 2 * time.Second       // the least time between two comparisons of a worker
	compareEvery = 30 * time.Second      // the most, while its reads stay slow
)

// suspects are the workers that calls go to last: those that did not answer, and those that are far slower than others.
//
// No call of a program finds out whether a suspect is back. One goroutine for each suspect pings it, and clears it when it answers in time.
//
// The duration of a read cannot tell a slow worker from a slow source or a busy client. So slow reads only start a comparison: the
// worker and another one are pinged at the same moment, several times. Slow disks are found by the workers themselves.
//
// mu is a leaf.
type suspects struct {
	workers *workers

	mu        sync.Mutex
	lastAsked map[string]time.Time // of each suspect, by address
	since     map[string]time.Time // the same
	answers   map[string]bool      // of each suspect: it is slow, or has taken a write since
	answered  map[string]time.Time // when each worker last completed a read or a ping
	speeds    map[string]*speed    // of workers whose last read was slow, by address
	comparing bool
}

// speed is when a worker is due for a comparison.
type speed struct {
	slow     int // reads since the last comparison
	compared time.Time
	pause    time.Duration
}

// add makes a suspect of the worker at an address, which has not answered.
func (s *suspects) add(address string) { s.addAs(address, false) }

func (s *suspects) addAs(address string, answers bool) {
	s.mu.Lock()
	setKey(&s.answers, address, answers)
	_, known := s.lastAsked[address]
	if setKey(&s.lastAsked, address, time.Now()); !known {
		setKey(&s.since, address, time.Now())
	}
	s.mu.Unlock()
	if !known {
		s.workers.masters.background(func(ctx context.Context) { s.watch(ctx, address) })
	}
}

// has reports whether the worker at an address is a suspect.
func (s *suspects) has(address string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, is := s.lastAsked[address]
	if is {
		s.lastAsked[address] = time.Now()
	}
	return is
}

// watch clears a suspect when it has recovered, or when no call has wanted it for long.
func (s *suspects) watch(ctx context.Context, address string) {
	for pause := suspectFor; s.wanted(address); {
		retry.Sleep(ctx, pause)
		if ctx.Err() != nil {
			return
		}
		if _, answered := s.ping(ctx, address, 0); !answered {
			pause = pingEvery
			s.setAnswers(address, false)
		} else if s.isSlow(ctx, address) {
			pause = slowPingEvery
			s.setAnswers(address, true)
		} else {
			break
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.lastAsked, address)
	delete(s.since, address)
	delete(s.answers, address)
}

func (s *suspects) setAnswers(address string, is bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, suspect := s.lastAsked[address]; suspect {
		s.answers[address] = is
	}
}

func (s *suspects) answersAgain(address string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.answers[address]
}

// age returns how long a worker has been a suspect.
func (s *suspects) age(address string) (age time.Duration, suspect bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	since, suspect := s.since[address]
	return time.Since(since), suspect
}

func (s *suspects) wanted(address string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.lastAsked[address]) < suspectKept
}

func (s *suspects) noteAnswer(address string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	setKey(&s.answered, address, time.Now())
}

// answeredWithin reports whether a worker has lately completed a read or a ping.
func (s *suspects) answeredWithin(address string, d time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.answered[address]) < d
}

// noteRead takes the duration of a read that depended on a worker, and starts a comparison if one is due.
func (s *suspects) noteRead(address string, took time.Duration) {
	if s.workers.cfg.SlowFactor <= 0 || !s.comparisonDue(address, took, time.Now()) {
		return
	}
	s.workers.masters.background(func(ctx context.Context) {
		if s.isSlow(ctx, address) {
			s.workers.cfg.Log.Warn("a worker is far slower than others, and is asked last until it recovers", "worker", address)
			s.addAs(address, true)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.comparing = false
	})
}

func (s *suspects) comparisonDue(address string, took time.Duration, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	one := s.speeds[address]
	if took < slowRead {
		if one != nil {
			one.slow, one.pause = 0, compareAfter
		}
		return false
	}
	if one == nil {
		one = new(speed)
		setKey(&s.speeds, address, one)
	}
	one.slow++
	if _, suspect := s.lastAsked[address]; suspect || s.comparing || one.slow < slowReads || now.Sub(one.compared) < one.pause {
		return false
	}
	s.comparing = true
	one.slow, one.compared, one.pause = 0, now, min(max(2*one.pause, compareAfter), compareEvery)
	return true
}

// isSlow compares a worker with others. It is slow if it loses three rounds before it holds its own in two.
func (s *suspects) isSlow(ctx context.Context, address string) bool {
	factor := s.workers.cfg.SlowFactor
	if factor <= 0 {
		return false
	}
	others := s.peersOf(ctx, address)
	lost, held := 0, 0
	for len(others) > 0 && lost < 3 && held < 2 && ctx.Err() == nil {
		var other time.Duration
		var both sync.WaitGroup
		both.Go(func() { other, _ = s.ping(ctx, others[(lost+held)%len(others)].address(), wire.MaxFrame) })
		own, _ := s.ping(ctx, address, wire.MaxFrame)
		both.Wait()
		if own > slowRead && own > time.Duration(factor)*other {
			lost++
		} else {
			held++
		}
	}
	return lost == 3
}

// peersOf returns the workers that one can be compared with. Those on this host are faster by nature.
func (s *suspects) peersOf(ctx context.Context, address string) []Location {
	w := s.workers
	live, nodes := w.list(ctx), w.nodes()
	others := slices.DeleteFunc(slices.Clone(live), func(l Location) bool {
		here := l.Host == w.cfg.Host || w.cfg.Node != "" && nodes[l.WorkerID] == w.cfg.Node
		return here || l.address() == address || w.failedLately(l)
	})
	return byRank(others, time.Now().UnixNano())
}

// ping measures how long a worker takes to send some bytes. One that does not answer takes [pingWithin]. A refusal is an answer.
func (s *suspects) ping(ctx context.Context, address string, bytes int32) (took time.Duration, answered bool) {
	conn, err := s.workers.connTo(address)
	if err != nil {
		return pingWithin, false
	}
	ctx, cancel := context.WithTimeout(ctx, pingWithin)
	defer cancel()
	began := time.Now()
	_, err = clusterpb.NewProbeClient(conn).Ping(ctx, &clusterpb.PingRequest{Bytes: bytes})
	switch {
	case err == nil:
		s.noteAnswer(address)
		return time.Since(began), true
	case wire.Unreached(err) || status.Code(err) == codes.DeadlineExceeded || ctx.Err() != nil:
		return pingWithin, false
	}
	return max(time.Since(began), slowRead), true // a refusal has no bytes, so it is no measure for others
}

// addressOf is the host:port that a connection leads to.
func addressOf(conn *grpc.ClientConn) string {
	target := conn.Target()
	return target[strings.LastIndexByte(target, '/')+1:]
}
