package objects

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"math"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/writeback"
)

// StartMultipart begins an upload in parts.
func (s *Service) StartMultipart(ctx context.Context, req *clusterpb.StartMultipartRequest) (*clusterpb.MultipartUpload, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	c := metastore.StartMultipart{Header: core.WithOperation(s.core.HeaderOf(ctx, nil), req.GetOperation()), Path: req.GetPath()}
	_, err := s.lookUpName(ctx, c.Path, usualAge, core.Persists(s.writeType(ctx, path.Clean(c.Path))))
	if err == nil {
		err = s.core.Guard.CheckWritable("write", path.Clean(c.Path), false)
	}
	if err == nil {
		err = s.checkStorable(ctx, path.Clean(c.Path), req.GetDescription())
	}
	if err == nil {
		c.Description, err = encodeDescription(c.Path, req.GetDescription())
	}
	if err != nil {
		return nil, err
	}
	result, err := s.core.Propose(ctx, c)
	if err != nil {
		return nil, err
	}
	return &clusterpb.MultipartUpload{Path: result.Path, Id: result.Reserved}, nil
}

// owns says whether the caller may use an upload: its parts may hold what others must not read.
func (s *Service) owns(ctx context.Context, u metastore.Multipart) bool {
	return s.core.Rights.IsSuperuser(ctx) || u.Owner == s.core.HeaderOf(ctx, nil).User
}

// ownUpload finds an upload that the caller may use.
func (s *Service) ownUpload(ctx context.Context, p string, id int64) (metastore.Multipart, error) {
	u, err := s.core.Store.Multipart(path.Clean(p), id)
	if err == nil && !s.owns(ctx, u) {
		err = metastore.NewError("upload", p, syscall.EACCES, "Permission denied: the upload of %s is that of %s", p, u.Owner)
	}
	return u, err
}

// ownID checks that an id is reserved, and for the caller.
func (s *Service) ownID(ctx context.Context, p string, id int64) error {
	if !s.core.Store.Reserved(id) {
		return metastore.NewError("upload", p, syscall.EAGAIN, "The id of a part of %s is not reserved: upload the part again", p)
	}
	return s.core.Rights.AllowRead(ctx, id)
}

// changeUpload applies a command about an upload of the caller's. check comes first, unless the command is repeated.
func (s *Service) changeUpload(ctx context.Context, h metastore.Header, p string, id int64, c writeback.Command, check func() error) (*clusterpb.ObjectsReply, error) {
	err := s.core.Confirm(ctx)
	if err == nil && !s.core.Applied(h.OpID) {
		if _, err = s.ownUpload(ctx, p, id); err == nil {
			err = check()
		}
	}
	if err == nil {
		_, err = s.core.Propose(ctx, c)
	}
	return &clusterpb.ObjectsReply{}, err
}

// AddPart gives an upload a part that was written under a reserved id.
func (s *Service) AddPart(ctx context.Context, req *clusterpb.AddPartRequest) (*clusterpb.ObjectsReply, error) {
	description, err := encodeDescription(req.GetPath(), req.GetDescription())
	if err != nil {
		return nil, err
	}
	part := metastore.UploadedPart{
		Number: req.GetNumber(), ID: req.GetBytes().GetId(), Length: req.GetBytes().GetSize(), BlockSize: s.blockSize, Description: description,
	}
	c := metastore.AddPart{Header: core.WithOperation(s.core.Header(), req.GetOperation()), Path: path.Clean(req.GetPath()), Upload: req.GetUpload(), Part: part}
	return s.changeUpload(ctx, c.Header, c.Path, c.Upload, c, func() error {
		if err := s.ownID(ctx, c.Path, part.ID); err != nil {
			return err
		}
		if s.core.Store.PartRecord(c.Upload, part.ID) != nil { // the command compares the length
			return s.core.Settings.CheckQuota(ctx, c.Path, part.Length)
		}
		return cmp.Or(s.core.Workers.CheckLength(c.Path, part.ID, part.BlockSize, part.Length), s.core.Settings.CheckQuota(ctx, c.Path, part.Length))
	})
}

