package master

import (
	"io"
	"maps"
	"slices"
	"sync"

	"goosefs/metastore"
	"goosefs/raftlog"
	"goosefs/roles/master/core"
)

// orphans has the files that workers may hold although the namespace lacks them: those that commands have removed, and those that were
// reported without a name. Every master keeps them until the workers have dropped them, because a leader may fail before it gives that
// order. So a new leader checks these, and not all cached files.
type orphans struct {
	comparing sync.Mutex // one long report at a time: those of all workers at once would starve the journal of a restarted master
	pruning   sync.Mutex // taken before mu

	mu         sync.Mutex
	files      map[int64]bool
	incomplete bool // some are missing: there were too many, or an image has replaced the namespace
}

const maxOrphans = 1 << 20

func (o *orphans) add(files ...int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.files == nil {
		o.files = map[int64]bool{}
	}
	for _, id := range files {
		if len(o.files) == maxOrphans {
			o.incomplete = true
			return
		}
		o.files[id] = true
	}
}

// addNameless adds those of some files that no path leads to, and returns them.
func (o *orphans) addNameless(store *metastore.Store, files []int64) (nameless []int64) {
	nameless = store.Nameless(files)
	o.add(nameless...)
	return nameless
}

// prune drops the files that have a name or that no worker holds, and returns the others.
func (o *orphans) prune(co *core.Core) []int64 {
	o.pruning.Lock()
	defer o.pruning.Unlock()
	o.mu.Lock()
	files, incomplete := slices.Collect(maps.Keys(o.files)), o.incomplete
	o.files, o.incomplete = nil, false
	o.mu.Unlock()
	if incomplete {
		files = slices.Concat(slices.Collect(maps.Values(co.Workers.FilesByWorker()))...)
	}
	return o.addNameless(co.Store, slices.DeleteFunc(files, func(id int64) bool { return !co.Workers.Holds(id) }))
}

// notingRemovals is a state machine that records orphans.
type notingRemovals struct {
	raftlog.StateMachine
	raftlog.Checkpointer
	orphans *orphans
}

func (n notingRemovals) Apply(last uint64, commands [][]byte) []any {
	results := n.StateMachine.Apply(last, commands)
	for _, r := range results {
		if r, applied := r.(*metastore.Result); applied {
			n.orphans.add(r.Removed...)
		}
	}
	return results
}

func (n notingRemovals) Restore(image io.Reader) error {
	err := n.StateMachine.Restore(image)
	n.orphans.mu.Lock()
	defer n.orphans.mu.Unlock()
	n.orphans.incomplete = true
	return err
}
