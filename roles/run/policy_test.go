package run

import (
	"strings"
	"testing"
)

// stateOf makes the state of a server of job A from tasks such as "A0 B0:done", which are a job, a rank and flags.
func stateOf(tasks string) *state {
	s := &state{founder: request("A0"), rounds: map[string]*round{}, offer: &Offer{}}
	for _, text := range strings.Fields(tasks) {
		t := &task{Request: request(text), stage: serving}
		t.Done, t.Failed = strings.Contains(text, ":done") || strings.Contains(text, ":failed"), strings.Contains(text, ":failed")
		if s.rounds[t.Job] == nil {
			s.rounds[t.Job] = newRound(1)
		}
		t.round = s.rounds[t.Job]
		if t.round.ranks[t.Rank] = true; !strings.Contains(text, ":gone") {
			s.tasks = append(s.tasks, t)
		}
	}
	return s
}

func request(text string) Request {
	r := Request{Placement: Placement{Job: text[:1], Rank: text[1:2], Size: 1, FailFast: strings.Contains(text, ":elastic")}, Ask: map[string]string{"source": "s"}}
	if strings.Contains(text, ":other") {
		r.Ask["source"] = "t"
	}
	if strings.Contains(text, ":tmp") {
		r.Cache = "/tmp/" + r.Job
	}
	return r
}

func TestWhoStays(t *testing.T) {
	replaceable := func(s *state) { s.offer.Handover = &Handover{} }
	othersRun := func(s *state) { s.othersRun = true }
	for _, c := range []struct {
		name, tasks string
		change      func(*state)
		stays       string
	}{
		{"a sibling runs", "A0:done A1 B0", nil, ""},
		{"the last of all", "A0:done A1:done", nil, "A1"},
		{"the founder's, before a guest", "A0:done B0:done", nil, "A0"},
		{"a guest that is the last", "B0:done", replaceable, "B0"},
		{"a guest leaves", "A0 B0:done", nil, ""},
		{"a guest would lose the server", "A0:done B0", nil, "A0"},
		{"a guest can take over", "A0:done B0", replaceable, ""},
		{"the cache may end with its job", "A0:done B0:tmp", replaceable, "A0"},
		{"no launcher kills the server", "A0:done B0", func(s *state) { s.founder.Job = "" }, ""},
		{"a failure that the launcher waits for", "A0:failed:elastic", othersRun, ""},
		{"the whole job is ending", "A0:failed:elastic", nil, "A0"},
		{"a success", "A0:done:elastic", othersRun, "A0"},
		{"a failure that the job survives", "A0:failed", othersRun, "A0"},
	} {
		s := stateOf(c.tasks)
		if c.change != nil {
			c.change(s)
		}
		got := ""
		if keep, _ := s.keeper(); keep != nil {
			got = keep.Job + keep.Rank
		}
		if got != c.stays {
			t.Errorf("%s: %q stays, want %q", c.name, got, c.stays)
		}
	}
}

func TestWhoGetsIn(t *testing.T) {
	spans := func(s *state) { s.spans = true }
	for _, c := range []struct {
		name, tasks, comes string
		change             func(*state)
		want               string
	}{
		{"another rank", "A0", "A1", spans, "in"},
		{"the same rank beside itself", "A0", "A0", spans, "in"},
		{"another job", "A0:done", "B0", spans, "in"},
		{"a rank's next run on one host", "A0:gone A1", "A0", nil, "in"},
		{"a rank's next run on several", "A0:gone A1", "A0", spans, "waits"},
		{"a rank's next run with another source", "A0:gone A1", "A0:other", nil, "waits"},
		{"the same, but only guests are left", "A0:gone B0", "A0:other", nil, "refused"},
		{"another source", "A0", "B0:other", nil, "refused"},
		{"another source within the program", "A0", "A0:other", nil, "refused"},
		{"the server is ending", "A0:done", "B0:other", func(s *state) { s.closed = true }, "waits"},
		{"a restart", "", "B0", func(s *state) { s.lingers = true }, "waits"},
	} {
		s := stateOf(c.tasks)
		if c.change != nil {
			c.change(s)
		}
		got := "in"
		if wait, refusal := s.admission(&task{Request: request(c.comes)}, "/data"); wait != "" {
			got = "waits"
		} else if strings.Contains(refusal, "differs in its source") {
			got = "refused"
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}