// AbortMultipart removes an upload and frees its parts.
func (s *Service) AbortMultipart(ctx context.Context, req *clusterpb.AbortMultipartRequest) (*clusterpb.ObjectsReply, error) {
	c := metastore.AbortMultipart{Header: core.WithOperation(s.core.Header(), req.GetOperation()), Path: path.Clean(req.GetPath()), Upload: req.GetUpload()}
	return s.changeUpload(ctx, c.Header, c.Path, c.Upload, c, func() error { return nil })
}

// checkParts adds up the parts that a command joins. It refuses those that the workers have lost: the file would replace a whole one.
func (s *Service) checkParts(c metastore.PutObject) (length int64, err error) {
	chosen := slices.Sorted(slices.Values(c.Parts))
	for _, p := range s.core.Store.UploadedParts(c.Upload, 0, metastore.MaxPartNumber) {
		if _, is := slices.BinarySearch(chosen, p.ID); !is {
			continue
		}
		length += p.Length
		if r := s.core.Store.PartRecord(c.Upload, p.ID); r != nil && r.Receipt != "" {
			continue
		}
		if _, lost := s.core.Workers.FirstLostBlock(&metastore.Inode{ID: p.ID, Length: p.Length, BlockSize: p.BlockSize, Completed: true, Persistence: metastore.ToBePersisted}, s.core.Now()); lost {
			return 0, metastore.NewError("put", c.Path, syscall.ENODATA, "The worker that had part %d of %s is lost: upload the part again", p.Number, c.Path)
		}
	}
	return length, nil
}

func uploadMessage(u metastore.Multipart) *clusterpb.MultipartUpload {
	return &clusterpb.MultipartUpload{Path: u.Path, Id: u.ID, Owner: u.Owner, StartedMs: u.Started, Description: wire.DecodeDescription(u.Description)}
}

// ListParts describes an upload, and lists its parts.
func (s *Service) ListParts(ctx context.Context, req *clusterpb.ListPartsRequest) (*clusterpb.PartPage, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	u, err := s.ownUpload(ctx, req.GetPath(), req.GetUpload())
	if err != nil {
		return nil, err
	}
	limit := max(int(req.GetLimit()), 0)
	parts := s.core.Store.UploadedParts(u.ID, req.GetAfter(), limit+1)
	page := &clusterpb.PartPage{Upload: uploadMessage(u), Truncated: len(parts) > limit}
	for _, p := range parts[:min(len(parts), limit)] {
		page.Parts = append(page.Parts, &clusterpb.UploadedPart{Number: p.Number, Id: p.ID, Length: p.Length, ModifiedMs: p.Time, Description: wire.DecodeDescription(p.Description)})
	}
	return page, nil
}

// ListMultiparts lists the uploads below a directory that the caller may use.
func (s *Service) ListMultiparts(ctx context.Context, req *clusterpb.ListMultipartsRequest) (*clusterpb.MultipartPage, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	dir, limit := strings.TrimSuffix(path.Clean(req.GetPath()), "/")+"/", min(max(int(req.GetLimit()), 0), maxListed)
	after := metastore.Multipart{Path: dir + req.GetAfterKey(), ID: cmp.Or(req.GetAfterUpload(), math.MaxInt64)}
	page := &clusterpb.MultipartPage{}
	for u := range multiparts(s.core.Store, dir+req.GetPrefix(), after) {
		if !s.owns(ctx, u) {
			continue
		}
		if page.Truncated = len(page.Uploads) == limit; page.Truncated {
			break
		}
		u.Description = nil
		listed := uploadMessage(u)
		if req.GetSizes() {
			listed.IdleMs, listed.Bytes = s.core.Now().UnixMilli()-u.Touched, bytesOf(s.core.Store, u)
		}
		page.Uploads = append(page.Uploads, listed)
	}
	return page, nil
}

