package azstore

import (
	"context"
	"strings"
	"sync"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// A file that was made through the Data Lake API, as Spark does, takes no blocks. Only Put Blob and Copy Blob replace it, and nothing but a
// refusal shows that. So the blocks of such an upload are staged aside, for a hidden blob in the same directory. That is committed, copied
// over the file on the upload's condition, and deleted.
//
// The ETag of a part says where its block is. An upload whose blocks are in both places, or in the wrong one, is refused, and the next one
// for that name is begun aside.

const (
	takesNoBlocks = "BlobOperationNotSupported"
	asideMark     = "aside:" // before the id of a block. No id has a colon
)

// asideName is the hidden blob of an upload.
func asideName(key string, u uploadID) (string, error) {
	return ufs.StagedFor(ufs.Draft{Name: key, Token: u.Nonce})
}

// hints is a set that only saves requests, so it may be emptied at any time. The zero value is empty.
type hints struct {
	mu  sync.Mutex
	all map[string]bool
}

const mostHints = 1024

func (h *hints) set(key string, is bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if delete(h.all, key); is {
		if h.all == nil || len(h.all) >= mostHints {
			h.all = map[string]bool{}
		}
		h.all[key] = true
	}
}

func (h *hints) has(key string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.all[key]
}

// blocksOf returns the ids of the blocks of some parts, and how many of them are aside.
func blocksOf(parts []store.Part) (ids []string, aside int) {
	for _, part := range parts {
		id, is := strings.CutPrefix(part.ETag, asideMark)
		if is {
			aside++
		}
		if id != noBlock {
			ids = append(ids, id)
		}
	}
	return ids, aside
}

// restartAside refuses the parts of an upload, and has the next one begin aside.
func (s *Store) restartAside(key string) error {
	s.lakeFiles.set(key, true)
	reason := &ufs.Reason{Errno: syscall.EIO, Text: "a file of the Data Lake API takes no blocks", Final: true}
	return &store.Error{Reason: reason, Code: takesNoBlocks, Kind: store.PartsRefused, Err: syscall.EIO}
}

// commitAside commits the hidden blob of an upload, and copies it over the file. That blob stays only for another try.
func (s *Store) commitAside(ctx context.Context, upload store.Upload, u uploadID, ids []string, c store.Condition) (store.Object, error) {
	name, err := asideName(upload.Key, u)
	if err != nil {
		return store.Object{}, err
	}
	p := u.properties()
	made, err := s.commitBlocks(ctx, name, ids, store.Properties{Content: p.Content, Encryption: p.Encryption}, store.Condition{})
	if err == nil {
		made, err = s.Copy(ctx, store.Ref{Key: name, ETag: made.ETag}, upload.Key, p, c)
	}
	if ufs.Retryable(err) {
		return made, err
	}
	if left := s.Abort(ctx, upload); left != nil && err == nil {
		return made, left // the next try finds the file, and aborts the upload
	}
	return made, err
}

// Abort implements [store.Store]. It deletes the hidden blob, if there is one. Only a write of the name would drop other blocks, and with them
// those of other writers.
func (s *Store) Abort(ctx context.Context, upload store.Upload) error {
	u, err := parseUpload(upload.ID)
	if err != nil {
		return nil
	}
	name, err := asideName(upload.Key, u)
	if err == nil {
		err = s.delete(ctx, name, "", "")
	}
	if ufs.Refused(err) { // writing needs no right to delete
		return nil
	}
	return err
}
