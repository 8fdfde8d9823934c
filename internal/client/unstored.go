package client

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"goosefs/internal/wire/clusterpb"
)

// Unstored counts what only the namespace has, because its under file system cannot hold it or has refused it.
type Unstored struct {
	Links      int64
	Specials   int64  // pipes, sockets and devices
	Attributes int64  // files and directories whose mode, time or extended attributes are not stored
	More       bool   // the counts are lower bounds
	Example    string // a path; empty unless the caller is a superuser

	// Only the cache has these files, and they are not pending. String leaves them out.
	Sourceless FileTotal // outside all under file systems
	CacheOnly  FileTotal // others that were written for the cache alone
	Unclosed   FileTotal // they are stored when their writers close or sync them
}

// FileTotal sums up some files.
type FileTotal struct {
	Files, Bytes int64
	Example      string // a path; empty unless the caller is a superuser
}

func fileTotalOf(m *clusterpb.FileTotal) FileTotal {
	return FileTotal{Files: m.GetFiles(), Bytes: m.GetBytes(), Example: m.GetExample()}
}

// Unstored tells what only the namespace has at and below path.
func (f *FS) Unstored(ctx context.Context, path string) (Unstored, error) {
	report, err := f.askBacklog(ctx, &clusterpb.BacklogRequest{Path: path, Unstored: true, Most: 1})
	if errors.Is(err, fs.ErrPermission) {
		report, err = f.askBacklog(ctx, &clusterpb.BacklogRequest{Path: path, Unstored: true})
	}
	u := report.GetUnstored()
	return Unstored{
		Links: u.GetLinks(), Specials: u.GetSpecials(), Attributes: u.GetAttributes(), More: u.GetMore(), Example: u.GetExample(),
		Sourceless: fileTotalOf(u.GetSourceless()), CacheOnly: fileTotalOf(u.GetCacheOnly()), Unclosed: fileTotalOf(u.GetUnclosed()),
	}, err
}

// String lists what is not stored; it is empty if all is.
func (u Unstored) String() string {
	var parts []string
	for _, kind := range []struct {
		count  int64
		format string
	}{{u.Links, "%d symbolic link(s)"}, {u.Specials, "%d pipe(s), socket(s) or device(s)"}, {u.Attributes, "attributes of %d file(s)"}} {
		if kind.count > 0 {
			parts = append(parts, fmt.Sprintf(kind.format, kind.count))
		}
	}
	text := strings.Join(parts, " and ")
	if u.More {
		text = "at least " + text
	}
	if u.Example != "" {
		text += fmt.Sprintf(", such as %q", u.Example)
	}
	return text
}
