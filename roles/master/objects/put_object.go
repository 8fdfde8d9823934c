package objects

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/metasync"
	"goosefs/roles/master/writeback"
	"goosefs/ufs"
)

// compareWithin is how long a put that need not wait for the under file system waits for a look at it.
const compareWithin = 2 * time.Second

// CheckObject spares a client the upload of bytes that would be refused.
func (s *Service) CheckObject(ctx context.Context, req *clusterpb.PutObjectRequest) (*clusterpb.ObjectsReply, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	c := s.putOf(ctx, req)
	if _, err := s.admitPut(ctx, req, &c); err != nil {
		return nil, err
	}
	return &clusterpb.ObjectsReply{}, s.checkFits(ctx, c.Path, c.Length)
}

// PutObject gives a path a new file. If it has a condition, or is written through, it returns when the under file system has the file.
func (s *Service) PutObject(ctx context.Context, req *clusterpb.PutObjectRequest) (*pb.GetStatusPResponse, error) {
	if err := s.core.Confirm(ctx); err != nil { // a condition may fail without a command
		return nil, err
	}
	c := s.putOf(ctx, req)
	if decidedBySource(req, c) {
		if err := s.awaitSource(ctx, c.Path); err != nil {
			return nil, err
		}
	}
	n, err := s.completedBy(ctx, c)
	if n == nil && err == nil {
		n, err = s.put(ctx, req, c)
	}
	if err == nil && n.Persistence == metastore.ToBePersisted && (decidedBySource(req, c) || core.WritesThrough(s.writeType(ctx, c.Path))) {
		err = explainParked(c.Path, s.core.AwaitFile(ctx, n.ID, c.Path))
	}
	if err != nil {
		return nil, err
	}
	return &pb.GetStatusPResponse{FileInfo: s.core.InfoAt(n, c.Path)}, nil
}

// explainParked words a conflict in the under file system. The file has its name by then, so the error must not be that of a refusal.
func explainParked(p string, err error) error {
	switch metastore.ErrnoOf(err) {
	case syscall.EEXIST, syscall.ESTALE, syscall.ENOTDIR, syscall.EISDIR, syscall.ENOTEMPTY:
		text := err.Error()
		if !strings.Contains(text, "fs resolve") {
			text += "; to choose a version, run goosefs fs resolve " + p
		}
		return metastore.NewError("put", p, syscall.EBUSY, "%s", text)
	}
	return err
}

// writeType is that of a new object.
func (s *Service) writeType(ctx context.Context, p string) pb.WritePType {
	return s.core.Settings.WriteType(ctx, path.Dir(p), pb.WritePType_ASYNC_THROUGH)
}

// putOf is the command for a request, without its conditions and description.
func (s *Service) putOf(ctx context.Context, req *clusterpb.PutObjectRequest) metastore.PutObject {
	p, b := path.Clean(req.GetPath()), req.GetBytes()
	return metastore.PutObject{
		Header: core.WithOperation(s.core.HeaderOf(ctx, nil), req.GetOperation()), Path: p, Mode: req.GetMode(),
		ID: b.GetId(), Length: b.GetSize(), Content: b.GetContent(), BlockSize: s.blockSize,
		Upload: req.GetUpload(), Parts: req.GetParts(), Persist: core.Persists(s.writeType(ctx, p)),
		Implies: true,
	}
}

// completedBy is the file that the command's upload has become already, if any: a client that got no answer asks again.
func (s *Service) completedBy(ctx context.Context, c metastore.PutObject) (*metastore.Inode, error) {
	if c.Upload == 0 || s.core.Applied(c.OpID) {
		return nil, nil
	}
	_, err := s.ownUpload(ctx, c.Path, c.Upload)
	if metastore.ErrnoOf(err) == syscall.EIDRM {
		if r, _ := s.core.Store.Resolve(c.Path); isObject(r.Inode) && describeObject(r.Inode).GetUpload() == c.Upload {
			return r.Inode, nil
		}
	}
	return nil, err
}

