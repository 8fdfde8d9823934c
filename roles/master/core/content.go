package core

import (
	"bytes"
	"context"
	"encoding/binary"
	"log/slog"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/secrets"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/access"
	"goosefs/roles/master/snapshots"
	"goosefs/ufs"

	"google.golang.org/protobuf/proto"
)

// CheckContent is why the log does not take bytes for the file at a path.
func (co *Core) CheckContent(p string, content []byte, persist bool) error {
	var why string
	switch {
	case len(content) == 0:
		return nil
	case len(content) > metastore.MaxContent:
		why = "it is too long"
	case !persist:
		why = "no under file system will take it over"
	case co.Store.ContentBytes()+int64(len(content)) > co.Options.ContentBytes:
		why = "too many files wait to be persisted"
	case !co.Workers.AnyLive():
		why = "there is no worker"
	default:
		return nil
	}
	return &metastore.Error{Text: "The masters do not keep the bytes of " + p + ": " + why, Err: metastore.PathError("publish", p, syscall.ENOTSUP)}
}

// FirstLostBlock finds the first block of a file of which nothing is left anywhere.
func (co *Core) FirstLostBlock(n *metastore.Inode, now time.Time) (index int64, found bool) {
	if n.Patched {
		return 0, co.lostPart(n.ID, now)
	}
	index, found = co.Workers.FirstLostBlock(n, now)
	if !found || co.Store.Content(n.ID) != nil {
		return 0, false
	}
	latest, _, err := co.Store.Get(n.ID) // the content goes when the file is persisted
	return index, err == nil && latest.Persistence != metastore.Persisted
}

// lostPart says whether a patched version has bytes of which nothing is left anywhere.
func (co *Core) lostPart(version int64, now time.Time) bool {
	return slices.ContainsFunc(co.Store.Parts(version), func(p metastore.Part) bool {
		_, lost := co.Workers.FirstLostBlock(InodeOfPart(p), now)
		return lost
	})
}

func InodeOfPart(p metastore.Part) *metastore.Inode {
	n := &metastore.Inode{ID: p.ID, Length: p.Length, BlockSize: p.BlockSize, Completed: true, Persistence: metastore.ToBePersisted}
	if p.Stored {
		n.Persistence = metastore.Persisted
	}
	return n
}

// CheckBytes is why new bytes for a path are refused. E2BIG says to write them to workers.
func (co *Core) CheckBytes(p string, b *clusterpb.NewBytes, persist bool) error {
	if err := co.CheckContent(p, b.GetContent(), persist); err != nil {
		return &metastore.Error{Text: err.Error(), Err: metastore.PathError("write", p, syscall.E2BIG)}
	}
	return co.Workers.CheckLength(p, b.GetId(), RoundBlockSize(0, co.Options.BlockSize), b.GetSize())
}

// checksumXattr holds the id of a version, and the type and value of the checksum that its writer sent. Later versions inherit the
// attribute but have other ids, so they show no checksum. Its prefix keeps it out of the source.
const checksumXattr = "goosefs.checksum"

func checksumPrefix(file int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(file)) }

// keepChecksum stores the checksum, if any, with which a client is about to complete a file.
func (co *Core) keepChecksum(ctx context.Context, r metastore.Resolution, o *pb.CompleteFilePOptions) error {
	if o == nil || o.CrcType == nil || o.CrcValue == nil {
		return nil
	}
	value := binary.BigEndian.AppendUint32(append(checksumPrefix(r.Inode.ID), byte(o.GetCrcType())), uint32(o.GetCrcValue()))
	_, err := co.Propose(ctx, metastore.SetAttribute{
		Header: co.Header(), Path: r.Path, IfID: r.Inode.ID, SetXattr: map[string][]byte{checksumXattr: value},
		FromSource: true, // which leaves the change time alone
	})
	return err
}

// withChecksum returns the attributes of an inode, with its checksum in the form that GooseFS's clients expect.
func withChecksum(n *metastore.Inode) map[string][]byte {
	stored := n.Xattr[checksumXattr]
	if stored == nil {
		return n.Xattr
	}
	shown := maps.Clone(n.Xattr)
	delete(shown, checksumXattr)
	if sum, current := bytes.CutPrefix(stored, checksumPrefix(n.ID)); current && n.Completed && len(sum) > 0 {
		shown[wire.ChecksumTypeXattr], shown[wire.ChecksumValueXattr] = sum[:1], sum[1:]
	}
	return shown
}

