package auth

import "time"

// FORMERLY Package limits keeps one user from taking all of a master or a worker. A server refuses a call beyond a limit at once, before it has
// read the request, and a client waits and makes the call again.

// Limits are what one user may have of one server. Zero is no limit.
type Limits struct {
	Calls    int // under way, each with one request and one answer
	Streams  int // open for reading or listing, and as many for writing
	Sessions int // on one host: the streams and calls that keep clients and workers attached
	Rate     int // calls and streams a second, sessions excepted; the share of one second may come at once
	Message  int // bytes of a request, raised to [LeastMessage]; zero leaves the server's own limit
}

// A kind of call is counted apart from the others, so that a call never waits for a place that is held by one which waits for it: a copy
// holds a write while it reads, and a close waits for what a worker tells the masters.
type kind int

const (
	call kind = iota
	read
	write
	sessionLoad
	kinds
)

// A reason is a limit that refuses.
type reason int

const (
	tooManyCalls    = reason(call)
	tooManyReads    = reason(read)
	tooManyWrites   = reason(write)
	tooManySessions = reason(sessionLoad)
	tooFast         = reason(kinds)
	tooLarge        = tooFast + 1
	reasons         = tooLarge + 1
)

func (r reason) String() string {
	return [reasons]string{"calls", "reads", "writes", "sessions", "rate", "message"}[r]
}

// usage is what an account has of a server.
type usage struct {
	open [kinds]int
	paid time.Time // each call moves it ahead by its share of a second; when it has passed, the account has a whole second again
}

// idle says whether an account can be forgotten.
func (u usage) idle(now time.Time) bool { return u.open == [kinds]int{} && !u.paid.After(now) }

// refusal is why a call is not admitted.
type refusal struct {
	reason reason
	limit  int
	after  time.Duration // before which it is refused again; 0: not known
}

// times are the limits of so many users together.
func (l Limits) times(n int) Limits {
	return Limits{Calls: n * l.Calls, Streams: n * l.Streams, Sessions: n * l.Sessions, Rate: n * l.Rate, Message: l.Message}
}

// decide gives the usage with one more call, or why there is no room for it. A refused call costs nothing.
func (l Limits) decide(u usage, k kind, now time.Time) (usage, *refusal) {
	if most := [kinds]int{call: l.Calls, read: l.Streams, write: l.Streams, sessionLoad: l.Sessions}[k]; most > 0 && u.open[k] >= most {
		return u, &refusal{reason: reason(k), limit: most}
	}
	if l.Rate > 0 && k != sessionLoad {
		paid := u.paid
		if paid.Before(now) {
			paid = now
		}
		paid = paid.Add(time.Second / time.Duration(l.Rate))
		if early := paid.Sub(now) - time.Second; early > 0 {
			return u, &refusal{reason: tooFast, limit: l.Rate, after: early}
		}
		u.paid = paid
	}
	u.open[k]++
	return u, nil
}
