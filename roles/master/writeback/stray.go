package writeback

import (
	"context"

	"goosefs/metastore"
	"goosefs/ufs/uploads"
)

// A stray upload is one that no put will complete: its try was cut short, or a bucket uses it to copy a large object. It gets a record of
// its own, so that any leader aborts it.

const strayToken = "stray"

// logStray returns the number of the record; 0 if the masters cannot take one. Then only the caller's own abort removes the upload.
func (l *Log) logStray(mount int64, name, upload string) uint64 {
	result, err := l.Leader.ProposeReserved(l.ctx, metastore.BeginUpload{Header: l.Leader.Header(), Mount: mount, Name: name, Token: strayToken, Upload: upload})
	if err != nil {
		return 0
	}
	return uint64(result.Reserved)
}

// logCutShort is called before the upload of a put is aborted. Parts of it may still be on their way.
func (t *try) logCutShort(k *task) {
	if k.upload != "" && k.Receipt == "" && !k.filled && t.Abilities(t.mount)&metastore.CopiesToMove != 0 {
		t.logStray(t.mount.ID, k.Name, k.upload)
	}
}

// loggingCopies returns a context in which the uploads of a bucket's copies are logged. This leader leaves them alone while they run.
func (l *Log) loggingCopies(ctx context.Context, mount int64) context.Context {
	return uploads.WithObserver(ctx, func(name, upload string) (end func(completed bool)) {
		l.copies.Store(upload, true)
		seq := l.logStray(mount, name, upload)
		return func(completed bool) {
			if completed && seq != 0 {
				_ = l.advance(metastore.Step{Seq: seq, Kind: metastore.Drop, Token: strayToken}) // or it is aborted in vain
			}
			l.copies.Delete(upload)
			l.reconsider(seq)
		}
	})
}

// reconsider has a record looked at again.
func (l *Log) reconsider(seq uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.again = append(l.mu.again, seq)
	l.wake()
}
