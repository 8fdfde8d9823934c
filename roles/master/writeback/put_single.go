package writeback

import (
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/ufs/uploads"
)

// fetchStep is how many bytes of a file one answer of a worker carries. A master may refuse larger messages.
const fetchStep = 3 << 20

// holder is the worker that has the file of a task, for [byWorker].
//
// Its request makes the file visible, so three things guard it: the record is claimed, the store checks the version that it replaces, and
// the worker asks the leader right before it sends its first and its last byte.
type holder struct {
	try    *try
	task   *task
	worker int64
}

// Send implements [uploads.Holder].
func (h holder) Send(request []byte) (string, error) {
	t, k := h.try, h.task
	answer, err := t.sendOrder(k, h.worker, func(o *clusterpb.UploadOrder) { o.Put, o.Cache = request, t.keepsWhole(k) })
	return answer.GetReceipt(), err
}

// relay stores a file [byRelay].
func (t *try) relay(s store, k *task, d ufs.Draft, worker int64, check uploads.PutCheck) (ufs.Info, error) {
	content, err := t.fetch(k, worker)
	if err != nil {
		return ufs.Info{}, err
	}
	if k.Patched != 0 && k.Length <= metastore.OwnBytes {
		t.keepCached(k.Record, content)
	}
	if check.Test == nil {
		return t.putFile(s, k, d, content)
	}
	if err := t.confirm(k); err != nil {
		return ufs.Info{}, err
	}
	return check.Test(t.ctx, content)
}

func (t *try) fetch(k *task, worker int64) ([]byte, error) {
	content := make([]byte, 0, k.Length)
	for off := int64(0); off < k.Length; off += fetchStep {
		piece := &clusterpb.PartRange{Offset: off, Size: min(fetchStep, k.Length-off)}
		answer, err := t.sendOrder(k, worker, func(o *clusterpb.UploadOrder) {
			o.Ranges, o.Cache = []*clusterpb.PartRange{piece}, off == 0 && t.worthCaching(k)
		})
		if err != nil {
			return nil, err
		}
		content = append(content, answer.GetContent()...)
		if int64(len(content)) != off+piece.Size {
			return nil, errShort(t.pathOf(k.Record), int64(len(content)), k.Length)
		}
	}
	return content, nil
}

// keepCached gives a worker the bytes that the masters are about to drop.
func (t *try) keepCached(r *metastore.Record, content []byte) {
	if _, _, err := t.Store.Get(r.File); (err == nil || r.Conditional) && len(content) > 0 {
		t.Workers.CacheOn(&clusterpb.FileSource{FileId: r.File, Length: r.Length, BlockSize: r.BlockSize, Content: content})
	}
}

func (t *try) putFile(s store, k *task, d ufs.Draft, content []byte) (ufs.Info, error) {
	if err := t.confirm(k); err != nil {
		return ufs.Info{}, err
	}
	return s.PutFile(t.ctx, d, content)
}
