package azstore

import (
	"context"
	"crypto/rand"
	"crypto/sha512"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blockblob"
)

// Azure has no uploads. Blocks are staged for a name, and the request that commits a list of them also gives the blob its properties. So
// the id of an upload holds those properties, and any process can commit it. Begin makes no request.
//
// The ETag of a part is the id of its block: a hash of the upload, the number and the content. So a late request cannot change a block that
// is to be committed, and a repeated one leaves no garbage. Any write of the name drops all staged blocks; the commit then fails, and the
// caller begins anew. Azure drops the blocks of an abandoned upload after a week.

const (
	usualIDLength = 16 // bytes, as blobfuse2 wants them
	leastIDLength = 8  // shorter hashes could collide
	noBlock       = "empty"
)

// uploadID is what the id of an upload encodes.
type uploadID struct {
	Nonce      string
	Metadata   map[string]string `json:",omitempty"`
	Content    store.Content     `json:",omitzero"`
	Tags       map[string]string `json:",omitempty"`
	Tier       string            `json:",omitempty"`
	Encryption store.Encryption  `json:",omitempty"`
	Origin     store.Ref         `json:",omitzero"`
	Aside      bool              `json:",omitempty"` // its name is known to take no blocks
}

func parseUpload(id string) (u uploadID, err error) {
	if text, err := base64.RawURLEncoding.DecodeString(id); err != nil || json.Unmarshal(text, &u) != nil {
		return u, failure(syscall.ENOENT, "not an upload to Azure")
	}
	return u, nil
}

func (u uploadID) properties() store.Properties {
	return store.Properties{Metadata: u.Metadata, Content: u.Content, Tags: u.Tags, StorageClass: u.Tier, Encryption: u.Encryption, Origin: u.Origin}
}

// Begin implements [store.Store].
func (s *Store) Begin(ctx context.Context, key string, p store.Properties, _ bool) (id string, crc bool, err error) {
	if err := ufs.Proceed(ctx); err != nil { // as the link would before a request
		return "", false, err
	}
	text, err := json.Marshal(uploadID{rand.Text(), p.Metadata, p.Content, p.Tags, p.StorageClass, p.Encryption, p.Origin, s.lakeFiles.has(key)})
	return base64.RawURLEncoding.EncodeToString(text), false, err
}

// PutPart implements [store.Store].
func (s *Store) PutPart(ctx context.Context, to store.Upload, number int, data store.Payload) (store.Part, error) {
	if data.Size == 0 { // Azure takes no empty block
		return store.Part{Number: number, ETag: noBlock}, nil
	}
	return s.stage(ctx, to, number, data.MD5, func(name, id string, scope *blob.CPKScopeInfo) error {
		_, err := s.blob(name, "").StageBlock(ctx, id, bodyOf(data), &blockblob.StageBlockOptions{TransactionalValidation: checksumOf(data), CPKScopeInfo: scope})
		return err
	})
}

// CopyPart implements [store.Store].
func (s *Store) CopyPart(ctx context.Context, to store.Upload, number int, from store.Ref, r store.Range) (store.Part, error) {
	source, err := s.readableURL(from.Key, from.VersionID)
	if err != nil {
		return store.Part{}, s.classify(err)
	}
	return s.stage(ctx, to, number, fmt.Sprint(from, r), func(name, id string, scope *blob.CPKScopeInfo) error {
		_, err := s.blob(name, "").StageBlockFromURL(ctx, id, source, &blockblob.StageBlockFromURLOptions{
			Range: blob.HTTPRange{Offset: r.Offset, Count: r.Length}, CPKScopeInfo: scope,
			SourceModifiedAccessConditions: &blob.SourceModifiedAccessConditions{SourceIfMatch: quoted(from.ETag)},
		})
		return err
	})
}

// foreignLength is the length of the ids that another program has used for the name of an upload.
type foreignLength struct {
	upload store.Upload
	bytes  int
}

// sendBlock is the request that stages a block for a name.
type sendBlock func(name, id string, scope *blob.CPKScopeInfo) error

