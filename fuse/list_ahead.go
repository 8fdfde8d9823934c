package fuse

import (
	"context"
	"slices"
	"strings"

	"goosefs/fuse/internal/prefetch"
	"goosefs/internal/namesonly"
)

const (
	walksMost        = 64  // directories whose walks are followed
	listAheadAtOnce  = 32  // listings
	listAheadEntries = 500 // within one page. Beside a longer listing, the call for it is short
)

// walkedDir is a directory whose subdirectories a program lists.
type walkedDir struct {
	node  uint64
	first string   // the one that was listed first
	dirs  []subdir // by name; nil until another one is
	walk  prefetch.Walk
}

type subdir struct {
	name string
	ino  uint64
}

// listing is told of each directory that a program lists. It has the next ones listed for the directory cache, as [prefetch.Walk] decides.
// That hides the call to the leader, which takes longer than a small directory's other requests. How to ask the source is the leader's decision.
func (p *prefetcher) listing(n node) {
	if p.tree == nil {
		return
	}
	known, _ := n.m.nodes.get(n.id)
	if known.dir == 0 {
		return
	}
	parent := node{n.m, known.dir}.cachedListing()
	if parent == nil {
		return
	}
	next := slices.DeleteFunc(p.nextDirs(known.dir, known.name, &parent.list), func(d subdir) bool {
		return n.m.dirs.find(childPath(parent.list.path, d.name), d.ino) != nil
	})
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, d := range next {
		if p.mu.ended || p.mu.listing >= listAheadAtOnce {
			return
		}
		p.mu.listing++
		p.wg.Go(func() { p.listAhead(n.m, childPath(parent.list.path, d.name), d.ino) })
	}
}

// nextDirs notes that a subdirectory is listed, and returns those that are to be listed now.
func (p *prefetcher) nextDirs(parent uint64, name string, entries *encodedDir) []subdir {
	p.walks.Lock()
	defer p.walks.Unlock()
	i := slices.IndexFunc(p.walks.recent, func(w *walkedDir) bool { return w.node == parent })
	if i < 0 {
		p.walks.recent = slices.Insert(p.walks.recent[:min(len(p.walks.recent), walksMost-1)], 0, &walkedDir{node: parent, first: name})
		return nil
	}
	w := p.walks.recent[i]
	p.walks.recent = slices.Insert(slices.Delete(p.walks.recent, i, i+1), 0, w)
	if w.dirs == nil {
		w.dirs = subdirsOf(entries)
		w.listed(w.first)
	}
	return slices.Clone(w.listed(name))
}

func (w *walkedDir) listed(name string) (next []subdir) {
	at, found := slices.BinarySearchFunc(w.dirs, name, func(d subdir, name string) int { return strings.Compare(d.name, name) })
	if !found {
		return nil
	}
	first, end := w.walk.Listed(at, len(w.dirs))
	return w.dirs[first:end]
}

// subdirsOf leaves out mount points: another source is another tree.
func subdirsOf(entries *encodedDir) []subdir {
	dirs, r := []subdir{}, entries.read()
	for info, more := r.next(); more; info, more = r.next() {
		if info.Dir && !info.MountPoint {
			dirs = append(dirs, subdir{strings.Clone(info.Name), inoOf(info)})
		}
	}
	return dirs
}

func (p *prefetcher) listAhead(m *view, at string, ino uint64) {
	ctx, cancel := context.WithTimeout(m.serving, prefetchTimeout)
	defer cancel()
	m.listUpTo(namesonly.Ask(ctx), at, ino, listAheadEntries)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.listing--
}
