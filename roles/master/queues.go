package master

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/sessions"
	"goosefs/roles/master/snapshots"
	"goosefs/roles/master/writeback"
)

// queueService applies the lists of changes that mounts send (package queue has their side), and grants them trees (grants.go).
//
// A superuser's list under its grants is one journal entry, and waits for nothing: a recall may be waiting for it. What could refuse or delay
// it has been ruled out for the whole tree. Any other list is applied change by change, with the checks of single calls.
type queueService struct {
	clusterpb.UnimplementedQueuesServer
	core *core.Core
}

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

// Bounds of a list. Its entry must fit into the journal, and holds up lookups while it is applied.
const (
	mostChanges = 1024
	mostTrees   = 64
	mostName    = 256 // bytes of an owner or a group
)

// validate refuses a list that no mount sends.
func validate(list *clusterpb.ChangeList) error {
	valid := list.GetQueue() != 0 && len(list.GetChanges()) <= mostChanges && len(list.GetTrees()) <= mostTrees
	for _, tree := range list.GetTrees() {
		valid = valid && isClean(tree)
	}
	var last uint64
	for _, c := range list.GetChanges() {
		valid, last = valid && c.GetSequence() > last, c.GetSequence()
	}
	if !valid {
		return metastore.NewError("submit", "", syscall.EINVAL, "Invalid list of changes")
	}
	return nil
}

// isValid reports whether a change can become a command.
func isValid(c *clusterpb.QueuedChange) bool {
	for _, p := range pathsOf(c) {
		if p == "/" || !isClean(p) || core.Nameable("submit", p) != nil {
			return false
		}
	}
	for _, nanos := range []int32{c.GetModifiedNanos(), c.GetAccessedNanos()} {
		if nanos < 0 || time.Duration(nanos) >= time.Millisecond {
			return false
		}
	}
	return c.GetKind() >= clusterpb.QueuedChange_MKDIR && c.GetKind() <= clusterpb.QueuedChange_REMOVE && !wire.IsSpecial(c.GetTarget()) &&
		c.GetWithholding() <= uint32(metastore.WithheldClosing) && len(c.GetContent()) <= metastore.MaxContent &&
		len(c.GetOwner()) <= mostName && len(c.GetGroup()) <= mostName && (c.GetKind() != clusterpb.QueuedChange_WRITE || c.GetAt().GetVersion() != 0)
}

func isClean(p string) bool {
	clean, err := metastore.CleanPath("submit", p)
	return err == nil && clean == p
}

func placesOf(c *clusterpb.QueuedChange) []*clusterpb.Place {
	if c.GetKind() == clusterpb.QueuedChange_RENAME {
		return []*clusterpb.Place{c.GetAt(), c.GetTo()}
	}
	return []*clusterpb.Place{c.GetAt()}
}

func pathsOf(c *clusterpb.QueuedChange) (paths []string) {
	for _, p := range placesOf(c) {
		paths = append(paths, p.GetPath())
	}
	return paths
}

// commands makes those of one entry, and prepares the leader for them.
type commands struct {
	*submission
	abilities map[int64]metastore.Abilities // by mount
	closed    []int64                       // versions that no other one follows
	removes   bool
}

func newCommands(s *submission) *commands {
	return &commands{submission: s, abilities: map[int64]metastore.Abilities{}}
}

func (m *commands) listed(ctx context.Context, c *clusterpb.QueuedChange) metastore.ListedChange {
	listed := metastore.ListedChange{Sequence: c.GetSequence(), Command: m.command(ctx, c), ID: c.GetId(), Time: c.GetTimeMs()}
	for _, p := range placesOf(c) {
		listed.Expected = append(listed.Expected, metastore.Expectation{
			Path: p.GetPath(), Directory: p.GetDirectory(), File: p.GetFile(), Version: p.GetVersion(), Mode: p.Mode, Owner: p.GetOwner(), Group: p.GetGroup(),
		})
	}
	return listed
}