// cacheRoom is what the live workers can hold.
type cacheRoom struct {
	capacity, largest int64 // of all, and of one
	kept              int64 // what they cannot evict
}

func roomOf(workers []*clusterpb.WorkerStatus) (r cacheRoom) {
	for _, w := range workers {
		if !w.GetLive() {
			continue
		}
		var own int64
		for _, t := range w.GetTiers() {
			own, r.kept = own+t.GetQuota(), r.kept+t.GetUsed()-t.GetEvictable()
		}
		r.capacity, r.largest = r.capacity+own, max(r.largest, own)
	}
	return r
}

// fits reports whether new bytes, beside those that cannot be evicted, leave half of the cache to others.
func (r cacheRoom) fits(length, beside, blockSize int64) bool {
	return length <= r.capacity/2-beside && min(length, blockSize) <= r.largest/2
}

// admissions counts the bytes of parts that this leader has sent to the cache. The workers' reports show them too late.
type admissions struct {
	mu      sync.Mutex
	uploads map[uploadKey]int64
	total   int64
	sweepAt int // number of uploads
}

type uploadKey struct {
	path string
	id   int64
}

// admit counts a part in if it fits beside those of the uploads that last.
func (a *admissions) admit(u uploadKey, length int64, fits func(beside int64) bool, lasts func(uploadKey) bool) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !fits(a.total) || len(a.uploads) > a.sweepAt {
		maps.DeleteFunc(a.uploads, func(u uploadKey, bytes int64) bool {
			if lasts(u) {
				return false
			}
			a.total -= bytes
			return true
		})
		a.sweepAt = 2 * len(a.uploads)
	}
	if !fits(a.total) {
		return false
	}
	if a.uploads == nil {
		a.uploads = map[uploadKey]int64{}
	}
	a.uploads[u], a.total = a.uploads[u]+length, a.total+length
	return true
}

// mayBypass reports whether the bytes for a path can go to its under file system without the cache.
func (s *Service) mayBypass(ctx context.Context, p string) bool {
	return core.Persists(s.writeType(ctx, p)) && s.core.Store.MountAt(p).ID != 0 && s.core.Workers.AnyLive()
}

// checkFits is EFBIG for an object that is better written as the part [writeback.Whole] of an upload. A smaller one waits for room.
func (s *Service) checkFits(ctx context.Context, p string, length int64) error {
	if room := roomOf(s.core.Workers.Status(s.core.Now())); room.capacity > 0 && !room.fits(length, 0, s.blockSize) && s.mayBypass(ctx, p) {
		return metastore.NewError("put", p, syscall.EFBIG, "%s is too large for the cache", p)
	}
	return nil
}

// PlacePart decides whether a part goes to the cache or to the under file system. No wait frees the room that an unfinished upload
// has, so parts get half of the cache at most.
func (s *Service) PlacePart(ctx context.Context, req *clusterpb.PlacePartRequest) (*clusterpb.PartPlace, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	u, err := s.ownUpload(ctx, req.GetPath(), req.GetUpload())
	if err != nil {
		return nil, err
	}
	if number := req.GetNumber(); number < writeback.Whole || number > metastore.MaxPartNumber {
		return nil, metastore.NewError("upload", u.Path, syscall.EINVAL, "Invalid part %d for %s", number, u.Path)
	}
	if err := s.ownID(ctx, u.Path, req.GetId()); err != nil {
		return nil, err
	}
	if !s.mayBypass(ctx, u.Path) || req.GetNumber() != writeback.Whole && s.admit(u, req.GetLength()) {
		return &clusterpb.PartPlace{}, nil
	}
	// The quota is checked now rather than when all is written.
	if err := cmp.Or(s.core.Guard.CheckWritable("write", u.Path, false), s.core.Settings.CheckQuota(ctx, u.Path, max(req.GetLength(), 0))); err != nil {
		return nil, err
	}
	err = s.core.WithLog(func(l *writeback.Log) error {
		_, err := l.BeginPart(ctx, u, req.GetId(), int(req.GetNumber()))
		return err
	})
	if err != nil {
		return nil, err
	}
	m := s.core.Store.MountAt(u.Path)
	return &clusterpb.PartPlace{MountId: m.ID, UfsPath: core.PlaceOfPart(m, req.GetId())}, nil
}

