package snapshots

import (
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"syscall"
	"time"
	"unicode/utf8"

	"goosefs/internal/wire"
	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/ufs/frozen"
)

// A stored list is JSON lines in gzip: a header, and then an item for each entry. docs/guides/snapshots.md describes the fields.

const listFormat = 1

type header struct {
	Format int `json:"goosefsSnapshot"`
	frozen.Snapshot
}

// item is one entry of a snapshot.
type item struct {
	Path    string `json:"path"` // below the tree; "" is the tree itself, and comes first
	Dir     bool   `json:"dir,omitempty"`
	Link    string `json:"link,omitempty"`
	Size    int64  `json:"size,omitempty"`
	Version string `json:"version,omitempty"`
	rights
	Modified time.Time         `json:"modified"`
	Xattr    map[string][]byte `json:"xattr,omitempty"`

	shared  bool  // see [Service.markShared]
	content int64 // the id under which its bytes are known; 0: none
}

func itemOf(rel string, n *metastore.Inode) item {
	it := item{
		Path: rel, Dir: n.Dir, Link: n.Symlink, rights: rightsOf(n),
		Modified: time.UnixMilli(n.ModTime).Add(time.Duration(n.ModNanos)).UTC(), Xattr: n.UserXattr(),
	}
	if it.isFile() {
		it.Size, it.Version = n.Length, n.Version
	}
	return it
}

func (it *item) isFile() bool { return !it.Dir && it.Link == "" }

// hasBytes reports whether a read of the item needs its source.
func (it *item) hasBytes() bool { return it.isFile() && it.Size > 0 }

// writeList writes the list of a snapshot.
func writeList(to io.Writer, tree *metastore.Subtree) error {
	packed := gzip.NewWriter(to)
	lines := json.NewEncoder(packed)
	lines.SetEscapeHTML(false)
	err := lines.Encode(header{listFormat, frozen.SnapshotOf(tree.Mount.UFS, tree.Mount.Options)})
	walk(tree, func(rel string, n *metastore.Inode) bool {
		if err == nil && !(utf8.ValidString(rel) && utf8.ValidString(n.Symlink)) {
			err = fmt.Errorf("the name or the target of %q is not UTF-8", rel)
		}
		it := itemOf(rel, n)
		if own := n.Xattr[frozen.RightsXattr]; err == nil && own != nil {
			it.rights = rights{}
			err = json.Unmarshal(own, &it.rights)
		}
		if err == nil {
			err = lines.Encode(it)
		}
		return err == nil
	})
	return errors.Join(err, packed.Close())
}

// readList reads a list, which anybody who can write to the source may have made. It reads only the header unless the items are wanted.
func readList(from io.Reader, wanted bool) (frozen.Snapshot, []item, error) {
	var h header
	unpacked, err := gzip.NewReader(from)
	if err != nil {
		return h.Snapshot, nil, err
	}
	lines := json.NewDecoder(unpacked)
	switch err := lines.Decode(&h); {
	case err != nil:
		return h.Snapshot, nil, err
	case h.Format != listFormat:
		return h.Snapshot, nil, fmt.Errorf("it has format %d, and this version of goosefs reads format %d", h.Format, listFormat)
	case !validID(h.ID):
		return h.Snapshot, nil, fmt.Errorf("%q is no id", h.ID)
	case !wanted:
		return h.Snapshot, nil, nil
	}
	var items []item
	isDir := map[string]bool{}
	for {
		var it item
		if err := lines.Decode(&it); err == io.EOF {
			break
		} else if err != nil {
			return h.Snapshot, nil, err
		}
		if fault := faultOf(&it, isDir); fault != "" {
			return h.Snapshot, nil, fmt.Errorf("line %d, of %q, %s", len(items)+2, it.Path, fault)
		}
		it.Mode = untrustedMode(it.Mode, it.Dir)
		isDir[it.Path], items = it.Dir, append(items, it)
	}
	if files, bytes := count(items); len(items) == 0 || files != h.Files || bytes != h.Bytes {
		return h.Snapshot, nil, fmt.Errorf("it has %d files of %d bytes, and its first line says %d of %d", files, bytes, h.Files, h.Bytes)
	}
	return h.Snapshot, items, nil
}

// validID reports whether an id can be part of the name of a frozen state.
func validID(id string) bool {
	_, err := frozen.SnapshotPath(id)
	return err == nil && len(id) <= 64
}

// faultOf says what is wrong with the next item of a list; it is empty if nothing is. isDir has the paths before it.
func faultOf(it *item, isDir map[string]bool) string {
	clean, err := ufs.CleanName(it.Path)
	_, repeated := isDir[it.Path]
	switch {
	case err != nil || clean != it.Path:
		return "has no valid path"
	case repeated:
		return "repeats a path"
	case it.Path == "" && !it.Dir, it.Path != "" && !isDir[ufs.Parent(it.Path)]:
		return "comes before its directory"
	case it.Size < 0, !it.isFile() && it.Size > 0, it.Dir && it.Link != "", wire.IsSpecial(it.Link):
		return "is no file, directory or link"
	case it.hasBytes() && it.Version == "":
		return "has no version"
	}
	return ""
}

func count(items []item) (files, bytes int64) {
	for i := range items {
		if items[i].isFile() {
			files, bytes = files+1, bytes+items[i].Size
		}
	}
	return files, bytes
}

// readStored reads the list of a snapshot from the source of its tree. See [readList] for wanted.
func (s *Service) readStored(ctx context.Context, dir metastore.Resolution, name string, wanted bool) (of frozen.Snapshot, items []item, err error) {
	err = s.Leader.Read(ctx, dir.Mount, func(ctx context.Context, u ufs.UFS) error {
		list, info, err := findList(ctx, u, dir, name)
		if err != nil {
			return err
		}
		body, err := u.Open(ctx, path.Join(dir.Rel, list), info.Version, 0, info.Size)
		if err != nil {
			return err
		}
		defer body.Close()
		of, items, err = readList(body, wanted)
		if _, ofSource := errors.AsType[syscall.Errno](err); err != nil && !ofSource {
			return errorf(dir.Path, syscall.EINVAL, "%s is no valid list of a snapshot: %v", path.Join(dir.Path, list), err)
		}
		return err
	})
	return of, items, err
}

// findList looks for a list where it is stored now, and at [frozen.OldListPath]. A job that mirrors or removes the tree deletes
// the list too, so one that the bucket has only as an old version counts.
func findList(ctx context.Context, u ufs.UFS, dir metastore.Resolution, name string) (list string, info ufs.Info, err error) {
	places := []string{frozen.ListName(name), frozen.OldListPath(name)}
	for _, list := range places {
		if info, err := u.Stat(ctx, path.Join(dir.Rel, list)); !gone(err) && !info.Dir {
			return list, info, err
		}
	}
	doubt := ""
	if b, is := u.(bucket); is {
		for _, list := range places {
			if info, err := b.StatDeleted(ctx, path.Join(dir.Rel, list)); err == nil || ufs.Retryable(err) || ctx.Err() != nil {
				return list, info, err
			} else if !gone(err) {
				doubt = ". Finding a deleted list needs s3:ListBucketVersions: " + err.Error()
			}
		}
	}
	shown := path.Join(dir.Path, places[0])
	return "", info, errorf(shown, syscall.ENOENT, "The source has no list of a snapshot %s at %s: goosefs snapshot store writes it%s", name, shown, doubt)
}
