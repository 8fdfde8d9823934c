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
