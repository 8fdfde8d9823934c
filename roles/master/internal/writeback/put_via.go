package writeback

import (
	"goosefs/internal/uploads"
	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/wire/clusterpb"
)

// A file that fits one part is one request of the worker that has it. That request makes the file visible, so three things guard it: the record
// is claimed, the store checks the version that it replaces, and the worker asks the leader right before it sends its first and its last byte.

const (
	// failuresToRelay is how often that may fail before the other ways are tried: the worker alone may be unable to reach the bucket.
	failuresToRelay = 2
	// fetchStep is how many bytes of a file one answer of a worker carries. A master may refuse larger messages.
	fetchStep = 3 << 20
)

// putVia fails with [uploads.ErrNotSent] if the file has to take another way.
func (t *try) putVia(bucket uploads.Bucket, k *task, d ufs.Draft, worker int64) (ufs.Info, error) {
	if k.failures >= failuresToRelay || k.Length > uploads.MinPart && t.needsObject(k.Record) { // the store copies those bytes itself
		return ufs.Info{}, uploads.ErrNotSent
	}
	return bucket.PutVia(t.ctx, d, holder{t, k, worker})
}

// holder is the worker that has the file of a task.
type holder struct {
	try    *try
	task   *task
	worker int64
}

// Send implements [uploads.Holder].
func (h holder) Send(request []byte) (string, error) {
	answer, err := h.try.sendOrder(h.task, h.worker, func(o *clusterpb.UploadOrder) { o.Put, o.Cache, o.Awaited = request, h.caches(), h.try.urgent(h.task) })
	return answer.GetReceipt(), err
}

// caches reports whether the worker is to keep a patched version whole.
func (h holder) caches() bool {
	return h.task.Patched != 0 && (h.task.Length <= metastore.OwnBytes || h.try.worthCaching(h.task))
}

// Content implements [uploads.Holder].
func (h holder) Content() ([]byte, error) {
	t, k := h.try, h.task
	content := make([]byte, 0, k.Length)
	for off := int64(0); off < k.Length; off += fetchStep {
		piece := &clusterpb.PartRange{Offset: off, Size: min(fetchStep, k.Length-off)}
		answer, err := t.sendOrder(k, h.worker, func(o *clusterpb.UploadOrder) {
			o.Ranges, o.Cache = []*clusterpb.PartRange{piece}, off == 0 && h.caches()
		})
		if err != nil {
			return nil, err
		}
		if content = append(content, answer.GetContent()...); int64(len(content)) != off+piece.Size {
			return nil, errShort(t.pathOf(k.Record), int64(len(content)), k.Length)
		}
	}
	return content, t.confirm(k)
}
