package fuse

import (
	"hash/crc32"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/host"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
)

// owners turns the names of owners and groups into this host's numbers, and remembers them for the life of the mount.
type owners struct {
	uid, gid int // shown for everything; -1: by name

	unknownUID, unknownGID uint32 // shown for names that this host does not know

	mu struct {
		sync.Mutex
		users, groups         map[string]uint32
		userNames, groupNames map[uint32]string
	}
}

func newOwners(uid, gid int) *owners {
	o := &owners{uid: uid, gid: gid}
	o.mu.users = make(map[string]uint32)
	o.mu.groups = make(map[string]uint32)
	o.mu.userNames, o.mu.groupNames = make(map[uint32]string), make(map[uint32]string)
	return o
}

// ownersFor returns the owners of a mount that a user and a group run.
func ownersFor(opts Options, uid, gid int) *owners {
	o := newOwners(opts.UID, opts.GID)
	if !opts.DefaultOwner {
		return o
	}
	if o.uid < 0 && uid != 0 && !opts.AllowOther { // nobody else could use a file, or give it back
		o.uid = uid
	}
	o.unknownUID, o.unknownGID = uint32(uid), uint32(gid)
	// A master uses its user's name as the group of what it finds. If a group of this host has that name, it is stored by its number.
	user, _ := o.names(uint32(uid), uint32(gid))
	if other := host.AccountNumberOr(user, o.unknownGID, host.GroupID); other != o.unknownGID {
		o.mu.groupNames[other] = "0" + strconv.FormatUint(uint64(other), 10) // the user's name may be that number
	}
	o.mu.groups[user] = o.unknownGID
	return o
}

// ids are the owner and group to show, see [host.AccountNumber].
func (o *owners) ids(owner, group string) (uid, gid uint32) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return pick(o.uid, o.unknownUID, owner, o.mu.users, host.UserID), pick(o.gid, o.unknownGID, group, o.mu.groups, host.GroupID)
}

func pick(fixed int, unknown uint32, name string, known map[string]uint32, find func(string) (string, error)) uint32 {
	if fixed >= 0 {
		return uint32(fixed)
	}
	if id, ok := known[name]; ok {
		return id
	}
	id := host.AccountNumberOr(name, unknown, find)
	known[name] = id
	return id
}

// subject is the id of a user or a group that an access control list names. A name that this host does not know gets an id from a range that
// no account has, which [owners.names] turns back. So a program that copies the list loses no entry.
func (o *owners) subject(name string, isGroup bool) uint32 {
	const firstUnused, unused = 0x7000_0000, 1 << 27
	find, names := host.UserID, o.mu.userNames
	if isGroup {
		find, names = host.GroupID, o.mu.groupNames
	}
	if id := host.AccountNumberOr(name, noID, find); id != noID {
		return id
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for hash := crc32.ChecksumIEEE([]byte(name)); ; hash++ {
		if id := firstUnused + hash%unused; names[id] == "" || names[id] == name {
			names[id] = name
			return id
		}
	}
}

// hides reports whether a request sets an owner or a group that the mount would not show, because it shows another for all files.
func (o *owners) hides(in *gofuse.SetAttrIn) bool {
	uid, setsOwner := in.GetUID()
	gid, setsGroup := in.GetGID()
	return setsOwner && o.uid >= 0 && int(uid) != o.uid || setsGroup && o.gid >= 0 && int(gid) != o.gid
}

// names are the owner and group to tell the masters, of this host's numbers.
func (o *owners) names(uid, gid uint32) (owner, group string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return nameOf(uid, o.mu.userNames, host.UserName), nameOf(gid, o.mu.groupNames, host.GroupName)
}

func nameOf(id uint32, known map[uint32]string, find func(string) (string, error)) string {
	if known[id] == "" {
		known[id] = strconv.FormatUint(uint64(id), 10)
		if name, err := find(known[id]); err == nil && name != "" {
			known[id] = name
		}
	}
	return known[id]
}

// isDefault says whether new files of a user need no owner of their own: it is the user of the mount, or is shown for everything.
func (o *owners) isDefault(uid, gid uint32) bool {
	return int(uid) == os.Geteuid() && int(gid) == os.Getegid() || int(uid) == o.uid && int(gid) == o.gid
}

// writerGroups are the groups of [Options.WriterGroups], as last asked for. The kernel asks for a file's attributes anew before it
// denies access, so GetAttr alone has to refresh them.
type writerGroups struct{ known atomic.Pointer[[]uint32] }

func (w *writerGroups) refresh(ask func() []uint32) {
	if ask != nil {
		w.known.Store(new(ask()))
	}
}

// show returns the mode and the group that let the groups change a file as its owner may. That holds for what everybody may read, and
// for what one of the groups may; private files stay private.
func (w *writerGroups) show(mode, gid uint32) (shownMode, shownGID uint32) {
	known := w.known.Load()
	if known == nil || len(*known) == 0 {
		return mode, gid
	}
	const read = 4
	groups, owner, group, others := *known, mode>>6&7, mode>>3&7, mode&7
	member := slices.Contains(groups, gid)
	switch {
	case others&read == 0 && member && group&read != 0:
		return mode | owner<<3, gid
	case others&read == 0:
		return mode, gid
	case len(groups) == 1 && (member || group == others):
		return mode | owner<<3, groups[0]
	}
	return mode | owner<<3 | owner, gid // a file has one group only
}

// A file loses its set-id bits by chown, and when an unprivileged program changes its bytes. The kernel leaves that to the mount, and marks
// the requests.

func withoutPrivileges(mode uint32) uint32 {
	if mode&syscall.S_IXGRP != 0 {
		mode &^= syscall.S_ISGID
	}
	return mode &^ syscall.S_ISUID
}

// dropsPrivileges reports whether a change of attributes clears the bits. Before fallocate and copy_file_range the kernel sends one that is empty.
func dropsPrivileges(in *gofuse.SetAttrIn) bool {
	return in.Valid&gofuse.FATTR_KILL_SUIDGID != 0 || in.Valid&^(gofuse.FATTR_FH|gofuse.FATTR_CTIME) == 0
}

// dropPrivileges clears the setuid and setgid bits of a file before an unprivileged write.
func (n node) dropPrivileges(header *gofuse.InHeader) error {
	last := n.last()
	if last == nil {
		return nil
	}
	mode := withoutPrivileges(last.Info.Mode)
	if mode == last.Info.Mode || n.path() == "" {
		return nil
	}
	ctx, stop := n.m.change(nil, header)
	defer stop()
	if _, err := n.setAttributes(ctx, client.Attributes{Mode: &mode}); err != nil {
		return err
	}
	now := last.Info
	now.Mode = mode
	n.learn(now, last.Asked, last.Learned)
	n.m.invalidator.forget([]string{n.path()}, nil, false)
	return nil
}
