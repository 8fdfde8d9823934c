package master

import (
	"context"
	"errors"
	"slices"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/sessions"
)

// FORMERLY Package queues applies the lists of changes that mounts send (package queue has their side), and grants them trees.
//
//	service.go    one list
//	commands.go   the command of each change
//	checks.go     what is checked of a change that no grant covers, or whose user has limited rights
//	trees.go      which trees are granted
//
// A superuser's list under its grants is one journal entry, and waits for nothing: a recall may be waiting for it. What could refuse or delay
// it has been ruled out for the whole tree. Any other list is applied change by change, with the checks of single calls.

// queueService is the service Queues.
type queueService struct {
	clusterpb.UnimplementedQueuesServer
	core *core.Core
}

// newQueueService returns the service of a master.
func newQueueService(co *core.Core) *queueService { return &queueService{core: co} }

// submission is one call.
type submission struct {
	core      *core.Core
	term      *core.Term
	list      *clusterpb.ChangeList
	header    metastore.Header
	superuser bool
	session   uint64 // 0: the caller has none, and gets no tree

	queue   metastore.Queue // as of the last entry
	refusal *clusterpb.Refusal
}

// errOutOfTurn says that the number of a list does not follow that of its queue.
var errOutOfTurn = errors.New("the list is out of turn")

// Submit applies a list, and says what has become of its queue.
func (s *queueService) Submit(ctx context.Context, list *clusterpb.ChangeList) (*clusterpb.QueueState, error) {
	sub, err := s.begin(ctx, list)
	if err != nil {
		return nil, err
	}
	before := sub.queue.Trees
	switch err := sub.apply(ctx); {
	case err == errOutOfTurn: // the mount may have missed an answer, and so what had to happen before it uses a new tree
		return sub.state(sub.queue.Trees), s.core.Confirm(ctx)
	case err != nil:
		return nil, err
	}
	recalled, err := sub.confirmTrees(ctx, before)
	return sub.state(recalled), err
}

func (s *queueService) begin(ctx context.Context, list *clusterpb.ChangeList) (*submission, error) {
	t, err := s.core.Leads()
	if err != nil {
		return nil, err
	}
	if err := validate(list); err != nil {
		return nil, err
	}
	sub := &submission{core: s.core, term: t, list: list, header: s.core.HeaderOf(ctx, nil), superuser: s.core.Rights.IsSuperuser(ctx)}
	sub.header.Queue, sub.header.Client = list.GetQueue(), wire.ClientOf(ctx)
	sub.session, _ = t.Keeper.Table.SessionOf(sub.header.Client)
	if sub.queue, err = s.core.Store.Queue(list.GetQueue()); err != nil {
		return nil, err
	}
	if sub.queue.Number > 0 && sub.queue.User != sub.header.User {
		return nil, metastore.NewError("submit", "", syscall.EACCES, "The queue is another user's")
	}
	return sub, nil
}

func (s *submission) apply(ctx context.Context) error {
	if s.list.GetNumber() != s.queue.Number+1 {
		return errOutOfTurn
	}
	rest := s.list.GetChanges()
	trees := s.grantable(ctx, s.list.GetTrees())
	switch {
	case len(rest) == 0 && sameTrees(trees, s.queue.Trees):
		return s.core.Confirm(ctx)
	case !slices.ContainsFunc(rest, s.needsChecks):
		return s.propose(s.underGrant(ctx), rest, trees)
	}
	for i := 0; i < len(rest) && s.refusal == nil; i++ {
		held := s.queue.Trees
		if i == len(rest)-1 {
			held = trees
		}
		if err := s.applyChecked(ctx, rest[i], held); err != nil {
			return err
		}
	}
	return nil
}

// underGrant returns the context of changes in trees that the queue holds. Only those are kept from its own mount. A late rename may take
// along what others have changed meanwhile, of which the mount has heard by the old paths.
func (s *submission) underGrant(ctx context.Context) context.Context {
	return core.UnderGrant(wire.WithQuiet(ctx, s.list.GetQuiet()))
}

// propose applies some changes in one entry, and has the queue hold some trees afterwards.
func (s *submission) propose(ctx context.Context, changes []*clusterpb.QueuedChange, trees []string) error {
	c := metastore.ApplyList{Header: s.header, Number: s.queue.Number + 1, Trees: trees, Session: s.session}
	commands := newCommands(s)
	var paths []string
	for _, change := range changes {
		c.Changes = append(c.Changes, commands.listed(ctx, change))
		paths = append(paths, pathsOf(change)...)
	}
	result, err := s.core.ProposeReserved(ctx, c, paths...)
	s.term.Recalls.ListApplied(s.header.Queue)
	commands.finish()
	now, unread := s.core.Store.Queue(s.header.Queue)
	if unread != nil {
		return unread
	}
	s.queue = now
	switch {
	case metastore.ErrnoOf(err) == syscall.ESTALE:
		return errOutOfTurn
	case err != nil:
		return err
	case result.Refusal == nil:
	default:
		if held, busy := errors.AsType[*metastore.HeldError](result.Refusal); busy { // the mount sends the rest again
			return s.term.Writeback.AwaitHeld(ctx, held)
		}
		s.refuse(result.Refused, result.Refusal)
	}
	if now.Number != c.Number { // a grant has been revoked since
		return errOutOfTurn
	}
	return nil
}

func (s *submission) refuse(sequence uint64, why error) {
	s.refusal = &clusterpb.Refusal{Sequence: sequence, Errno: int32(metastore.ErrnoOf(why)), Reason: []byte(why.Error())}
}

// state is the answer. It begins the recalls that it names, so that they end also if the mount does not obey.
func (s *submission) state(recalled []string) *clusterpb.QueueState {
	for _, g := range s.core.Store.Grants() {
		if g.Queue == s.header.Queue && slices.Contains(recalled, g.Tree) {
			s.term.Recalls.Begin(g, sessions.Incidental)
		}
	}
	return &clusterpb.QueueState{
		Number: s.queue.Number, Applied: s.queue.Applied, Trees: s.queue.Trees, Recalled: recalled, Refusal: s.refusal,
		User: s.header.User, Group: s.header.Group, Superuser: s.superuser, TakesContent: s.takesContent(),
	}
}