func (s *Service) put(ctx context.Context, req *clusterpb.PutObjectRequest, c metastore.PutObject) (*metastore.Inode, error) {
	touched := []string{c.Path}
	if !s.core.Applied(c.OpID) {
		if replacesAny(req, c) {
			if err := s.compare(ctx, req, c.Path); err != nil {
				return nil, err
			}
		}
		r, err := s.admitPut(ctx, req, &c)
		if err == nil {
			err = s.admitBytes(ctx, c, r.Inode)
		}
		if err != nil {
			return nil, err
		}
		touched = append(touched, r.Missing()...)
	}
	var done func()
	c.Retention, done = s.core.Protect(ctx, c.Path, false)
	defer done()
	joins := slices.ContainsFunc(c.Parts, func(id int64) bool { return s.core.Store.PartRecord(c.Upload, id) != nil && !s.core.Store.Cached(id) })
	c.Persist = c.Persist || joins
	for {
		result, err := s.core.Change(ctx, writeback.Change{
			Path: c.Path, Header: c.Header, CacheOnly: !c.Persist, Wait: joins || decidedBySource(req, c),
			Adds: !joins && (c.Length > 0 || c.Upload != 0), Touched: touched,
			Command: func(h metastore.Header) writeback.Command { c.Header = h; return c },
		})
		switch errno := metastore.ErrnoOf(err); {
		case err == nil && result.Held != 0: // it has been applied since, and the repetition gets its result
		case err == nil:
			return &result.Inode, nil
		case errno != syscall.EEXIST && errno != syscall.ESTALE:
			return nil, err
		default: // another writer came first
			_, err := s.admitPut(ctx, req, &c)
			return nil, cmp.Or(err, errOvertaken("put", c.Path, replacesAny(req, c) || req.GetIfMatch() == "*"))
		}
	}
}

// replacesAny says whether a put is to replace whatever version the under file system has.
func replacesAny(req *clusterpb.PutObjectRequest, c metastore.PutObject) bool {
	return c.Persist && req.GetIfMatch()+req.GetIfNoneMatch() == ""
}

// decidedBySource says whether a put has a condition, and an under file system to decide it.
func decidedBySource(req *clusterpb.PutObjectRequest, c metastore.PutObject) bool {
	return c.Persist && !replacesAny(req, c)
}

// compare learns which version of p the under file system has, because write-back replaces only a version that is known. If the look
// fails, the put goes on, and is parked at worst.
func (s *Service) compare(ctx context.Context, req *clusterpb.PutObjectRequest, p string) error {
	looking := ctx
	if !core.WritesThrough(s.writeType(ctx, p)) {
		var cancel context.CancelFunc
		looking, cancel = context.WithTimeout(ctx, compareWithin)
		defer cancel()
	}
	before, _ := s.core.Store.Resolve(p) // admitPut reports a path that is wrong
	_, _ = s.stat(looking, p, presentAge)
	if now, _ := s.core.Store.Resolve(p); now.Inode == nil && now.DeepestPath == before.DeepestPath {
		return ctx.Err()
	}
	return s.core.Rights.Allow(ctx, req) // what was found may belong to another user
}

