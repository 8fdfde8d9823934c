// Package snapshots makes named versions of trees.
//
// A snapshot is a read-only mount below [frozen.SnapshotDir] whose entries are all in the namespace. Each file has an id of its own
// and the version that it had in the source, which in a versioned bucket includes the version's id. So clients read it like any
// tree, and it is replicated and backed up with the namespace. Three rules keep it as it is:
//
//  1. It is never compared with a source, and the master refuses every change below it ([Refuse]).
//  2. Its files are read from the mount of its tree, with that mount's present credentials ([SourceOf]). A read names the version, so
//     it yields those bytes or fails.
//  3. It takes many commands to make. A directory counts as loaded only when it has all its entries, and the mount's own under file
//     system fails every listing. So an incomplete snapshot shows no partial directory. The last command makes the mount read-only.
//
// Files with version ids share their records and cached bytes with other snapshots and with the live tree: see create.go.
//
// What is a snapshot? A read-only mount whose entries are all in the namespace, each with its version, and are never compared with a
// source. Workers read its files from the mount of its tree. Files with version ids share their records, and the block ids of the live file
// (snapshots.go, metastore/shared.go, metastore/list.go, ufs/object/versions.go).
package snapshots

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"sync"
	"syscall"

	"goosefs/internal/secrets"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/access"
	"goosefs/roles/master/writeback"
	"goosefs/ufs"
	"goosefs/ufs/frozen"

	"google.golang.org/grpc"
)

// Leader is what the service needs of its master. All but Cached fail on one that does not lead.
type Leader interface {
	// Confirm returns when the store is up to date.
	Confirm(ctx context.Context) error
	// Header is that of a command for the caller.
	Header(ctx context.Context) metastore.Header
	Propose(ctx context.Context, c writeback.Command, paths ...string) (*metastore.Result, error)
	Unmount(ctx context.Context, path string) error

	// Stat resolves a path, which it looks up in the source if it is not known.
	Stat(ctx context.Context, path string) (metastore.Resolution, error)
	// LoadTree makes all below a directory known. With sync it compares what is known, too.
	LoadTree(ctx context.Context, dir metastore.Resolution, sync bool) error
	// Flush waits for the changes that are pending at and below a path, unless they are stuck.
	Flush(ctx context.Context, path string) error
	// Read runs calls that do not change the under file system of a mount.
	Read(ctx context.Context, m metastore.Mount, read func(context.Context, ufs.UFS) error) error
	// Copy has the store copy a version over target, and brings the copy into the namespace with the rights of the file like.
	Copy(ctx context.Context, from ufs.Object, target metastore.Resolution, like *metastore.Inode) error
	// Cached reports whether workers hold all of a file.
	Cached(file *metastore.Inode) bool
}

// Service serves the calls of [clusterpb.SnapshotsServer] and [clusterpb.SnapshotChecksServer].
type Service struct {
	clusterpb.UnimplementedSnapshotsServer
	clusterpb.UnimplementedSnapshotChecksServer
	Store     *metastore.Store
	Leader    Leader
	Access    *access.Checker
	BlockSize int64 // of the files

	adding sync.Mutex // held from the check of the limits until the mount counts
}

func errorf(p string, errno syscall.Errno, format string, args ...any) error {
	return &metastore.Error{Text: fmt.Sprintf(format, args...), Err: &fs.PathError{Op: "snapshot", Path: p, Err: errno}}
}

// Refuse returns the error of a change in a mount, if that is a snapshot or their directory.
func Refuse(m metastore.Mount, p string) error {
	if !frozen.IsSnapshot(m.UFS) {
		return nil
	}
	return errorf(p, syscall.EROFS, "%s cannot be changed: snapshots are made by goosefs snapshot create, and removed by goosefs snapshot rm", p)
}

// SourceOf returns the mount that has the bytes of a name in a mount, and the name there. These are the arguments, unless m is a snapshot
// whose source is mounted.
func SourceOf(store *metastore.Store, m metastore.Mount, name string) (metastore.Mount, string) {
	if !frozen.IsSnapshot(m.UFS) {
		return m, name
	}
	s := frozen.SnapshotOf(m.UFS, m.Options)
	if s.ID == "" {
		return m, name
	}
	source := store.MountAt(s.Mount)
	if source.Path != s.Mount || checksumOf(source) != s.Source {
		return m, name
	}
	return source, path.Join(below(s.Tree, s.Mount), name)
}

// checksumOf stands for the URI of a mount, but for its password.
func checksumOf(m metastore.Mount) string {
	sum := sha256.Sum256([]byte(strings.TrimRight(secrets.MaskURI(m.UFS), "/")))
	return hex.EncodeToString(sum[:8])
}

// below returns a path relative to a directory that it is in.
func below(p, dir string) string { return strings.TrimPrefix(strings.TrimPrefix(p, dir), "/") }

// read returns the entries of a complete snapshot.
func (s *Service) read(ctx context.Context, name string) (*metastore.Subtree, error) {
	at, err := frozen.SnapshotPath(name)
	if err == nil {
		err = s.Leader.Confirm(ctx)
	}
	if err != nil {
		return nil, err
	}
	tree, err := s.Store.Subtree(at)
	switch {
	case err != nil:
		return nil, err
	case tree.Mount.Path != at || !frozen.IsSnapshot(tree.Mount.UFS):
		return nil, errorf(at, syscall.ENOENT, "There is no snapshot %s: goosefs snapshot ls lists them", name)
	case !tree.Mount.ReadOnly:
		return nil, errIncomplete(at)
	}
	return tree, nil
}

func errNoSource(snapshot metastore.Mount) error {
	return errorf(snapshot.Path, syscall.EIO, "The source of the snapshot %s is not mounted: mount it at %s again",
		path.Base(snapshot.Path), frozen.SnapshotOf(snapshot.UFS, snapshot.Options).Mount)
}