func (m *commands) command(ctx context.Context, c *clusterpb.QueuedChange) writeback.Command {
	at := c.GetAt().GetPath()
	h := m.headerAt(ctx, at)
	if m.superuser && c.Owner != nil && c.Group != nil {
		h.User, h.Group = c.GetOwner(), c.GetGroup()
	}
	switch c.GetKind() {
	case clusterpb.QueuedChange_MKDIR:
		return metastore.CreateDirectory{Header: h, Path: at, Mode: c.GetMode(), Persisted: true}
	case clusterpb.QueuedChange_SYMLINK:
		return metastore.CreateSymlink{Header: h, Path: at, Target: c.GetTarget(), Mode: c.GetMode()}
	case clusterpb.QueuedChange_CREATE, clusterpb.QueuedChange_WRITE:
		return m.publication(ctx, h, c)
	case clusterpb.QueuedChange_WITHHOLD:
		if metastore.Withholding(c.GetWithholding()) != metastore.WithheldOpen {
			m.closed = append(m.closed, c.GetAt().GetVersion())
		}
		return metastore.SetWithholding{Header: h, File: c.GetAt().GetVersion(), To: metastore.Withholding(c.GetWithholding())}
	case clusterpb.QueuedChange_ATTRIBUTES:
		return metastore.SetAttribute{
			Header: h, Path: at, Mode: c.Mode, Owner: c.Owner, Group: c.Group,
			ModTime: c.ModifiedMs, ModNanos: int64(c.GetModifiedNanos()), AccessTime: c.AccessedMs, AccessNanos: int64(c.GetAccessedNanos()),
		}
	case clusterpb.QueuedChange_RENAME:
		return metastore.Rename{Header: h, Src: at, Dst: c.GetTo().GetPath(), Replace: true, Retention: m.retention(c.GetTo())}
	}
	return metastore.Delete{Header: h, Path: at, Retention: m.retention(c.GetAt())}
}

func (m *commands) headerAt(ctx context.Context, p string) metastore.Header {
	h, mount := m.header, m.core.Store.MountAt(p)
	h.Queue = 0
	abilities, known := m.abilities[mount.ID]
	if !known && mount.ID != 0 {
		abilities = m.term.Writeback.Abilities(mount)
		m.abilities[mount.ID] = abilities
	}
	h.Store = abilities
	return h
}

func (m *commands) publication(ctx context.Context, h metastore.Header, c *clusterpb.QueuedChange) metastore.PublishFile {
	p := metastore.PublishFile{
		Header: h, Path: c.GetAt().GetPath(), ID: c.GetId(), Length: int64(len(c.GetContent())), Content: c.GetContent(),
		BlockSize: core.RoundBlockSize(0, m.core.Options.BlockSize), Mode: c.GetMode(), ModTime: c.GetModifiedMs(), ModNanos: int64(c.GetModifiedNanos()),
		Persist: true, Withholding: core.Withholding(c.GetWithholding(), pb.WritePType_ASYNC_THROUGH), StatusTime: m.core.StatusTime(c.GetStatusTime()),
	}
	if c.GetKind() == clusterpb.QueuedChange_WRITE {
		p.Replaces = c.GetAt().GetVersion()
	} else if p.Withholding != metastore.NotWithheld { // it is still open
		m.term.Keeper.Table.Create(h.Client, p.ID)
	}
	if p.Withholding == metastore.WithheldOpen {
		m.term.Writeback.Open(p.ID)
	}
	return p
}

// retention keeps a file that loses its name if a mount has reported it as open. No other mount can have opened it since the grant.
func (m *commands) retention(p *clusterpb.Place) metastore.Retention {
	m.removes = m.removes || p.GetFile() != 0
	return metastore.Retention{Retain: p.GetFile() != 0 && m.term.Keeper.Table.UseOf(p.GetFile()) != sessions.Unused}
}

// finish is called when the entry has been applied, or has failed.
func (m *commands) finish() {
	for _, version := range m.closed {
		m.term.Writeback.Closed(version)
	}
	if m.removes {
		m.term.Keeper.Wake()
	}
}

// needsChecks reports whether a change cannot go into an entry as it is.
func (s *submission) needsChecks(c *clusterpb.QueuedChange) bool {
	return !s.superuser || !isValid(c) || s.ungranted(c)
}

// ungranted reports whether the queue lacks a tree around a change.
func (s *submission) ungranted(c *clusterpb.QueuedChange) bool {
	for _, p := range pathsOf(c) {
		if !s.holds(path.Dir(p)) {
			return true
		}
	}
	return false
}

