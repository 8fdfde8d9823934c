package writeback

import (
	"context"
	"slices"
	"time"

	"goosefs/metastore"
	"goosefs/raftlog"
)

// The claims and outcomes of all tries go to the journal in lists, one at a time. While programs write, a list waits for their next entry
// and shares its sync, unless a caller waits for it.

// shareWithin is how long a list waits for that. It outlasts the time for which a mount gathers changes.
const shareWithin = 30 * time.Millisecond

// journal brings the steps of all tries into the raft log, and tells the looks of those that end a record.
type journal struct {
	*stores
	looks   *looks
	steps   chan *steps
	awaited chan struct{} // a token: a caller waits for steps that are yet to be proposed
}

func newJournal(ss *stores, ls *looks) *journal {
	return &journal{stores: ss, looks: ls, steps: make(chan *steps), awaited: make(chan struct{}, 1)}
}

// steps are those of one try on their way to the log.
type steps struct {
	list    []metastore.Step
	awaited bool
	done    chan error
}

// advance logs steps that a caller waits for.
func (j *journal) advance(list ...metastore.Step) error {
	return j.propose(&steps{list: list, awaited: true})
}

func (j *journal) propose(s *steps) error {
	s.done = make(chan error, 1)
	if s.awaited {
		select {
		case j.awaited <- struct{}{}:
		default:
		}
	}
	select {
	case j.steps <- s:
		return <-s.done
	case <-j.ctx.Done():
		return ErrNotLeading
	}
}

// pace returns the context in which some steps are proposed.
func (j *journal) pace(batch []*steps) context.Context {
	if !slices.ContainsFunc(batch, func(s *steps) bool { return s.awaited }) {
		return raftlog.AllowPiggyback(j.ctx, shareWithin, j.awaited)
	}
	select {
	case <-j.awaited:
	default:
	}
	return j.ctx
}

// mostSteps is how many steps wait for one command before no more are taken.
const mostSteps = 1000

// proposeSteps makes one command of all steps that wait.
func (j *journal) proposeSteps() {
	for {
		var batch []*steps
		select {
		case s := <-j.steps:
			batch = append(batch, s)
		case <-j.ctx.Done():
			return
		}
		list := slices.Clone(batch[0].list)
		for more := true; more && len(list) < mostSteps; {
			select {
			case s := <-j.steps:
				batch, list = append(batch, s), append(list, s.list...)
			default:
				more = false
			}
		}
		err := j.commit(j.pace(batch), list)
		for _, s := range batch {
			s.done <- err
		}
	}
}

// commit logs steps. Looks at the store hear of those that end a record before the namespace does.
func (j *journal) commit(ctx context.Context, list []metastore.Step) error {
	recent, err := j.takeRecentKeys()
	if err != nil {
		return err
	}
	ended, sent := j.outcomesOf(list)
	c := metastore.Advance{Header: j.Leader.Header(), Steps: list, Recent: recent}
	if len(ended) == 0 {
		_, err := j.Leader.ProposeReserved(ctx, c)
		return err
	}
	if err := j.proposeEnds(ctx, c, ended); err != nil {
		return err
	}
	sent = slices.DeleteFunc(sent, j.Store.Cached)
	if len(sent) > 0 {
		j.Workers.MarkPersistedOnHolders(sent)
	}
	return nil
}

// outcomesOf returns what steps may mean to looks, and the files that the store has got from workers.
func (j *journal) outcomesOf(list []metastore.Step) (ended []outcome, sent []int64) {
	for _, s := range list {
		r, _ := j.Store.Record(s.Seq)
		if r == nil || s.Kind == metastore.Claim || s.Kind == metastore.Overtake || s.Kind == metastore.Note || s.Kind == metastore.Abandon {
			continue
		}
		if r.Kind == metastore.Upload && !s.Stale { // nothing of it was visible, so a look must not skip its name
			continue
		}
		ended = append(ended, outcome{
			seq: s.Seq, paths: j.Store.PathsOf(r), moves: r.Dir && r.Kind != metastore.Attributes && s.Kind != metastore.Stall,
			rereads: s.Stale || s.Kind != metastore.Settle || r.Kind == metastore.Move && r.Unchecked,
		})
		if s.Kind == metastore.Settle && r.Bytes() > 0 && j.Store.Content(r.File) == nil {
			sent = append(sent, r.File)
		}
	}
	return ended, sent
}

// proposeEnds proposes a command that ends records.
func (j *journal) proposeEnds(ctx context.Context, c metastore.Advance, ended []outcome) error {
	f, err := j.looks.announce(j.ctx, ended)
	if err != nil {
		return ErrNotLeading
	}
	result, err := j.Leader.ProposeReserved(ctx, c)
	if err == nil {
		ended = narrowed(ended, result.Touched)
	}
	j.looks.finish(f, ended)
	return err
}

// narrowed returns outcomes that reread only if their command has touched one of their paths: a record that only stalled has changed nothing.
func narrowed(announced []outcome, touched []string) []outcome {
	actual := slices.Clone(announced)
	for i, o := range actual {
		actual[i].rereads = o.rereads && slices.ContainsFunc(o.paths, func(p string) bool { return slices.Contains(touched, p) })
	}
	return actual
}
