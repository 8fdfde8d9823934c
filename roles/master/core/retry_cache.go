package core

import (
	"time"

	"goosefs/metastore"
)

// retryCache says which operations were applied lately. The metastore gives a command that is repeated its first result; this is for
// what is done before a command is proposed, and may not be done again. Every master knows what it applied, so one that begins to
// lead does.
type retryCache struct {
	store interface {
		Operation(metastore.OpID) (ms int64, found bool)
	}
}

// retryWindow is a little less than the metastore does: an operation that is known here is known there.
const retryWindow = metastore.OpWindow - time.Minute

// applied says whether the operation was applied: then its command, proposed again, does nothing but answer.
func (o *retryCache) applied(id metastore.OpID, now time.Time) bool {
	if id == (metastore.OpID{}) {
		return false
	}
	ms, found := o.store.Operation(id)
	return found && now.UnixMilli()-ms <= retryWindow.Milliseconds()
}

// Applied reports whether an operation is repeated, so that its command gets the first answer.
func (co *Core) Applied(id metastore.OpID) bool { return co.retryCache.applied(id, co.Now()) }
