package file

import (
	"math"
	"strconv"
	"sync"
	"time"

	"goosefs/internal/host"
	"goosefs/ufs"
)

// owners turns ids into names, each looked up once. An id without a name is its digits.
type owners struct {
	users, groups sync.Map // uint32 → string
	uids, gids    sync.Map // string → knownID
}

func (o *owners) user(id uint32) string {
	return remember(&o.users, id, host.UserName)
}

func (o *owners) group(id uint32) string {
	return remember(&o.groups, id, host.GroupName)
}

func remember(known *sync.Map, id uint32, look func(string) (string, error)) string {
	if name, ok := known.Load(id); ok {
		return name.(string)
	}
	digits := strconv.FormatUint(uint64(id), 10)
	name, err := look(digits)
	if err != nil || name == "" {
		name = digits
	}
	known.Store(id, name)
	return name
}

// knownID is the id of a name for a while: users come and go.
type knownID struct {
	id    int
	until time.Time
}

// ids returns the numbers of an owner, as chown takes them: -1 for a name that this host does not know.
func (o *owners) ids(owner ufs.Owner) (uid, gid int) {
	return idOf(&o.uids, owner.User, host.UserID), idOf(&o.gids, owner.Group, host.GroupID)
}

func idOf(known *sync.Map, name string, look func(string) (string, error)) int {
	if name == "" {
		return -1
	}
	if k, ok := known.Load(name); ok && time.Now().Before(k.(knownID).until) {
		return k.(knownID).id
	}
	k := knownID{-1, time.Now().Add(time.Minute)}
	if id := host.AccountNumberOr(name, math.MaxUint32, look); id != math.MaxUint32 {
		k.id = int(id)
	}
	known.Store(name, k)
	return k.id
}
