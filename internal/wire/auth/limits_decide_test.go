package auth

import (
	"testing"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
)

func TestDecide(t *testing.T) {
	const ms = time.Millisecond
	now := time.Unix(1000, 0)
	at := func(paid time.Duration, open ...int) (u usage) {
		copy(u.open[:], open)
		u.paid = now.Add(paid)
		return u
	}
	counts, rate := Limits{Calls: 2, Streams: 3, Sessions: 4}, Limits{Calls: 2, Rate: 10}
	for _, c := range []struct {
		name       string
		limits     Limits
		kind       kind
		have, want usage
		refusal    *refusal
	}{
		{"no limits", Limits{}, call, at(0, 1e6), at(0, 1e6+1), nil},
		{"the last call", counts, call, at(0, 1, 3, 3, 4), at(0, 2, 3, 3, 4), nil},
		{"one call more", counts, call, at(0, 2), at(0, 2), &refusal{tooManyCalls, 2, 0}},
		{"a read beside all writes", counts, read, at(0, 2, 2, 3, 4), at(0, 2, 3, 3, 4), nil},
		{"one read more", counts, read, at(0, 0, 3), at(0, 0, 3), &refusal{tooManyReads, 3, 0}},
		{"a write beside all reads", counts, write, at(0, 2, 3, 2, 4), at(0, 2, 3, 3, 4), nil},
		{"one write more", counts, write, at(0, 0, 0, 3), at(0, 0, 0, 3), &refusal{tooManyWrites, 3, 0}},
		{"a session beside all else", counts, sessionLoad, at(0, 2, 3, 3, 3), at(0, 2, 3, 3, 4), nil},
		{"one session more", counts, sessionLoad, at(0, 0, 0, 0, 4), at(0, 0, 0, 0, 4), &refusal{tooManySessions, 4, 0}},
		{"a long rest earns one second only", rate, call, at(-time.Hour), at(100*ms, 1), nil},
		{"the last of a burst", rate, read, at(900 * ms), at(1000*ms, 0, 1), nil},
		{"too fast", rate, call, at(930 * ms), at(930 * ms), &refusal{tooFast, 10, 30 * ms}},
		{"sessions have no rate", rate, sessionLoad, at(1000 * ms), at(1000*ms, 0, 0, 0, 1), nil},
		{"a refused call is not paid for", rate, call, at(0, 2), at(0, 2), &refusal{tooManyCalls, 2, 0}},
		{"several users", rate.times(4), call, at(0, 7), at(25*ms, 8), nil},
	} {
		got, r := c.limits.decide(c.have, c.kind, now)
		if got != c.want || (r == nil) != (c.refusal == nil) || r != nil && *r != *c.refusal {
			t.Errorf("%s: got %v, %v; want %v, %v", c.name, got, r, c.want, c.refusal)
		}
	}
}

func TestKindOf(t *testing.T) {
	for _, c := range []struct {
		method string
		stream bool
		want   kind
	}{
		{pb.FileSystemMasterClientService_GetStatus_FullMethodName, false, call},
		{pb.FileSystemMasterClientService_ListStatus_FullMethodName, true, read},
		{pb.BlockWorker_ReadBlock_FullMethodName, true, read},
		{pb.BlockWorker_WriteBlock_FullMethodName, true, write},
		{pb.SaslAuthenticationService_Authenticate_FullMethodName, true, sessionLoad},
		{clusterpb.Locks_KeepLocks_FullMethodName, false, sessionLoad},
		{clusterpb.Workers_Report_FullMethodName, true, sessionLoad},
		{clusterpb.Workers_Persisted_FullMethodName, false, sessionLoad},
		{"/some.later.Service/Call", false, call},
	} {
		if got := kindOf(c.method, c.stream); got != c.want {
			t.Errorf("%s is counted among the %v", c.method, reason(got))
		}
	}
}
