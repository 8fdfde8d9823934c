package fuse

import (
	"context"
	"path"
	"slices"
	"strings"

	"goosefs/fuse/names"
	"goosefs/fuse/prefetch"
	"goosefs/internal/wire"
	"goosefs/ufs"
)

const (
	walksMost        = 64  // directories whose walks are followed
	listAheadAtOnce  = 32  // listings
	listAheadEntries = 500 // within one page. Beside a longer listing, the call for it is short
)

// walkedDir is a directory whose subdirectories a program lists.
type walkedDir struct {
	node  uint64
	first string      // the one that was listed first
	dirs  []names.Dir // by name; nil until another one is
	walk  prefetch.Walk
}

// listing is told of each directory that a program lists. It has the next ones listed for the table of names, as [prefetch.Walk] decides.
// That hides the call to the leader, which takes longer than a small directory's other requests. How to ask the source is the leader's decision.
func (p *prefetcher) listing(n node) {
	if p.tree == nil {
		return
	}
	known, _ := n.m.nodes.get(n.id)
	if known.dir == 0 {
		return
	}
	parent := node{n.m, known.dir}
	if !n.m.isListed(parent.asDir()) {
		return
	}
	next := slices.DeleteFunc(p.nextDirs(parent, known.name), n.m.isListed)
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, d := range next {
		if p.mu.ended || p.mu.listing >= listAheadAtOnce {
			return
		}
		p.mu.listing++
		p.wg.Go(func() { p.listAhead(n.m, d) })
	}
}

// nextDirs notes that a subdirectory is listed, and returns those that are to be listed now.
func (p *prefetcher) nextDirs(parent node, name string) []names.Dir {
	p.walks.Lock()
	defer p.walks.Unlock()
	i := slices.IndexFunc(p.walks.recent, func(w *walkedDir) bool { return w.node == parent.id })
	if i < 0 {
		p.walks.recent = slices.Insert(p.walks.recent[:min(len(p.walks.recent), walksMost-1)], 0, &walkedDir{node: parent.id, first: name})
		return nil
	}
	w := p.walks.recent[i]
	p.walks.recent = slices.Insert(slices.Delete(p.walks.recent, i, i+1), 0, w)
	if w.dirs == nil {
		w.dirs = parent.subdirs()
		w.listed(w.first)
	}
	return slices.Clone(w.listed(name))
}

func (w *walkedDir) listed(name string) (next []names.Dir) {
	at, found := slices.BinarySearchFunc(w.dirs, name, func(d names.Dir, name string) int { return strings.Compare(path.Base(d.Path), name) })
	if !found {
		return nil
	}
	first, end := w.walk.Listed(at, len(w.dirs))
	return w.dirs[first:end]
}

// subdirs returns those that the table has of directory n. It leaves out mount points: another source is another tree.
func (n node) subdirs() []names.Dir {
	var cursor ufs.Cursor
	dirs, parent := []names.Dir{}, n.asDir()
	for {
		page, _ := n.m.names.Read(parent, &cursor, tablePage)
		if len(page.Records) == 0 {
			return dirs
		}
		for _, r := range page.Records {
			if r.State == names.Present && r.Info.Dir && !r.Info.MountPoint {
				dirs = append(dirs, names.Dir{Path: r.Info.Path, Number: inoOf(r.Info)})
			}
		}
	}
}

func (p *prefetcher) listAhead(m *view, dir names.Dir) {
	ctx, cancel := context.WithTimeout(m.serving, prefetchTimeout)
	defer cancel()
	m.listUpTo(wire.AskNamesOnly(ctx), dir, names.Listed, listAheadEntries)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.listing--
}
