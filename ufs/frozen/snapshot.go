package frozen

import (
	"context"
	"io"
	"io/fs"
	"iter"
	"strconv"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"
)

const (
	// SnapshotScheme is that of the URIs of snapshots, which are snapshot:// and the path of the tree.
	SnapshotScheme = "snapshot"
	// SnapshotDir is where snapshots are mounted. It is a mount itself, so that no source is asked for it.
	SnapshotDir = "/.snapshots"
	// RightsXattr has the rights of a snapshot's directory, as a list has them, if the snapshot's root gives less.
	RightsXattr = "goosefs.snapshot.rights"

	listPrefix     = ".goosefs-snapshot-"
	listSuffix     = ".jsonl.gz"
	snapshotOption = "goosefs.underfs.snapshot."
	longestName    = 128
)

// Snapshot describes a named version of a tree. The mount at [SnapshotPath] has it in its URI and options.
type Snapshot struct {
	ID      string    `json:"id"`   // random, and the same in every cluster
	Tree    string    `json:"path"` // the directory that it is of
	Created time.Time `json:"created"`
	Files   int64     `json:"files"`
	Bytes   int64     `json:"bytes"`

	Unversioned int64 `json:"unversioned"` // files whose bytes the source keeps only until they are changed
	Flaws       int64 `json:"flaws"`       // paths that are not as they were at one moment

	Instant time.Time `json:"instant,omitzero"` // in the bucket's past, which it shows; zero: it shows the time of its creation

	Creator string `json:"-"` // the owner of the tree who made it; empty: a superuser did
	Mount   string `json:"-"` // the path of the mount that has the files
	Source  string `json:"-"` // a checksum of that mount's URI
}

// IsSnapshot reports whether uri is that of a snapshot, or of [SnapshotDir].
func IsSnapshot(uri string) bool {
	const prefix = SnapshotScheme + "://"
	return len(uri) >= len(prefix) && strings.EqualFold(uri[:len(prefix)], prefix)
}

