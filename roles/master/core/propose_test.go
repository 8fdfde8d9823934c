package core

import (
	"testing"
	"time"

	"goosefs/metastore"
)

// remembered stands in for a store: the times of the operations that it has applied.
type remembered map[metastore.OpID]int64

func (r remembered) Operation(id metastore.OpID) (ms int64, found bool) {
	ms, found = r[id]
	return ms, found
}

// Operations are known for a little less than the metastore knows them.
func TestRetryCacheForgets(t *testing.T) {
	o, now := &retryCache{}, time.Now()
	a, b := metastore.OpID{1}, metastore.OpID{2}
	o.store = remembered{a: now.UnixMilli(), {}: now.UnixMilli()}
	if !o.applied(a, now) || o.applied(b, now) || o.applied(metastore.OpID{}, now) {
		t.Error("not the one that was applied")
	}
	if !o.applied(a, now.Add(retryWindow)) {
		t.Error("forgotten early")
	}
	if o.applied(a, now.Add(retryWindow+time.Second)) {
		t.Error("known for too long")
	}
}
