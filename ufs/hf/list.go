package hf

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/link/fetch"
)

// Stat describes a file or folder. All have the time of the commit.
func (u *UFS) Stat(ctx context.Context, name string) (ufs.Info, error) {
	c, inRepo, err := u.begin(ctx, "stat", name)
	if err != nil {
		return ufs.Info{}, err
	}
	head, e, err := u.find(ctx, c, inRepo)
	switch {
	case err != nil:
		return ufs.Info{}, err
	case inRepo != u.folder:
		return e.info(head, e.name), nil
	case !e.dir:
		return ufs.Info{}, c.fail(&ufs.Reason{Errno: syscall.ENOTDIR, Text: "it is a file; mount the folder that it is in"})
	}
	return e.info(head, ""), nil
}

// find looks a path up, from the top of the repository down.
func (u *UFS) find(ctx context.Context, c call, inRepo string) (*commit, entry, error) {
	head, err := u.commit(ctx, c)
	if err != nil || inRepo == "" {
		return head, entry{dir: true}, err
	}
	_, parent, err := u.folderAt(ctx, c, ufs.Parent(inRepo))
	if err != nil {
		return nil, entry{}, err
	}
	e, found := parent.find(ufs.Base(inRepo))
	if !found {
		return nil, entry{}, c.fail(syscall.ENOENT)
	}
	return head, e, nil
}

// findFolder is find for what has to be a folder.
func (u *UFS) findFolder(ctx context.Context, c call, inRepo string) (*commit, error) {
	head, e, err := u.find(ctx, c, inRepo)
	if err == nil && !e.dir {
		err = c.fail(syscall.ENOTDIR)
	}
	return head, err
}

// folderAt lists a folder, from memory if it can.
func (u *UFS) folderAt(ctx context.Context, c call, inRepo string) (*commit, listing, error) {
	head, err := u.findFolder(ctx, c, inRepo)
	if err != nil {
		return nil, nil, err
	}
	l, err := u.listings.get(ctx, c, inRepo, func() (listing, error) {
		tree, err := u.fetchTree(ctx, c, head, inRepo, false)
		return tree[inRepo], err
	})
	return head, l, err
}

// List yields the entries of a folder, by name.
func (u *UFS) List(ctx context.Context, name string) iter.Seq2[ufs.Info, error] {
	return func(yield func(ufs.Info, error) bool) {
		var head *commit
		var l listing
		c, inRepo, err := u.begin(ctx, "list", name)
		if err == nil {
			head, l, err = u.folderAt(ctx, c, inRepo)
		}
		if err != nil {
			yield(ufs.Info{}, err)
			return
		}
		for _, e := range l {
			if !yield(e.listed(c, head, ""), nil) {
				return
			}
		}
	}
}

// ListAll implements [ufs.Flat].
func (u *UFS) ListAll(ctx context.Context, name string) iter.Seq2[ufs.Info, error] {
	return func(yield func(ufs.Info, error) bool) {
		var head *commit
		var tree map[string]listing
		c, top, err := u.begin(ctx, "list", name)
		if err == nil {
			head, err = u.findFolder(ctx, c, top)
		}
		if err == nil {
			tree, err = u.fetchTree(ctx, c, head, top, true)
		}
		if err != nil {
			yield(ufs.Info{}, err)
			return
		}
		var walk func(below string) bool
		walk = func(below string) bool {
			inRepo := path.Join(top, strings.TrimSuffix(below, "/"))
			u.listings.put(inRepo, tree[inRepo])
			for _, e := range tree[inRepo] {
				info := e.listed(c, head, below)
				if !yield(info, nil) || info.Dir && !walk(info.Name+"/") {
					return false
				}
			}
			return true
		}
		walk("")
	}
}

// entry is a file or folder of a commit.
type entry struct {
	name string
	dir  bool
	size int64
}

func (e entry) info(head *commit, name string) ufs.Info {
	if e.dir {
		return ufs.Info{Name: name, Dir: true, ModTime: head.Time}
	}
	return ufs.Info{Name: name, Size: e.size, ModTime: head.Time, Version: version{head.ID, e.size}.encode()}
}

// listed is the entry as a listing yields it. below is "" or ends with a slash.
func (e entry) listed(c call, head *commit, below string) ufs.Info {
	if !ufs.ValidElement(e.name) {
		text := fmt.Sprintf("the name %.80q is too long, or has characters that are not allowed", e.name)
		return ufs.Info{Name: below, Omitted: c.fail(&ufs.Reason{Errno: syscall.EACCES, Text: text, Object: true})}
	}
	return e.info(head, below+e.name)
}

// listing is all entries of a folder, by name. It is never changed.
type listing []entry

func (l listing) find(name string) (entry, bool) {
	i, found := slices.BinarySearchFunc(l, name, func(e entry, name string) int { return strings.Compare(e.name, name) })
	if !found {
		return entry{}, false
	}
	return l[i], true
}

// treeItem is an element of the API's answer. Size is that of the content, also for a file in LFS.
type treeItem struct {
	Type string `json:"type"`
	Path string `json:"path"`
	Size *int64 `json:"size"`
}