// admitPut checks the path and the conditions, and has the command fail unless they still hold when it is applied.
func (s *Service) admitPut(ctx context.Context, req *clusterpb.PutObjectRequest, c *metastore.PutObject) (r metastore.Resolution, err error) {
	if c.Description, err = encodeDescription(c.Path, req.GetDescription()); err != nil {
		return r, err
	}
	match, noneMatch := req.GetIfMatch(), req.GetIfNoneMatch()
	age := usualAge
	if match+noneMatch != "" {
		age = presentAge // other writers of the under file system count too
	} else if parent, _ := s.core.Store.Resolve(path.Dir(c.Path)); parent.Inode != nil && replacesAny(req, *c) {
		age = metasync.CachedOnly // compare does the one look
	}
	if r, err = s.lookUpName(ctx, req.GetPath(), age, c.Persist); err != nil {
		return r, err
	}
	if c.Upload == 0 { // that was checked when it began
		if err := s.checkStorable(ctx, c.Path, req.GetDescription()); err != nil {
			return r, err
		}
	}
	switch old := r.Inode; {
	case !isObject(old) && match != "":
		return r, r.Absent("put")
	case !isObject(old):
		c.IfAbsent = noneMatch != ""
	case match != "" && !s.matches(ctx, r, match), noneMatch != "" && s.matches(ctx, r, noneMatch):
		return r, errCondition("put", c.Path)
	case match+noneMatch != "":
		c.IfID = old.ID
	}
	return r, nil
}

// lookUpName resolves a path that is to get a file, and refuses one that cannot.
func (s *Service) lookUpName(ctx context.Context, p string, age metasync.MaxAge, persist bool) (r metastore.Resolution, err error) {
	if err := s.checkPath(ctx, p); err != nil {
		return r, err
	}
	if r, err = s.stat(ctx, p, age); err != nil {
		return r, err
	}
	for _, made := range r.Missing() {
		if err := core.Nameable("put", made); err != nil {
			return r, err
		}
	}
	if err := s.core.Store.CanPut(metastore.PutObject{Path: p}); err != nil || !persist {
		return r, err
	}
	return r, s.core.CheckName("put", p, false)
}

// admitBytes is why the bytes of a command are refused. old is the file that they replace, or nil.
func (s *Service) admitBytes(ctx context.Context, c metastore.PutObject, old *metastore.Inode) (err error) {
	more := c.Length
	if c.Upload != 0 {
		more, err = s.checkParts(c)
	} else {
		err = s.core.CheckBytes(c.Path, &clusterpb.NewBytes{Id: c.ID, Size: c.Length, Content: c.Content}, c.Persist)
	}
	if err != nil {
		return err
	}
	if old != nil {
		more -= old.Length
	}
	return s.core.Settings.CheckQuota(ctx, c.Path, more)
}

// The source decides the condition of a put or a removal, whatever the write type is:
//
//  1. The request waits for the pending changes of its path, and compares the path with the source.
//  2. If that version meets the condition, the command is held, and the source is changed only if it has exactly that version.
//  3. The namespace follows a winner. A loser compares again, to learn which answer it gets.

// awaitSource returns when the source has followed the changes of a path. One of them may be an earlier try of the caller's request.
func (s *Service) awaitSource(ctx context.Context, p string) error {
	p = path.Clean(p)
	return explainParked(p, s.core.WithLog(func(l *writeback.Log) error { return l.AwaitPath(ctx, s.core.Store.MountAt(p), p) }))
}

// matches reports whether a file has an ETag, or "*". That of its bucket counts too: the client may have it from another endpoint.
func (s *Service) matches(ctx context.Context, r metastore.Resolution, etag string) bool {
	if etag == "*" || etag == describeObject(r.Inode).GetEtag() {
		return true
	}
	var stored string
	_, _ = s.bucket(ctx, r.Mount, func(_ context.Context, b ufs.HeaderKeeper) error { // if it cannot be opened, the comparison has failed
		stored = b.ETagOf(ufs.Version(r.Inode.Version))
		return nil
	})
	return etag == stored
}

func errCondition(op, p string) error {
	return metastore.NewError(op, p, syscall.EALREADY, "%s does not meet the condition of the request", p)
}

// errOvertaken is for a request that another writer has come before, and whose condition holds by now. Unless any version meets that, it did
// not hold at the time.
func errOvertaken(op, p string, anyVersion bool) error {
	if !anyVersion {
		return errCondition(op, p)
	}
	return metastore.NewError(op, p, syscall.EBUSY, "Another program has just written %s: try again", p)
}
