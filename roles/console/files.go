package console

import (
	"context"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"

	"goosefs/internal/client"
	"goosefs/internal/secrets"
	"goosefs/roles/doctor"
)

// pageSizes are those that a visitor can choose, the default first.
func pageSizes() []int { return []int{100, 500} }

// files is a directory or a file. Info is zero if the path cannot be shown.
type files struct {
	Path   string
	Crumbs []link // the directories above it, and itself
	Info   client.Info
	Source string

	Entries               []entry
	Size                  int // of a page
	Sizes                 []int
	From                  string // what the visitor has typed to jump to
	First, Previous, Next string // URLs; empty: there is no such page

	File *file
}

type link struct{ Name, URL string }

// entry is a row of a directory. Bytes and Cached are those of a file, too.
type entry struct {
	client.PageEntry
	URL    string
	Parked bool // only superusers are told
}

func filesPage(ctx context.Context, v *visit) (any, error) {
	f := files{Path: path.Clean("/" + v.query.Get("path")), Sizes: pageSizes(), From: v.query.Get("from")}
	if f.Size, _ = strconv.Atoi(v.query.Get("size")); !slices.Contains(f.Sizes, f.Size) {
		f.Size = f.Sizes[0]
	}
	f.Crumbs = f.crumbs()
	// One entry more says whether there is another page.
	o := client.PageOptions{After: v.query.Get("after"), Before: v.query.Get("before"), Most: f.Size + 1}
	if f.From != "" {
		o.After = justBefore(f.From)
	}
	if v.refresh { // an open page costs its source no requests
		o.StatOptions = asKnown()
	}
	info, entries, err := v.fs.ListPage(ctx, f.Path, o)
	if err != nil {
		return f, err
	}
	f.Info, f.Source = info, secrets.MaskURI(info.UFSPath)
	more := len(entries) > f.Size
	switch {
	case !info.Dir:
		workers, err := v.fs.Workers(ctx)
		f.File = fileOf(info, int(sumOf(workers).Live))
		if err != nil || info.Persistence != "TO_BE_PERSISTED" {
			return f, err
		}
		backlog, err := v.fs.Backlog(ctx, f.Path, 0)
		if backlog.Total().Parked > 0 {
			f.File.park()
		}
		return f, err
	case o.Before != "" && more: // such a page takes longer, so it is not the one that the script asks for again
		return redirect(f.url(f.Path, "after", entries[0].Name)), nil
	case o.Before != "":
		return redirect(f.url(f.Path, "", "")), nil
	case more:
		entries = entries[:f.Size]
		f.Next = f.url(f.Path, "after", entries[f.Size-1].Name)
	}
	if o.After != "" {
		f.First, f.Previous = f.url(f.Path, "", ""), f.url(f.Path, "before", o.After+"\x00")
	}
	var backlog client.Backlog
	if v.SeesAll && slices.ContainsFunc(entries, func(e client.PageEntry) bool { return e.Persistence == "TO_BE_PERSISTED" }) {
		backlog, err = v.fs.Backlog(ctx, f.Path, f.Size) // parked changes come first
	}
	for _, e := range entries {
		parked := slices.ContainsFunc(backlog.Changes, func(c client.LoggedChange) bool { return c.Parked != "" && c.Path == e.Path })
		if !e.Dir {
			e.Bytes, e.Cached = e.Length, cachedOf(e.Info)
		}
		f.Entries = append(f.Entries, entry{e, f.url(e.Path, "", ""), parked})
	}
	return f, err
}

// cachedOf is in bytes, rounded up so that it gives the same percentage again.
func cachedOf(i client.Info) int64 {
	percent := int64(i.Percent)
	return i.Length/100*percent + (i.Length%100*percent+99)/100
}

// justBefore sorts before a name, and behind all names that do: no name in UTF-8 has the byte 0xff.
func justBefore(name string) string {
	last := len(name) - 1
	if name[last] == 0 {
		return name[:last]
	}
	return name[:last] + string([]byte{name[last] - 1, 0xff})
}

// url is that of a path's page, with one more parameter unless key is empty.
func (f files) url(p, key, value string) string {
	query := url.Values{"path": {p}}
	if f.Size != f.Sizes[0] {
		query.Set("size", strconv.Itoa(f.Size))
	}
	if key != "" {
		query.Set(key, value)
	}
	return "/files?" + strings.ReplaceAll(query.Encode(), "%2F", "/")
}

