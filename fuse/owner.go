package fuse

import (
	"hash/crc32"
	"os"
	"strconv"
	"sync"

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
