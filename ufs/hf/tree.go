package hf

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/link/fetch"
)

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