// stage sends a block, aside if its name takes none.
func (s *Store) stage(ctx context.Context, to store.Upload, number int, content string, send sendBlock) (store.Part, error) {
	u, err := parseUpload(to.ID)
	if err != nil {
		return store.Part{}, err
	}
	if !u.Aside && !s.asideUploads.has(u.Nonce) {
		part, err := s.stageFor(ctx, to, u.properties(), number, content, send)
		if store.Details(err).Code != takesNoBlocks {
			return part, err
		}
		s.asideUploads.set(u.Nonce, true)
	}
	if to.Key, err = asideName(to.Key, u); err != nil {
		return store.Part{}, err
	}
	part, err := s.stageFor(ctx, to, u.properties(), number, content, send)
	part.ETag = asideMark + part.ETag
	return part, err
}

// stageFor sends a block for one name. All its ids must have one length, so if another program has left blocks, it takes the length of theirs.
func (s *Store) stageFor(ctx context.Context, to store.Upload, p store.Properties, number int, content string, send sendBlock) (store.Part, error) {
	hash, length := sha512.Sum512(fmt.Appendf(nil, "%s %d %s", to.ID, number, content)), usualIDLength
	if known := s.idLength.Load(); known != nil && known.upload == to {
		length = known.bytes
	}
	part := store.Part{Number: number, ETag: base64.StdEncoding.EncodeToString(hash[:length])}
	refusal := s.classify(send(to.Key, part.ETag, scopeOf(p)))
	if store.Details(refusal).Code != "InvalidBlobOrBlock" {
		return part, refusal
	}
	switch theirs, err := s.lengthOfIDs(ctx, to.Key); {
	case err != nil:
		return part, err
	case theirs == 0 || theirs == length || theirs > len(hash):
		return part, refusal
	case theirs < leastIDLength:
		return part, failure(syscall.EINVAL, fmt.Sprintf("another program has left blocks with ids of %d bytes, and Azure takes no longer ones beside them: "+
			"write an empty file under this name first", theirs))
	default:
		s.idLength.Store(&foreignLength{to, theirs})
		part.ETag = base64.StdEncoding.EncodeToString(hash[:theirs])
		return part, s.classify(send(to.Key, part.ETag, scopeOf(p)))
	}
}

// lengthOfIDs returns the length of the ids of a blob's blocks; 0 if it has none.
func (s *Store) lengthOfIDs(ctx context.Context, name string) (int, error) {
	list, err := s.blob(name, "").GetBlockList(ctx, blockblob.BlockListTypeAll, nil)
	blocks := slices.Concat(list.UncommittedBlocks, list.CommittedBlocks)
	if err != nil || len(blocks) == 0 {
		return 0, s.classify(err)
	}
	id, err := base64.StdEncoding.DecodeString(value(blocks[0].Name))
	return len(id), s.classify(err)
}

// Commit implements [store.Store].
func (s *Store) Commit(ctx context.Context, upload store.Upload, parts []store.Part, c store.Condition) (store.Object, error) {
	u, err := parseUpload(upload.ID)
	if err != nil {
		return store.Object{}, err
	}
	ids, aside := blocksOf(parts)
	switch {
	case len(ids) == 0:
		return s.Put(ctx, upload.Key, store.Payload{}, u.properties(), c)
	case aside == len(ids):
		s.lakeFiles.set(upload.Key, false)
		return s.commitAside(ctx, upload, u, ids, c)
	case aside > 0:
		return store.Object{}, s.restartAside(upload.Key)
	}
	o, err := s.commitBlocks(ctx, upload.Key, ids, u.properties(), c)
	if store.Details(err).Code == takesNoBlocks {
		return o, s.restartAside(upload.Key)
	}
	return o, s.explainTaken(ctx, upload.Key, c, err)
}

func (s *Store) commitBlocks(ctx context.Context, name string, ids []string, p store.Properties, c store.Condition) (store.Object, error) {
	metadata, err := s.metadataOf(ctx, p)
	if err != nil {
		return store.Object{}, err
	}
	return s.write(ctx, func(ctx context.Context) error {
		_, err := s.blob(name, "").CommitBlockList(ctx, ids, &blockblob.CommitBlockListOptions{
			Metadata: metadata, Tags: p.Tags, Tier: tierOf(p), HTTPHeaders: headersOf(p.Content), CPKScopeInfo: scopeOf(p),
			AccessConditions: conditionsOf(c),
		})
		return err
	})
}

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