// admit reports whether the cache is to take a part. One of unknown length, which is negative, counts as a block.
func (s *Service) admit(u metastore.Multipart, length int64) bool {
	if length < 0 {
		length = s.blockSize
	}
	room := roomOf(s.core.Workers.Status(s.core.Now()))
	fits := func(beside int64) bool { return room.fits(length, max(beside, room.kept), s.blockSize) }
	return length == 0 || s.admitted.admit(uploadKey{u.Path, u.ID}, length, fits, func(u uploadKey) bool {
		_, err := s.core.Store.Multipart(u.path, u.id)
		return err == nil
	})
}

// stalledShare is the part of the time after which an upload is aborted, from which on it gives way: 15 minutes of a day.
const stalledShare = 96

// multiparts yields the uploads whose paths have a prefix, from behind one on.
func multiparts(store *metastore.Store, prefix string, after metastore.Multipart) iter.Seq[metastore.Multipart] {
	return func(yield func(metastore.Multipart) bool) {
		for full := true; full; {
			page := store.Multiparts(prefix, after.Path, after.ID, maxListed)
			for _, after = range page {
				if !yield(after) {
					return
				}
			}
			full = len(page) == maxListed
		}
	}
}

// bytesOf is how much of the cache an upload holds.
func bytesOf(store *metastore.Store, u metastore.Multipart) (bytes int64) {
	for _, p := range store.UploadedParts(u.ID, 0, metastore.MaxPartNumber) {
		if store.Cached(p.ID) {
			bytes += p.Length
		}
	}
	return bytes
}

// idleUpload is an upload that has got no part for a while.
type idleUpload struct {
	metastore.Multipart
	idle  time.Duration
	bytes int64
}

// chooseAborted returns the uploads that are idle for longer than limit. While more than half of the cache cannot be evicted, it adds the
// others that hold bytes, the longest idle first.
func chooseAborted(stalled []idleUpload, limit time.Duration, workers []*clusterpb.WorkerStatus) (aborted []idleUpload) {
	room := roomOf(workers)
	excess := room.kept - room.capacity/2
	for _, u := range slices.SortedFunc(slices.Values(stalled), func(a, b idleUpload) int { return cmp.Compare(b.idle, a.idle) }) {
		if u.idle > limit || excess > 0 && u.bytes > 0 {
			aborted, excess = append(aborted, u), excess-u.bytes
		}
	}
	return aborted
}

// Collect aborts the uploads that their clients have abandoned, until ctx ends. Their parts would fill the cache.
func (s *Service) Collect(ctx context.Context) {
	limit := s.abandonedAfter
	for retry.Sleep(ctx, limit/stalledShare/4) {
		var stalled []idleUpload
		for u := range multiparts(s.core.Store, "/", metastore.Multipart{}) {
			if idle := s.core.Now().Sub(time.UnixMilli(u.Touched)); idle > limit/stalledShare {
				stalled = append(stalled, idleUpload{u, idle, bytesOf(s.core.Store, u)})
			}
		}
		for _, u := range chooseAborted(stalled, limit, s.core.Workers.Status(s.core.Now())) {
			if _, err := s.core.ProposeReserved(ctx, metastore.AbortMultipart{Header: s.core.Header(), Path: u.Path, Upload: u.ID, IfTouched: u.Touched}); err == nil {
				s.core.Log.Info("aborted an abandoned multipart upload", "path", u.Path, "user", u.Owner, "idle", u.idle.Round(time.Second), "bytes", u.bytes)
			}
		}
	}
}
