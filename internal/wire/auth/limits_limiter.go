package auth

import (
	"context"
	"iter"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"
)

const (
	limitWarnEvery = 10 * time.Second // at most, of refusals
	sweepEvery     = 10 * time.Second // of accounts that were kept for their rate
)

// A Limiter keeps the limits of one server.
type Limiter struct {
	limits  Limits
	log     *slog.Logger
	early   map[string]bool // methods that a [Limiter.Registrar] admits; not changed once the server serves
	refused [reasons]atomic.Int64

	mu struct {
		sync.Mutex
		accounts      map[account]usage // an idle one goes with its last call, or with the next sweep
		swept, warned time.Time
	}
}

// NewLimiter makes a limiter, which logs who is refused.
func NewLimiter(limits Limits, log *slog.Logger) *Limiter {
	l := &Limiter{limits: limits, log: log, early: make(map[string]bool)}
	l.mu.accounts = make(map[account]usage)
	return l
}

// Refusals are the numbers of refused calls, by limit.
func (l *Limiter) Refusals() iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) {
		for r := range reasons {
			if !yield(r.String(), l.refused[r].Load()) {
				return
			}
		}
	}
}

// place is what an admitted call holds until it ends.
type place struct {
	account account
	kind    kind
	counted bool // false for masters and workers that have a certificate
}

// shared is the account of the host, in which an unverified caller is counted too.
func (p place) shared() (account, bool) {
	return account{everyone: true, host: p.account.host}, !p.account.verified
}

// enter admits a call, or returns the status that refuses it.
func (l *Limiter) enter(ctx context.Context, id Identity, k kind) (place, error) {
	if id.Role != Client {
		return place{}, nil
	}
	p := place{account: limitedAccountOf(ctx, id, k), kind: k, counted: true}
	full, r := l.take(p, time.Now())
	if r == nil {
		return p, nil
	}
	l.refused[r.reason].Add(1)
	if l.warningDue(time.Now()) {
		l.log.Warn("refusing calls beyond a limit", "of", full.String(), "limit", r.reason.property(), "value", r.limit)
	}
	return place{}, r.status(full)
}

// take counts a call in all its accounts or in none. With a refusal it returns the account that is full.
func (l *Limiter) take(p place, now time.Time) (account, *refusal) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.mu.swept) > sweepEvery {
		l.mu.swept = now
		maps.DeleteFunc(l.mu.accounts, func(_ account, u usage) bool { return u.idle(now) })
	}
	own, r := l.limits.decide(l.mu.accounts[p.account], p.kind, now)
	if r != nil {
		return p.account, r
	}
	if host, ok := p.shared(); ok {
		all, r := l.limits.times(namesOfHost).decide(l.mu.accounts[host], p.kind, now)
		if r != nil {
			return host, r
		}
		l.mu.accounts[host] = all
	}
	l.mu.accounts[p.account] = own
	return account{}, nil
}

// leave gives a place back.
func (l *Limiter) leave(p place) {
	if !p.counted {
		return
	}
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.releaseLocked(p.account, p.kind, now)
	if host, ok := p.shared(); ok {
		l.releaseLocked(host, p.kind, now)
	}
}

func (l *Limiter) releaseLocked(a account, k kind, now time.Time) {
	u := l.mu.accounts[a]
	if u.open[k]--; u.idle(now) {
		delete(l.mu.accounts, a)
	} else {
		l.mu.accounts[a] = u
	}
}

func (l *Limiter) warningDue(now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	due := now.Sub(l.mu.warned) > limitWarnEvery
	if due {
		l.mu.warned = now
	}
	return due
}
