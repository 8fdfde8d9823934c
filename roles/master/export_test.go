package master

import (
	"context"
	"testing"

	"goosefs/metastore"
	"goosefs/roles/master/core"
)

// AskingForTree is how many callers wait for the listing of a tree that is under way.
func (m *Master) AskingForTree(at string) int { return m.core.Metadata.AskingForTree(at) }

// SyncKey does what a bucket's event about a key does.
func (m *Master) SyncKey(ctx context.Context, key string) error {
	return m.core.Metadata.SyncKey(ctx, key)
}

// LimitListingMemory replaces the bound on what listings keep, and returns what reports their bytes.
func (m *Master) LimitListingMemory(bytes int) (used func() int) {
	m.core.Metadata.LimitMemory(bytes)
	return m.core.Metadata.Memory
}

// LastApplied is the index of the last entry of the journal.
func (m *Master) LastApplied() uint64 { return m.core.Store.LastApplied() }

// newCore returns a core with an empty namespace, and no journal.
func newCore(t *testing.T, o Options) *core.Core {
	store, err := metastore.Open(t.TempDir(), metastore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	co := core.New(t.Context(), o.WithDefaults().coreOptions(Member{}), func(run func()) { go run() })
	co.Open(store)
	t.Cleanup(func() {
		co.Sources.Close()
		store.Close()
	})
	return co
}

// Stats are those of the namespace.
func (m *Master) Stats() metastore.Stats { return m.core.Store.Stats() }

// JournalState returns the format of the journal, and whether its write-back log is open.
func (m *Master) JournalState() (format int, open bool) {
	open, _ = m.core.Store.LogState()
	return m.core.Store.Format(), open
}