func errIncomplete(at string) error {
	return errorf(at, syscall.EBUSY, "The snapshot %[1]s is incomplete. Unless it is being made, run: goosefs snapshot rm %[1]s", path.Base(at))
}

// walk calls visit for the root of a subtree and what is below it, each directory before its entries. visit says whether to go on below.
func walk(tree *metastore.Subtree, visit func(rel string, n *metastore.Inode) bool) {
	var enter func(rel string, n *metastore.Inode)
	enter = func(rel string, n *metastore.Inode) {
		if !visit(rel, n) || !n.Dir {
			return
		}
		if rel != "" {
			rel += "/"
		}
		for child := range tree.Children(n.ID) {
			enter(rel+child.Name, child)
		}
	}
	enter("", tree.Inode)
}

const partSize = 256 << 10

// ExportSnapshot sends the list of a snapshot.
func (s *Service) ExportSnapshot(req *clusterpb.SnapshotName, stream grpc.ServerStreamingServer[clusterpb.SnapshotListPart]) error {
	tree, err := s.read(stream.Context(), req.GetName())
	if err != nil {
		return err
	}
	parts := bufio.NewWriterSize(partSender{stream}, partSize)
	if err := writeList(parts, tree); err != nil {
		return err
	}
	return parts.Flush()
}

type partSender struct {
	stream grpc.ServerStreamingServer[clusterpb.SnapshotListPart]
}

func (p partSender) Write(data []byte) (int, error) {
	return len(data), p.stream.Send(&clusterpb.SnapshotListPart{Data: bytes.Clone(data)})
}

// RestoreFile has the store copy a file of a snapshot. It does so only where the store is known to have what the namespace has at the
// target, and on the condition of that version. Everywhere else it answers ENOTSUP, and the caller writes the file.
func (s *Service) RestoreFile(ctx context.Context, req *clusterpb.RestoreFileRequest) (*clusterpb.RestoredFile, error) {
	if err := s.Leader.Confirm(ctx); err != nil {
		return nil, err
	}
	from, err := s.Store.Resolve(req.GetPath())
	if err != nil {
		return nil, err
	}
	if from.Inode == nil || from.Inode.Dir || from.Inode.Symlink != "" || !frozen.IsSnapshot(from.Mount.UFS) {
		return nil, errorf(from.Path, syscall.EINVAL, "%s is no file of a snapshot", from.Path)
	}
	to, err := s.Leader.Stat(ctx, req.GetTarget())
	if err != nil {
		return nil, err
	}
	dir, err := s.Store.Resolve(path.Dir(to.Path))
	if err != nil {
		return nil, err
	}
	source, name := SourceOf(s.Store, from.Mount, from.Rel)
	switch old := to.Inode; {
	case old != nil && old.ID != req.GetReplaces():
		return nil, errorf(to.Path, syscall.EEXIST, "%s has been written meanwhile", to.Path)
	case source.ID != to.Mount.ID, from.Inode.Length == 0, to.Pending, dir.Inode == nil || !dir.Inode.Dir || dir.Inode.Persistence != metastore.Persisted,
		old != nil && (old.Dir || old.Symlink != "" || old.Linked || old.Persistence != metastore.Persisted):
		return nil, errorf(to.Path, syscall.ENOTSUP, "The store cannot copy %s to %s", from.Path, to.Path)
	}
	return &clusterpb.RestoredFile{}, s.Leader.Copy(ctx, ufs.Object{Name: name, Version: ufs.Version(from.Inode.Version)}, to, from.Inode)
}

// FindOmitted reports which of some files, all missing from a snapshot, were in its bucket at its instant. A snapshot is made from listings,
// and a store's pages can skip keys, so a rollback asks this before it deletes. Other sources keep no evidence.
func (s *Service) FindOmitted(ctx context.Context, req *clusterpb.FindOmittedRequest) (*clusterpb.OmittedFiles, error) {
	if err := s.Leader.Confirm(ctx); err != nil {
		return nil, err
	}
	top, err := s.Store.Resolve(req.GetPath())
	if err != nil {
		return nil, err
	}
	if !frozen.IsSnapshot(top.Mount.UFS) || top.Mount.Path == frozen.SnapshotDir {
		return nil, errorf(top.Path, syscall.EINVAL, "%s is in no snapshot", top.Path)
	}
	of := frozen.SnapshotOf(top.Mount.UFS, top.Mount.Options)
	source, dir := SourceOf(s.Store, top.Mount, top.Rel)
	if frozen.IsSnapshot(source.UFS) {
		return nil, errNoSource(top.Mount)
	}
	var names []string
	for _, name := range req.GetNames() {
		p := path.Join(top.Path, string(name))
		if !metastore.PathBelow(p, top.Path) {
			return nil, errorf(top.Path, syscall.EINVAL, "%q is not below %s", name, top.Path)
		}
		names = append(names, path.Join(dir, below(p, top.Path)))
	}
	existed, expiry := make([]bool, len(names)), ""
	err = s.Leader.Read(ctx, source, func(ctx context.Context, u ufs.UFS) (err error) {
		switch b, is := u.(bucket); {
		case is && of.Instant.IsZero():
			existed, err = b.ExistedAround(ctx, names, of.Created)
		case is:
			if existed, err = b.ExistedAt(ctx, names, of.Instant); err == nil {
				expiry, err = b.MayHaveExpired(ctx, names, of.Created.Sub(of.Instant))
			}
		}
		return err
	})
	if err != nil {
		return nil, errorf(top.Path, syscall.EIO, "%v", err)
	}
	return &clusterpb.OmittedFiles{Existed: existed, Expiry: expiry}, nil
}