// PlaceOfPart is what a client tells a worker, as the path in the under file system, to write a part there. No file can have that path.
func PlaceOfPart(m metastore.Mount, id int64) string {
	return TrimSlash(secrets.MaskURI(m.UFS)) + "/" + ufs.Staged(strconv.FormatInt(id, 10)+"/part", id)
}

// PartDestination is the destination for such a place, given by its name in the mount; nil if no part is awaited there.
func (co *Core) PartDestination(mount metastore.Mount, name string) *clusterpb.FileSource {
	number, _, _ := strings.Cut(name, "/")
	id, err := strconv.ParseInt(number, 10, 64)
	if err != nil || name != ufs.Staged(number+"/part", id) || co.Guard.ReadOnly(mount) {
		return nil
	}
	r := co.Store.RecordOf(id, metastore.Upload)
	if r == nil || r.Multipart == 0 || r.Mount != mount.ID || r.Receipt != "" || !co.Store.Reserved(id) {
		return nil
	}
	source := co.SourceOf(&metastore.Inode{ID: id, Persistence: metastore.ToBePersisted}, path.Join(mount.Path, r.Name), mount, r.Name)
	source.Upload = r.Upload
	return source
}

// SourceOf describes a file to a worker. name is its place in the under file system.
func (co *Core) SourceOf(n *metastore.Inode, path string, mount metastore.Mount, name string) *clusterpb.FileSource {
	mount, name = snapshots.SourceOf(co.Store, mount, name)
	uri, options, locked := co.Sources.ForWorkers(mount)
	source := &clusterpb.FileSource{
		FileId: n.ID, Path: path, Ufs: uri, Options: options, Name: name, MountId: mount.ID,
		Version: n.Version, Length: n.Length, BlockSize: n.BlockSize, Persisted: Persisted(*n),
		Mode: uint32(access.UFSMode(n)), Writing: !n.Completed, Through: !n.Completed && n.Persistence == metastore.ToBePersisted,
	}
	if locked && !source.Persisted && !source.Through { // only the cache has it, which needs no credentials
		source.MountId = 0
	}
	if n.Patched {
		source.Patched, _ = proto.Marshal(&pb.FileInfo{FileId: &n.ID, Path: &path, Length: &n.Length, BlockSizeBytes: &n.BlockSize, Patched: &n.Patched}) // all is optional
	}
	if BlocksListed(n) {
		source.Owners = co.Workers.Owners(n.ID, n.Length, n.BlockSize, co.Options.StripeSize)
	}
	return source
}

// UnansweredCuts are the patches under way that shorten a file. Their answer waits until other mounts have published their appended bytes.
// So those must not wait for that answer, and a demand names the patches that are applied.
type UnansweredCuts struct {
	files sync.Map // the file's number, by the id of the patch
}

// Add notes a patch until its call ends.
func (u *UnansweredCuts) Add(call context.Context, id, file int64) {
	u.files.Store(id, file)
	context.AfterFunc(call, func() { u.files.Delete(id) })
}

func (u *UnansweredCuts) Of(file int64) (ids []int64) {
	for id, number := range u.files.Range {
		if number == file {
			ids = append(ids, id.(int64))
		}
	}
	return ids
}

// rivalCuts logs and counts the patches by which one host that has written a whole file cuts off the rest of another host's longer
// version. No call fails for that, so this is the only trace of the lost bytes. fuse/draft/rival.go has the conditions.
type rivalCuts struct {
	count, bytes atomic.Int64
}

// Record is called with a file before and after an applied cut.
func (r *rivalCuts) Record(log *slog.Logger, before metastore.File, after *metastore.Inode) {
	if lost := before.Length - after.Length; lost > 0 && after.Revision == before.Revision+1 { // otherwise the call was a repetition
		r.count.Add(1)
		r.bytes.Add(lost)
		log.Warn("two hosts have each written a whole file: the later one has cut off the rest of the other", "path", before.Path, "lost", lost)
	}
}