// SnapshotPath returns where the snapshot of a name is. EINVAL says that no snapshot can have the name.
func SnapshotPath(name string) (string, error) {
	odd := func(r rune) bool {
		return !('a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || strings.ContainsRune("._-", r))
	}
	if name == "" || len(name) > longestName || name[0] == '.' || name[0] == '-' || strings.ContainsFunc(name, odd) {
		text := "the name of a snapshot has up to 128 letters, digits, dots, hyphens and underscores, and begins with no dot or hyphen"
		return "", &fs.PathError{Op: "snapshot", Path: strconv.Quote(name), Err: &ufs.Reason{Errno: syscall.EINVAL, Text: text}}
	}
	return SnapshotDir + "/" + name, nil
}

// ListName returns the name of a snapshot's stored list in its tree. It is no directory, which loaders would take for a class of the data.
func ListName(name string) string { return listPrefix + name + listSuffix }

// IsList reports whether a path below a tree is a stored list, or is in a [oldListDir]. No snapshot includes those.
func IsList(rel string) bool {
	for name := range strings.SplitSeq(rel, "/") {
		if name == oldListDir || strings.HasPrefix(name, listPrefix) && strings.HasSuffix(name, listSuffix) {
			return true
		}
	}
	return false
}

// WithoutVersionID returns a version of an object with only its length and ETag, which name its bytes. Other versions stay as they are.
func WithoutVersionID(version string) string {
	length, rest, _ := strings.Cut(version, ":")
	if _, etag, hasID := strings.Cut(rest, " "); hasID && strings.HasPrefix(length, "v") {
		return "e" + length[1:] + ":" + etag
	}
	return version
}

// CreatorOf returns the [Snapshot.Creator] of a mount; it is empty for any mount that is no snapshot.
func CreatorOf(uri string, options map[string]string) string {
	if !IsSnapshot(uri) {
		return ""
	}
	return options[snapshotOption+"creator"]
}

// StateName returns the name of the frozen state that is the image of a snapshot. It has the id, because a snapshot's name can be used again.
func (s Snapshot) StateName(name string) string { return name + "@" + s.ID }

// URI is that of the snapshot's mount.
func (s Snapshot) URI() string { return SnapshotScheme + "://" + s.Tree }

// Options are those of the snapshot's mount.
func (s Snapshot) Options() map[string]string {
	all := map[string]string{snapshotOption + "id": s.ID, snapshotOption + "mount": s.Mount, snapshotOption + "source": s.Source}
	for name, n := range map[string]int64{"created": s.Created.UnixMilli(), "files": s.Files, "bytes": s.Bytes, "unversioned": s.Unversioned, "flaws": s.Flaws} {
		all[snapshotOption+name] = strconv.FormatInt(n, 10)
	}
	if s.Creator != "" {
		all[snapshotOption+"creator"] = s.Creator
	}
	if !s.Instant.IsZero() {
		all[snapshotOption+"instant"] = strconv.FormatInt(s.Instant.UnixMilli(), 10)
	}
	return all
}

// SnapshotOf describes the snapshot of a mount, for which [IsSnapshot] holds. Without options, as users other than superusers see
// mounts, it has only Tree.
func SnapshotOf(uri string, options map[string]string) Snapshot {
	number := func(name string) int64 {
		n, _ := strconv.ParseInt(options[snapshotOption+name], 10, 64)
		return n
	}
	s := Snapshot{
		ID: options[snapshotOption+"id"], Tree: uri[len(SnapshotScheme+"://"):], Mount: options[snapshotOption+"mount"], Source: options[snapshotOption+"source"],
		Files: number("files"), Bytes: number("bytes"), Unversioned: number("unversioned"), Flaws: number("flaws"), Creator: CreatorOf(uri, options),
	}
	if ms := number("instant"); ms != 0 {
		s.Instant = time.UnixMilli(ms).UTC()
	}
	if s.ID != "" {
		s.Created = time.UnixMilli(number("created")).UTC()
	}
	return s
}

// NewSnapshot opens the under file system of a snapshot's mount. The namespace has all entries of a snapshot, and workers read its files
// from the mount of its tree. So this is asked only if one of the two is missing, and says that.
func NewSnapshot(uri string, options map[string]string) ufs.UFS {
	return &snapshotUFS{UFS: UFS{uri: strings.TrimSuffix(uri, "/")}, of: SnapshotOf(uri, options)}
}

// snapshotUFS embeds an empty directory that refuses changes, which is all that [SnapshotDir] needs.
type snapshotUFS struct {
	UFS
	of Snapshot
}

func (u *snapshotUFS) incomplete(op, name string) error {
	return u.failed(op, name, &ufs.Reason{Errno: syscall.EIO, Text: "the snapshot is incomplete; unless it is being made, remove it with goosefs snapshot rm"})
}

// Stat implements [ufs.UFS].
func (u *snapshotUFS) Stat(ctx context.Context, name string) (ufs.Info, error) {
	if u.of.ID == "" || name == "" {
		return u.UFS.Stat(ctx, name)
	}
	return ufs.Info{}, u.incomplete("stat", name)
}

// List implements [ufs.UFS].
func (u *snapshotUFS) List(ctx context.Context, name string) iter.Seq2[ufs.Info, error] {
	if u.of.ID == "" {
		return u.UFS.List(ctx, name)
	}
	return func(yield func(ufs.Info, error) bool) { yield(ufs.Info{}, u.incomplete("list", name)) }
}

// Open implements [ufs.UFS].
func (u *snapshotUFS) Open(_ context.Context, name string, _ ufs.Version, _, _ int64) (io.ReadCloser, error) {
	return nil, u.failed("open", name, &ufs.Reason{Errno: syscall.EIO, Text: "the source of the snapshot is not mounted: mount it at " + u.of.Mount + " again"})
}
