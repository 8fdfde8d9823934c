package jobs

import (
	"context"
	"path"
	"slices"
	"strings"
	"syscall"

	"goosefs/internal/rights"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/writeback"
)

// A copy gets its mode by [rights.Copying]. What is moved also keeps its owner and group as far as the job's user may give them, and with
// its group its whole mode and its ACLs.

// ruleFor returns the rule for the copy of what is at p, and the nearest directory above that copy.
func (t copyTask) ruleFor(p string) (rule rights.Copying, dir *metastore.Inode, err error) {
	rule.Umask = t.job.Options.Umask
	targets, _, whole, err := t.Store.Chain(path.Dir(t.target(p)))
	if err != nil {
		return rule, nil, err
	}
	dir = &targets[len(targets)-1]
	depth := strings.Count(strings.TrimPrefix(p, strings.TrimSuffix(t.job.Path, "/")), "/")
	if p == t.job.Path {
		return rule, dir, nil
	}
	originals, _, there, err := t.Store.Chain(path.Dir(p))
	if err != nil || !there {
		return rule, nil, metastore.PathError("copy", p, syscall.ESTALE)
	}
	if !whole { // the missing directories will get a default mode
		rule.Exposed = true
		return rule, dir, nil
	}
	for up := depth; up > 0; up-- {
		rule = rule.Into(core.RightsOf(&originals[len(originals)-up]), core.RightsOf(&targets[len(targets)-up]))
	}
	return rule, dir, nil
}

// ownersOf returns the header that makes the copy of an inode. It names the copy's owner and group.
func (t copyTask) ownersOf(ctx context.Context, original *metastore.Inode) metastore.Header {
	head := t.HeaderOf(ctx, nil)
	switch {
	case t.job.Kind != metastore.MoveJob:
	case t.Rights.Off() || t.Rights.Superusers.Has(t.job.User):
		head.User, head.Group = original.Owner, original.Group
	case slices.Contains(t.Options.Auth.Groups.Of(t.job.User), original.Group):
		head.Group = original.Group
	}
	return head
}

// keepsRights reports whether a copy with this group gets the ACLs and the whole mode of its original.
func (t copyTask) keepsRights(rule rights.Copying, original *metastore.Inode, group string) bool {
	return t.job.Kind == metastore.MoveJob && !rule.Exposed && group == original.Group
}

// modeOf is the mode of a copy in a directory, with an owner and a group.
func (t copyTask) modeOf(rule rights.Copying, original, dir *metastore.Inode, owner, group string) uint32 {
	mode := rule.First(core.RightsOf(original))
	if len(dir.DefaultACL) == 0 {
		mode = rule.Mode(core.RightsOf(original), rights.File{Group: group})
	}
	if t.keepsRights(rule, original, group) && owner == original.Owner {
		mode |= original.Mode &^ 0o777
	}
	return mode
}

// firstMode is the mode with which a header makes a copy in a directory. It is safe with the header's group and with an inherited one.
func (t copyTask) firstMode(rule rights.Copying, original, dir *metastore.Inode, head metastore.Header) uint32 {
	mode := t.modeOf(rule, original, dir, head.User, head.Group)
	if dir.Mode&syscall.S_ISGID != 0 {
		mode &= t.modeOf(rule, original, dir, head.User, dir.Group)
	}
	return mode
}

// giveRights gives the copy that a user has just made at a path its final owner, group, mode and ACLs.
func (t copyTask) giveRights(ctx context.Context, rule rights.Copying, original, dir *metastore.Inode, at, maker string) error {
	r, err := t.Store.Resolve(at)
	if err != nil || r.Inode == nil || r.Inode.Owner != maker { // another user was faster
		return err
	}
	head := t.ownersOf(ctx, original)
	if t.job.Kind != metastore.MoveJob || head.Group != original.Group {
		head.Group = r.Inode.Group
	}
	mode := t.modeOf(rule, original, dir, head.User, head.Group)
	if original.Dir {
		mode |= r.Inode.Mode & syscall.S_ISGID
	}
	if head.User != maker || head.Group != r.Inode.Group || dir.Mode&syscall.S_ISGID != 0 && len(dir.DefaultACL) == 0 && mode != r.Inode.Mode {
		set := metastore.SetAttribute{Path: at, IfID: r.Inode.ID, Owner: &head.User, Group: &head.Group, Mode: &mode}
		_, err = t.Change(ctx, writeback.Change{
			Path: at, Header: t.Header(), Touched: []string{at},
			Command: func(h metastore.Header) writeback.Command { set.Header = h; return set },
		})
		if err != nil {
			return err
		}
	}
	return t.moveACLs(ctx, rule, original, at)
}

// moveACLs gives what has just been made at a path the ACLs of its original, and with them its mode, if it is to keep them.
func (t copyTask) moveACLs(ctx context.Context, rule rights.Copying, original *metastore.Inode, at string) error {
	r, err := t.Store.Resolve(at)
	if err != nil || r.Inode == nil || !t.keepsRights(rule, original, r.Inode.Group) {
		return err
	}
	like := *original
	if like.Dir {
		like.Mode |= 0o700 // its owner has to fill it
	}
	if slices.Equal(like.FullACL(), r.Inode.FullACL()) && len(like.DefaultACL) == 0 {
		return nil
	}
	_, err = t.Propose(ctx, metastore.SetACL{
		Header: t.Header(), Path: at, IfID: r.Inode.ID, Action: metastore.ACLReplace, Entries: slices.Concat(like.FullACL(), like.DefaultACL),
	}, at)
	return err
}

// copyDirectory makes the copy of a directory, and its missing parents.
func (t copyTask) copyDirectory(ctx context.Context, f foundFile) error {
	rule, dir, err := t.ruleFor(f.path)
	if err != nil {
		return err
	}
	at, maker := t.target(f.path), t.HeaderOf(ctx, nil)
	if err := t.makeDirectories(ctx, at, t.firstMode(rule, &f.inode, dir, maker), t.writeType(at)); err != nil {
		return err
	}
	return t.giveRights(ctx, rule, &f.inode, dir, at, maker.User)
}
