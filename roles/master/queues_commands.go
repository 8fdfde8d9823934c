package master

import (
	"context"
	"path"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/sessions"
	"goosefs/roles/master/writeback"
)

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
