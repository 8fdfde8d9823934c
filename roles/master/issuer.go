package master

import (
	"context"
	"slices"
	"sync"
	"time"

	"goosefs/internal/pki"
	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/enroll"
	"goosefs/roles/master/core"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// A master issues certificates only while it is current: the leader has just confirmed that this master has the whole journal, and so
// all revocations. It need not lead, since the leader of a cluster that moves to TLS may have no certificate yet.
//
// Masters cannot form a quorum before a majority has certificates. So a master that has never been in a quorum under its authority is a
// founder: it gives certificates to the masters of its own list, and to nobody else.

// currentWithin is how long a master tries to catch up. Callers wait longer.
const currentWithin = time.Second

// issuing knows whether a master may issue certificates.
type issuing struct {
	core     *core.Core
	options  Options
	fenced   func() bool
	unfenced func(context.Context) bool
	network  *wire.TLS // nil: the master has no TLS

	mu struct {
		sync.Mutex
		established string // the contents of [enroll.EstablishedFile], also if that cannot be written
	}
}

func newIssuing(m *Master) *issuing {
	i := &issuing{core: m.core, options: m.options, fenced: m.fenced.Load, unfenced: m.unfenced}
	i.network, _ = m.options.Network.(*wire.TLS)
	return i
}

// catchUp returns nil if the master is current, and else an error that sends callers to the leader.
func (i *issuing) catchUp(ctx context.Context) error {
	if !i.core.Quorum.Joined() {
		return wire.NotLeader("")
	}
	ctx, cancel := context.WithTimeout(ctx, currentWithin)
	defer cancel()
	if !i.unfenced(ctx) || i.core.Raft.ReadIndex(ctx) != nil || i.core.Quorum.Removed() {
		return i.core.NotLeader()
	}
	i.establish()
	return nil
}

// awaitQuorum ends the master's time as a founder as soon as it is current.
func (i *issuing) awaitQuorum(ctx context.Context) {
	for i.catchUp(ctx) != nil && retry.For(ctx, i.options.Heartbeat) {
	}
}

// establish notes that the master is no founder any more. A quorum proves that only if its masters have needed their certificates.
func (i *issuing) establish() {
	dir, has := i.options.JournalDir, i.network.Folder.Load()
	if i.network.Mode != wire.Required && len(has.Masters) == 0 {
		return
	}
	mark := enroll.EstablishedMark(has)
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.mu.established == mark {
		return
	}
	if i.mu.established = mark; enroll.Established(dir, has) {
		return
	}
	if err := writeMarker(dir, enroll.EstablishedFile, []byte(mark)); err != nil {
		i.options.Log.Warn("cannot note that this master has been in a quorum: after a restart it admits the masters of its list until it is in one again", "err", err)
	}
}

// founder reports whether the master may still be needed to give the first masters their certificates.
func (i *issuing) founder(has *pki.Credentials) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	switch {
	case i.fenced(), i.mu.established == enroll.EstablishedMark(has), enroll.Established(i.options.JournalDir, has):
		return false
	case i.core.Quorum.Joined():
		return !i.core.Quorum.Removed()
	}
	return i.core.Quorum.FoundNoCluster()
}

// lists reports whether a name is that of a master of the configuration.
func (i *issuing) lists(name pki.Name) bool {
	return name.Role == pki.Master && slices.ContainsFunc(i.options.Masters, func(m Member) bool { return hostOf(m.Journal) == name.User })
}

// errFounding is a founder's answer to what needs a current master.
var errFounding = status.Error(codes.FailedPrecondition, "the masters have not formed their quorum yet")