// fetchTree reads all pages of a folder, or of all that is below it, and returns the listings by their paths in the repository.
// The pages may have any order.
func (u *UFS) fetchTree(ctx context.Context, c call, head *commit, top string, recursive bool) (map[string]listing, error) {
	at, below := u.apiURL("tree", head.ID), ""
	if top != "" {
		at, below = u.apiURL("tree", head.ID, top), top+"/"
	}
	at.RawQuery = fmt.Sprintf("recursive=%t&expand=false", recursive)
	first, tree := at.String(), map[string]listing{}
	if earlier, ok := u.interrupted.take(first); ok {
		at.RawQuery, tree = earlier.next, earlier.tree
	}
	for asked := map[string]bool{}; at.RawQuery != ""; {
		if asked[at.RawQuery] {
			return nil, fetch.Malformed(c.op, c.at, "the pages of the listing lead in a circle")
		}
		asked[at.RawQuery] = true
		items, header, err := ask[[]treeItem](ctx, u, c, at)
		if err != nil {
			if len(tree) > 0 && (ufs.Retryable(err) || ctx.Err() != nil) {
				u.interrupted.keep(first, progress{next: at.RawQuery, tree: tree})
			}
			return nil, err
		}
		for _, item := range items {
			e := entry{name: ufs.Base(item.Path), dir: item.Type == "directory"}
			if !strings.HasPrefix(item.Path, below) || !e.dir && (item.Size == nil || *item.Size < 0) {
				return nil, fetch.Malformed(c.op, c.at, fmt.Sprintf("the listing has %.200q, which is not in the folder or has no length", item.Path))
			}
			if !e.dir {
				e.size = *item.Size
			}
			tree[ufs.Parent(item.Path)] = append(tree[ufs.Parent(item.Path)], e)
		}
		var ok bool
		if at.RawQuery, ok = nextPage(header); !ok {
			return nil, fetch.Malformed(c.op, c.at, "the link to the next page of the listing has no cursor")
		}
	}
	for dir, l := range tree {
		slices.SortFunc(l, func(a, b entry) int { return strings.Compare(a.name, b.name) })
		tree[dir] = slices.CompactFunc(l, func(a, b entry) bool { return a.name == b.name })
	}
	return tree, nil
}

var nextLink = regexp.MustCompile(`<([^>]*)>[^,<]*;\s*rel\s*=\s*"?next\b`)

// nextPage is the query of the next page; "" after the last. The rest of the link is not used: mirrors pass on the hub's own host.
func nextPage(h http.Header) (query string, ok bool) {
	m := nextLink.FindStringSubmatch(strings.Join(h.Values("Link"), ","))
	if m == nil {
		return "", true
	}
	next, err := url.Parse(m[1])
	if err != nil {
		return "", false
	}
	return next.RawQuery, next.RawQuery != ""
}

// listingsRoom is how many entries are kept: about 40 MB.
const listingsRoom = 500_000

// listings keeps the listings of folders, by their paths in the repository. The hub allows few calls of its API.
type listings struct {
	room int // entries

	mu struct {
		sync.Mutex
		kept     map[string]listing
		size     int                      // entries in kept, and one for each listing; above room only for a single listing
		fetching map[string]chan struct{} // closed when the fetch has ended
	}
}

// get returns a kept listing, or fetches it. One caller at a time fetches a folder; if it fails, the next one tries.
func (s *listings) get(ctx context.Context, c call, dir string, fetch func() (listing, error)) (listing, error) {
	for {
		l, kept, other := s.claim(dir)
		if kept {
			return l, nil
		}
		if other == nil {
			break
		}
		select {
		case <-other:
		case <-ctx.Done():
			return nil, ufs.Ended(c.op, c.at.String(), context.Cause(ctx))
		}
	}
	defer s.release(dir)
	l, err := fetch()
	if err == nil {
		s.put(dir, l)
	}
	return l, err
}

// claim returns the kept listing, or the fetch of another caller. If there is neither, the caller fetches and then releases.
func (s *listings) claim(dir string) (l listing, kept bool, other chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l, kept = s.mu.kept[dir]; kept {
		return l, true, nil
	}
	if other = s.mu.fetching[dir]; other == nil {
		if s.mu.fetching == nil {
			s.mu.fetching = map[string]chan struct{}{}
		}
		s.mu.fetching[dir] = make(chan struct{})
	}
	return nil, false, other
}

func (s *listings) release(dir string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.mu.fetching[dir])
	delete(s.mu.fetching, dir)
}

// put keeps a listing, and drops random others to make room.
func (s *listings) put(dir string, l listing) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, kept := s.mu.kept[dir]; kept {
		return
	}
	s.mu.size += len(l) + 1
	for other, old := range s.mu.kept {
		if s.mu.size <= s.room {
			break
		}
		s.mu.size -= len(old) + 1
		delete(s.mu.kept, other)
	}
	if s.mu.kept == nil {
		s.mu.kept = map[string]listing{}
	}
	s.mu.kept[dir] = l
}

// mostInterrupted is how many interrupted listings are kept.
const mostInterrupted = 4

// progress is the pages of a listing that have been read.
type progress struct {
	next string // the query of the next page
	tree map[string]listing
}

// interrupted keeps listings that a passing failure has ended, by the URL of their first page, so that the next call goes on from
// the page that failed. Otherwise a listing with more pages than the hub's limit allows would never end. The zero value is empty.
type interrupted struct {
	mu struct {
		sync.Mutex
		kept map[string]progress
	}
}

// take returns a listing, which is then the caller's alone.
func (s *interrupted) take(first string) (progress, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p, ok := s.mu.kept[first]
	delete(s.mu.kept, first)
	return p, ok
}

// keep keeps a listing, and drops random others to make room.
func (s *interrupted) keep(first string, p progress) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.kept == nil {
		s.mu.kept = map[string]progress{}
	}
	for other := range s.mu.kept {
		if len(s.mu.kept) >= mostInterrupted {
			delete(s.mu.kept, other)
		}
	}
	s.mu.kept[first] = p
}
