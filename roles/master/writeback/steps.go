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

// steps are those of one try on their way to the log.
type steps struct {
	list    []metastore.Step
	awaited bool
	done    chan error
}

// advance logs steps that a caller waits for.
func (l *Log) advance(list ...metastore.Step) error {
	return l.propose(&steps{list: list, awaited: true})
}

func (l *Log) propose(s *steps) error {
	s.done = make(chan error, 1)
	if s.awaited {
		select {
		case l.awaited <- struct{}{}:
		default:
		}
	}
	select {
	case l.steps <- s:
		return <-s.done
	case <-l.ctx.Done():
		return ErrNotLeading
	}
}

// pace returns the context in which some steps are proposed.
func (l *Log) pace(batch []*steps) context.Context {
	if !slices.ContainsFunc(batch, func(s *steps) bool { return s.awaited }) {
		return raftlog.AllowPiggyback(l.ctx, shareWithin, l.awaited)
	}
	select {
	case <-l.awaited:
	default:
	}
	return l.ctx
}

// mostSteps is how many steps wait for one command before no more are taken.
const mostSteps = 1000

// proposeSteps makes one command of all steps that wait.
func (l *Log) proposeSteps() {
	for {
		var batch []*steps
		select {
		case s := <-l.steps:
			batch = append(batch, s)
		case <-l.ctx.Done():
			return
		}
		list := slices.Clone(batch[0].list)
		for more := true; more && len(list) < mostSteps; {
			select {
			case s := <-l.steps:
				batch, list = append(batch, s), append(list, s.list...)
			default:
				more = false
			}
		}
		err := l.commit(l.pace(batch), list)
		for _, s := range batch {
			s.done <- err
		}
	}
}

// commit logs steps. Looks at the store hear of those that end a record before the namespace does.
func (l *Log) commit(ctx context.Context, list []metastore.Step) error {
	recent, err := l.takeRecentKeys()
	if err != nil {
		return err
	}
	ended, sent := l.outcomesOf(list)
	c := metastore.Advance{Header: l.Leader.Header(), Steps: list, Recent: recent}
	if len(ended) == 0 {
		_, err := l.Leader.ProposeReserved(ctx, c)
		return err
	}
	if err := l.proposeEnds(ctx, c, ended); err != nil {
		return err
	}
	sent = slices.DeleteFunc(sent, l.Store.Cached)
	if len(sent) > 0 {
		l.Workers.MarkPersistedOnHolders(sent)
	}
	return nil
}

// outcomesOf returns what steps may mean to looks, and the files that the store has got from workers.
func (l *Log) outcomesOf(list []metastore.Step) (ended []outcome, sent []int64) {
	for _, s := range list {
		r, _ := l.Store.Record(s.Seq)
		if r == nil || s.Kind == metastore.Claim || s.Kind == metastore.Overtake || s.Kind == metastore.Note || s.Kind == metastore.Abandon {
			continue
		}
		if r.Kind == metastore.Upload && !s.Stale { // nothing of it was visible, so a look must not skip its name
			continue
		}
		ended = append(ended, outcome{
			seq: s.Seq, paths: l.Store.PathsOf(r), moves: r.Dir && r.Kind != metastore.Attributes && s.Kind != metastore.Stall,
			rereads: s.Stale || s.Kind != metastore.Settle || r.Kind == metastore.Move && r.Unchecked,
		})
		if s.Kind == metastore.Settle && r.Bytes() > 0 && l.Store.Content(r.File) == nil {
			sent = append(sent, r.File)
		}
	}
	return ended, sent
}

// proposeEnds proposes a command that ends records.
func (l *Log) proposeEnds(ctx context.Context, c metastore.Advance, ended []outcome) error {
	f, err := l.looks.announce(l.ctx, ended)
	if err != nil {
		return ErrNotLeading
	}
	result, err := l.Leader.ProposeReserved(ctx, c)
	if err == nil {
		ended = narrowed(ended, result.Touched)
	}
	l.looks.finish(f, ended)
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
