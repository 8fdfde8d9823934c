package objects

import (
	"context"
	"path"
	"strings"
	"syscall"

	"goosefs/metastore"
	"goosefs/roles/master/access"
	"goosefs/roles/master/internal/fserr"
	"goosefs/roles/master/internal/metasync"
	"goosefs/wire/clusterpb"
	"goosefs/wire/pb"
)

const (
	maxListed = 1000 // objects or uploads in a page
	keysPage  = 128  // inodes that are read at once: a common prefix may skip them all
)

// ListObjects lists a page of a tree. ENOENT says that the path is no directory.
func (s *Service) ListObjects(ctx context.Context, req *clusterpb.ListObjectsRequest) (*clusterpb.ObjectPage, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	if strings.Contains(req.GetPrefix(), "/") {
		return nil, fserr.New("list", req.GetPath(), syscall.EINVAL, "The prefix %q has a slash", req.GetPrefix())
	}
	l := &keyWalk{
		prefix: req.GetPrefix(), delimiter: req.GetDelimiter(), from: max(req.GetFrom(), req.GetPrefix()), limit: min(max(int(req.GetLimit()), 0), maxListed),
		children: s.core.Store.ListByKey,
		open:     func(key string) (*metastore.Inode, error) { return s.openDirectory(ctx, req, key) },
	}
	root, err := l.open("")
	if err != nil {
		return nil, err
	}
	if root == nil {
		return nil, fserr.New("list", req.GetPath(), syscall.ENOENT, "There is no directory %s", req.GetPath())
	}
	if req.GetItself() {
		l.addDirectory(root, "")
	}
	if err := l.walk(root, ""); err != nil {
		return nil, err
	}
	return &clusterpb.ObjectPage{Objects: l.found[:min(len(l.found), l.limit)], Truncated: l.full()}, nil
}

// openDirectory has the names of a directory of a listing known, if the caller may see them. It is nil if it is gone.
func (s *Service) openDirectory(ctx context.Context, req *clusterpb.ListObjectsRequest, key string) (*metastore.Inode, error) {
	p := path.Clean(req.GetPath() + "/" + key)
	age := usualAge
	if req.GetContinued() && strings.HasPrefix(req.GetFrom(), key) {
		age = metasync.AnyAge
	}
	r, err := s.list(ctx, p, age)
	if err != nil || r.Inode == nil || !r.Inode.Dir {
		return nil, err
	}
	if err := s.core.Rights.Allow(ctx, &pb.ListStatusPRequest{Path: &p}); err != nil {
		return nil, err
	}
	return r.Inode, s.checkComplete(ctx, r)
}

// checkComplete refuses a directory in which a bucket has objects that the listing would leave out.
func (s *Service) checkComplete(ctx context.Context, dir metastore.Resolution) error {
	omitted := string(dir.Inode.Xattr[access.OmittedXattr])
	if omitted == "" {
		return nil
	}
	if bucket, err := s.bucket(ctx, dir.Mount, nil); err != nil || !bucket {
		return err
	}
	return fserr.New("list", dir.Path, syscall.EEXIST, "The listing of %s would not be complete: %s. List it at the source, or rename those keys there "+
		"and run goosefs fs ls -f %s", dir.Path, omitted, dir.Path)
}

// keyWalk goes through a tree in the order of the keys, until it has one object more than its limit.
type keyWalk struct {
	prefix, delimiter string
	limit             int
	children          func(dir int64, from string, limit int) ([]*metastore.Inode, error)
	open              func(key string) (*metastore.Inode, error)

	from  string // all before it is done
	found []*clusterpb.ListedObject
}

func (l *keyWalk) full() bool { return len(l.found) > l.limit }

// walk lists what is below a directory, which has a key.
func (l *keyWalk) walk(dir *metastore.Inode, key string) error {
	for {
		rest, within := strings.CutPrefix(max(l.from, key), key)
		if !within {
			return nil
		}
		if i := strings.IndexByte(rest, '/'); i >= 0 {
			rest = rest[:i+1]
		}
		page, err := l.children(dir.ID, rest, keysPage)
		for _, n := range page {
			if err != nil || l.full() || !strings.HasPrefix(key+n.Key(), l.prefix) {
				return err
			}
			err = l.visit(n, key+n.Key())
		}
		if err != nil || len(page) < keysPage {
			return err
		}
	}
}

func (l *keyWalk) visit(n *metastore.Inode, key string) error {
	end := strings.Index(key[len(l.prefix):], l.delimiter)
	switch {
	case key < l.from && !(n.Dir && strings.HasPrefix(l.from, key)):
	case !n.Dir && !isObject(n):
		l.from = key + "\x00"
	case l.delimiter != "" && end >= 0:
		common := key[:len(l.prefix)+end+len(l.delimiter)]
		if common >= l.from {
			l.found = append(l.found, &clusterpb.ListedObject{Key: common, Common: true})
		}
		l.from = behindAll(common)
	case n.Dir:
		dir, err := l.open(key)
		if err == nil && dir != nil {
			l.addDirectory(dir, key)
			err = l.walk(dir, key)
		}
		l.from = behindAll(key)
		return err
	default:
		l.add(n, key)
		l.from = key + "\x00"
	}
	return nil
}

// addDirectory lists a directory as an object if it was made as one, or if nothing else would show it.
func (l *keyWalk) addDirectory(dir *metastore.Inode, key string) {
	if key >= l.from && (dir.Description() != nil || dir.Children == 0) {
		l.add(dir, key)
	}
}

func (l *keyWalk) add(n *metastore.Inode, key string) {
	l.found = append(l.found, &clusterpb.ListedObject{Key: key, Length: n.Length, ModifiedMs: n.ModTime, Etag: describeObject(n).GetEtag(), Owner: n.Owner})
}

// behindAll is the first text behind all that begin with a prefix, which is UTF-8 and not empty.
func behindAll(prefix string) string {
	b := []byte(prefix)
	b[len(b)-1]++
	return string(b)
}