// applyChecked applies one change in an entry of its own.
func (s *submission) applyChecked(ctx context.Context, c *clusterpb.QueuedChange, trees []string) error {
	if c.GetSequence() <= s.queue.Applied {
		return nil
	}
	if !isValid(c) {
		s.refuse(c.GetSequence(), metastore.NewError("submit", "", syscall.EINVAL, "Invalid change"))
		return nil
	}
	granted := !s.ungranted(c)
	if granted {
		ctx = s.underGrant(ctx)
	} else if err := s.makeWay(ctx, c); err != nil {
		return err
	}
	err := s.allow(ctx, c)
	if err == nil && !granted {
		err = s.checkRules(ctx, c)
	}
	if _, refused := errors.AsType[*metastore.Error](err); refused {
		s.refuse(c.GetSequence(), err)
		return s.core.Confirm(ctx)
	}
	if err != nil {
		return err
	}
	at, to := c.GetAt().GetPath(), c.GetTo().GetPath()
	if c.GetKind() == clusterpb.QueuedChange_RENAME {
		defer s.term.Keeper.Table.Move(at, to)()
	}
	if err := s.propose(ctx, []*clusterpb.QueuedChange{c}, trees); err != nil || s.refusal != nil {
		return err
	}
	if s.queue.Applied < c.GetSequence() { // it has had to wait
		return errOutOfTurn
	}
	if c.GetKind() == clusterpb.QueuedChange_RENAME {
		s.core.Settings.Follow(ctx, at, to)
	} else if c.GetKind() == clusterpb.QueuedChange_REMOVE {
		s.core.Settings.Follow(ctx, at, "")
	}
	return nil
}

// makeWay recalls other queues from the paths of a change, and waits for room. Its errors pass, and the mount tries again.
func (s *submission) makeWay(ctx context.Context, c *clusterpb.QueuedChange) error {
	var held []metastore.Grant
	for _, p := range pathsOf(c) {
		held = append(held, s.core.Store.GrantsAround(p, metastore.ReachTree, s.header.Queue)...)
	}
	if err := cmp.Or(s.core.CheckDiskSpace(), s.core.Recall(ctx, held, sessions.Contending)); err != nil {
		return err
	}
	if len(c.GetContent()) > 0 && s.core.Store.ContentBytes() > max(s.core.Options.ContentBytes, 0)+contentMargin {
		return metastore.NewError("write", c.GetAt().GetPath(), syscall.ENOSPC, "Too many small files wait to be persisted")
	}
	return s.term.Writeback.Admit(ctx, s.core.Store.MountAt(c.GetAt().GetPath()), len(c.GetContent()) > 0)
}

// checkRules applies the rules that a grant would have ruled out.
func (s *submission) checkRules(ctx context.Context, c *clusterpb.QueuedChange) error {
	for _, p := range pathsOf(c) {
		mount := s.core.Store.MountAt(p)
		if mount.ID == 0 {
			return metastore.NewError("write", p, syscall.ESTALE, "%s is in no source that takes changes", p)
		}
		if err := cmp.Or(snapshots.Refuse(mount, p), s.core.Guard.CheckWritable("write", p, false), s.core.CheckName("write", p, false)); err != nil {
			return err
		}
	}
	if len(c.GetContent()) == 0 {
		return nil
	}
	return s.core.Settings.CheckQuota(ctx, c.GetAt().GetPath(), int64(len(c.GetContent())))
}

// allow checks the permissions of the call that would make the same change.
func (s *submission) allow(ctx context.Context, c *clusterpb.QueuedChange) error {
	at := c.GetAt().GetPath()
	var req any
	switch c.GetKind() {
	case clusterpb.QueuedChange_WRITE:
		req = &clusterpb.PublishRequest{Path: at, Over: clusterpb.PublishRequest_THIS_FILE, Id: c.GetId()}
	case clusterpb.QueuedChange_WITHHOLD:
		if _, p, err := s.core.Store.Get(c.GetAt().GetVersion()); err == nil && p != at { // the command names only the version
			return metastore.NewError("publish", at, syscall.ESTALE, "%s has been moved or replaced", at)
		}
		req = &clusterpb.PublishRequest{Path: at, Over: clusterpb.PublishRequest_THIS_FILE}
	case clusterpb.QueuedChange_ATTRIBUTES:
		o := &pb.SetAttributePOptions{Owner: c.Owner, Group: c.Group, LastModificationTimeMs: c.ModifiedMs, LastAccessTimeMs: c.AccessedMs}
		if c.Mode != nil {
			o.Mode = &pb.PMode{}
		}
		req = &pb.SetAttributePRequest{Path: &at, Options: o}
	case clusterpb.QueuedChange_RENAME:
		req = &pb.RenamePRequest{Path: &at, DstPath: new(c.GetTo().GetPath()), Options: &pb.RenamePOptions{Replace: new(true)}}
	case clusterpb.QueuedChange_REMOVE:
		req = &pb.DeletePRequest{Path: &at}
	default:
		req = &clusterpb.PublishRequest{Path: at, Id: c.GetId()}
	}
	return s.core.Rights.Allow(ctx, req)
}