func (f files) crumbs() (crumbs []link) {
	for p := f.Path; ; p = path.Dir(p) {
		if crumbs = append(crumbs, link{path.Base(p), f.url(p, "", "")}); p == "/" {
			slices.Reverse(crumbs)
			return crumbs
		}
	}
}

// file is goosefs fs explain as a picture: a lane for each worker that has blocks of the file, and one for the blocks that none has.
type file struct {
	doctor.Explanation
	Count int // of blocks
	Lanes []lane

	Parked bool // its write, or a change that it waits for
}

type lane struct {
	Name  string
	Kind  string // cache, source or lost
	Bytes int64
	Runs  []run
}

// run is blocks in a row, drawn one unit wide each.
type run struct{ First, Last, Width int64 }

// mostRuled is the largest number of blocks that are drawn with lines between them.
const mostRuled = 128

// Rules are the edges between blocks, unless they would be too close.
func (f file) Rules() (edges []int) {
	for i := 1; i < f.Count && f.Count <= mostRuled; i++ {
		edges = append(edges, i)
	}
	return edges
}

func fileOf(info client.Info, workers int) *file {
	if info.Path = shellPattern(info.Path); info.Symlink != "" { // both are put into commands
		info.Symlink = shellPattern(info.Symlink)
	}
	everywhere := doctor.View{Here: func(string) bool { return true }, Worker: true, Workers: workers} // for no host in particular
	f := &file{Explanation: everywhere.Explain(info), Count: len(info.Blocks)}
	uncached := lane{Name: "Not cached", Kind: "source"}
	switch {
	case info.Persistence == "TO_BE_PERSISTED" && info.Length <= client.MaxContent:
		uncached.Name = "On no worker"
	case info.Persistence != "PERSISTED":
		uncached = lane{Name: "Lost", Kind: "lost"}
	}
	for _, b := range f.Blocks {
		r := run{b.First, b.Last, b.Last - b.First + 1}
		if len(b.Workers) == 0 {
			uncached.add(r, b.Bytes)
		}
		for _, name := range b.Workers {
			i := slices.IndexFunc(f.Lanes, func(l lane) bool { return l.Name == name })
			if i < 0 {
				i, f.Lanes = len(f.Lanes), append(f.Lanes, lane{Name: name, Kind: "cache"})
			}
			f.Lanes[i].add(r, b.Bytes)
		}
	}
	slices.SortFunc(f.Lanes, func(a, b lane) int { return strings.Compare(a.Name, b.Name) })
	if len(uncached.Runs) > 0 {
		f.Lanes = append(f.Lanes, uncached)
	}
	return f
}

// park takes back the advice to persist the file: that fails until somebody decides.
func (f *file) park() {
	f.Parked = true
	for i := len(f.Why) - 1; i >= 0; i-- {
		if strings.Contains(f.Why[i].Remedy, ": goosefs fs persist ") {
			f.Why = slices.Delete(f.Why, i, i+1)
		}
	}
}

func (l *lane) add(r run, bytes int64) { l.Runs, l.Bytes = append(l.Runs, r), l.Bytes+bytes }

// Some calls tell every user of names that the user may not list: the mount table, jobs, the reasons of pending changes, and what the
// doctor finds. The console is stricter.

// maySee says whether the visitor may list each directory on the way to a path.
func (v *visit) maySee(ctx context.Context, p string) bool {
	if v.SeesAll || p == "/" {
		return true
	}
	dir := path.Dir(p)
	if !path.IsAbs(p) || !v.maySee(ctx, dir) {
		return false
	}
	may, asked := v.listable[dir]
	if !asked {
		_, _, err := v.fs.ListPage(ctx, dir, client.PageOptions{StatOptions: asKnown()})
		may = err == nil
		v.listable[dir] = may
	}
	return may
}

// asKnown compares nothing with its source.
func asKnown() client.StatOptions { return client.StatOptions{MaxAge: -1} }

// hasPath says whether a text of the program may have a path or a URI in it. A slash within a word, as in docs/operate/security.md, is neither.
func hasPath(text string) bool {
	for i := range len(text) {
		if text[i] == '/' && (i == 0 || !strings.ContainsRune("abcdefghijklmnopqrstuvwxyz", rune(text[i-1]))) {
			return true
		}
	}
	return false
}
