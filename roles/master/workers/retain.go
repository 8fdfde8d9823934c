package workers

import (
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
)

// Retain has each block of a version cached, and not evicted, by the worker that readers would ask first.
func (r *Registry) Retain(p metastore.Part, stripe int64) {
	blocks, _ := r.Locate(p.ID, p.Length, p.BlockSize, stripe)
	byWorker := map[int64][]int64{}
	for i, at := range blocks {
		if len(at) > 0 {
			byWorker[at[0].Worker] = append(byWorker[at[0].Worker], int64(i))
		}
	}
	for id, blocks := range byWorker {
		r.OrderOn(id, &clusterpb.WorkerOrders{Retain: []*clusterpb.RetainOrder{{FileId: p.ID, Blocks: blocks}}})
	}
}

// Unretain takes [Registry.Retain] back.
func (r *Registry) Unretain(file int64) {
	for id := range r.Live() {
		r.OrderOn(id, &clusterpb.WorkerOrders{Retain: []*clusterpb.RetainOrder{{FileId: file}}})
	}
}

// Retained says whether workers that live retain all blocks of a version, and otherwise why one of them cannot, if one has failed.
func (r *Registry) Retained(p metastore.Part) (done bool, failure string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	blocks := map[int64]bool{}
	failure = "no worker is running"
	for _, w := range r.mu.workers {
		if w.session != nil {
			failure = ""
			break
		}
	}
	for _, w := range r.mu.workers {
		for _, told := range w.retained {
			switch {
			case w.session == nil || told.GetFileId() != p.ID:
			case told.GetFailure() != "":
				failure = w.host + ": " + told.GetFailure()
			default:
				for _, i := range told.GetBlocks() {
					blocks[i] = true
				}
			}
		}
	}
	if int64(len(blocks))*p.BlockSize >= p.Length {
		return true, ""
	}
	return false, failure
}
