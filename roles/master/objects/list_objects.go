package objects

import (
	"context"
	"path"
	"strings"
	"syscall"

	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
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
		return nil, metastore.NewError("list", req.GetPath(), syscall.EINVAL, "The prefix %q has a slash", req.GetPrefix())
	}
	l := &keyWalk{
		prefix: req.GetPrefix(), delimiter: req.GetDelimiter(), from: max(req.GetFrom(), req.GetPrefix()), limit: min(max(int(req.GetLimit()), 0), maxListed),
	}
	l.open = func(key string) (*keyDirectory, error) { return s.openDirectory(ctx, req, key, l.within(key)) }
	root, err := l.open("")
	if err != nil {
		return nil, err
	}
	if root == nil {
		return nil, metastore.NewError("list", req.GetPath(), syscall.ENOENT, "There is no directory %s", req.GetPath())
	}
	if req.GetItself() {
		l.addDirectory(root.Inode, "")
	}
	if err := l.walk(root, ""); err != nil {
		return nil, err
	}
	return &clusterpb.ObjectPage{Objects: l.found[:min(len(l.found), l.limit)], Truncated: l.full()}, nil
}

// keyDirectory is a directory of a listing.
type keyDirectory struct {
	*metastore.Inode
	// children returns the next children from a key on, in the order of the keys. It returns none only at the end.
	children func(from string) ([]*metastore.Inode, error)
}

// openDirectory begins to read a directory of a listing at a key, if the caller may see its names. It is nil if it is gone.
func (s *Service) openDirectory(ctx context.Context, req *clusterpb.ListObjectsRequest, key, from string) (*keyDirectory, error) {
	p := path.Clean(req.GetPath() + "/" + key)
	keys, err := s.core.Metadata.OpenKeys(ctx, p, from, s.ageAt(p, usualAge), req.GetContinued() && strings.HasPrefix(req.GetFrom(), key))
	if err != nil || keys == nil {
		return nil, err
	}
	if err := s.core.Rights.Allow(ctx, &pb.ListStatusPRequest{Path: &p}); err != nil {
		return nil, err
	}
	return &keyDirectory{keys.Dir().Inode, func(from string) ([]*metastore.Inode, error) {
		page, err := keys.Children(ctx, from, keysPage)
		if err != nil {
			return nil, err
		}
		return page, s.checkComplete(ctx, keys.Dir(), keys.Omitted())
	}}, nil
}

// checkComplete refuses a directory in which a bucket has objects that the listing would leave out.
func (s *Service) checkComplete(ctx context.Context, dir metastore.Resolution, omitted string) error {
	if omitted == "" {
		return nil
	}
	if bucket, err := s.bucket(ctx, dir.Mount, nil); err != nil || !bucket {
		return err
	}
	return metastore.NewError("list", dir.Path, syscall.EEXIST, "The listing of %s would not be complete: %s. List it at the source, or rename those keys there "+
		"and run goosefs fs ls -f %s", dir.Path, omitted, dir.Path)
}

// keyWalk goes through a tree in the order of the keys, until it has one object more than its limit.
type keyWalk struct {
	prefix, delimiter string
	limit             int
	open              func(key string) (*keyDirectory, error)

	from  string // all before it is done
	found []*clusterpb.ListedObject
}

func (l *keyWalk) full() bool { return len(l.found) > l.limit }

// within returns the key of a directory's child at which the walk goes on.
func (l *keyWalk) within(key string) string {
	rest := strings.TrimPrefix(max(l.from, key), key)
	if i := strings.IndexByte(rest, '/'); i >= 0 {
		return rest[:i+1]
	}
	return rest
}

// walk lists what is below a directory, which has a key.
func (l *keyWalk) walk(dir *keyDirectory, key string) error {
	for behind := ""; !l.full() && strings.HasPrefix(max(l.from, key), key); {
		page, err := dir.children(max(l.within(key), behind))
		if err != nil || len(page) == 0 {
			return err
		}
		for _, n := range page {
			if l.full() || !strings.HasPrefix(key+n.Key(), l.prefix) {
				return nil
			}
			if err := l.visit(n, key+n.Key()); err != nil {
				return err
			}
			behind = n.Key() + "\x00"
		}
	}
	return nil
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
			l.addDirectory(dir.Inode, key)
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
