package fuse

import (
	"os"
	"strconv"
	"sync"

	"goosefs/accounts"
)

// owners turns the names of owners and groups into this host's numbers, and remembers them for the life of the mount.
type owners struct {
	uid, gid int // shown for everything; -1: by name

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

// ids are the owner and group to show, see [accounts.Number].
func (o *owners) ids(owner, group string) (uid, gid uint32) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return pick(o.uid, owner, o.mu.users, accounts.UserID), pick(o.gid, group, o.mu.groups, accounts.GroupID)
}

func pick(fixed int, name string, known map[string]uint32, find func(string) (string, error)) uint32 {
	if fixed >= 0 {
		return uint32(fixed)
	}
	if id, ok := known[name]; ok {
		return id
	}
	id := accounts.Number(name, find)
	known[name] = id
	return id
}

// names are the owner and group to tell the masters, of this host's numbers.
func (o *owners) names(uid, gid uint32) (owner, group string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return nameOf(uid, o.mu.userNames, accounts.UserName), nameOf(gid, o.mu.groupNames, accounts.GroupName)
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
