package core

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"sort"
	"sync"
	"syscall"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/metasync"
	"goosefs/roles/master/writeback"
)

func (co *Core) CreateFile(ctx context.Context, create metastore.CreateFile, o *pb.CreateFilePOptions) (*pb.FileInfo, error) {
	max := metasync.CachedOnly
	if !co.Applied(create.OpID) {
		// A file that is only in the under file system so far is in the way as well. One that will be written there must
		// not replace it, so then what is known is not enough.
		max = co.Settings.MaxAgeFor(create.Path, o.GetCommonOptions())
		if create.Persisted {
			max = 0
		}
	}
	r, err := co.StatNew(ctx, create.Path, max, o.GetWriteType())
	if err != nil {
		return nil, err
	}
	kind := o.GetWriteType()
	if kind == pb.WritePType_UNSPECIFIED_WRITE_TYPE && !co.Guard.ReadOnly(r.Mount) {
		kind = co.Settings.unchosenType(r.Path)
		create.Withheld = Persists(kind)
	}
	persists := Persists(kind)
	if persists {
		if err := cmp.Or(CheckHasSource(co.Store, "create", r.Path, kind), co.CheckName("create", r.Path, false)); err != nil {
			return nil, err
		}
	}
	if create.Persisted {
		if err := co.makeParents(ctx, r, create); err != nil {
			return nil, err
		}
	}
	result, err := co.Change(ctx, writeback.Change{
		Path: create.Path, Header: create.Header, CacheOnly: !persists, Touched: r.Missing(),
		Adds:    o.GetWriteType() == pb.WritePType_ASYNC_THROUGH || create.Withheld,
		Command: func(h metastore.Header) writeback.Command { create.Header = h; return create },
	})
	if err != nil {
		return nil, err
	}
	if IsWriteThrough(r) && r.Inode.ID != result.Inode.ID {
		co.abandon(ctx, r.Inode.ID) // the unfinished copy that it replaces
	}
	if t := co.CurrentTerm(); t != nil && o.GetWriteType() == pb.WritePType_ASYNC_THROUGH {
		t.async.add(result.Inode.ID)
	}
	r, err = co.Store.Resolve(result.Path)
	if err != nil {
		return nil, err
	}
	return co.FileInfo(&result.Inode, result.Path, r.Mount, r.UFSPath), nil
}

// makeParents makes the directories above r in the under file system that it has not got, for from now on they are called persisted.
func (co *Core) makeParents(ctx context.Context, r metastore.Resolution, c metastore.CreateFile) error {
	missing := len(r.Missing()) - 1
	switch {
	case r.Inode != nil || r.Mount.ID == 0 || r.Mount.ReadOnly || !r.Deepest.Dir:
		return nil // the command says why not
	case missing > 0 && !c.Recursive, missing == 0 && (r.Deepest.Persistence != metastore.NotPersisted || r.Deepest.MountID != 0):
		return nil
	}
	dir := metastore.CreateDirectory{Header: c.Header, Path: path.Dir(r.Path), Recursive: true, AllowExists: true, Persisted: true}
	dir.OpID, r.Path = metastore.OpID{}, dir.Path
	if err := co.mkdir(ctx, dir, r, true); err != nil {
		return fmt.Errorf("cannot make the folder of %s in the under file system: %w", c.Path, err)
	}
	return nil
}

// blockUnit is what workers keep and check as one: a file's blocks are whole ones.
const blockUnit = 64 << 10

// RoundBlockSize is the block size of a new file for which a client wants one: a little more, if that is not whole units. Clients go by what
// they are answered. 0 is the default.
func RoundBlockSize(wanted, otherwise int64) int64 {
	wanted = cmp.Or(wanted, otherwise)
	if wanted <= 0 || wanted > MaxBlock {
		return wanted // the command refuses what is negative
	}
	return (wanted + blockUnit - 1) / blockUnit * blockUnit
}

// MaxBlock keeps arithmetic on blocks from overflowing.
const MaxBlock = 1 << 50

// WritesThrough says whether a write type puts the file into the under file system before it is complete.
func WritesThrough(t pb.WritePType) bool {
	return t == pb.WritePType_CACHE_THROUGH || t == pb.WritePType_THROUGH
}

// CreateDirectory makes a directory, and has the under file system follow if the write type says so.
func (co *Core) CreateDirectory(ctx context.Context, req *pb.CreateDirectoryPRequest) (*pb.CreateDirectoryPResponse, error) {
	if _, err := co.Leads(); err != nil {
		return nil, err
	}
	if err := Nameable("mkdir", req.GetPath()); err != nil {
		return nil, err
	}
	o := req.GetOptions()
	create := metastore.CreateDirectory{
		Header: co.HeaderOf(ctx, o.GetCommonOptions()), Path: req.GetPath(), Mode: ModeOf(o.GetMode()),
		Recursive: o.GetRecursive(), AllowExists: o.GetAllowExists(),
	}
	max := metasync.CachedOnly
	if !co.Applied(create.OpID) {
		max = co.Settings.MaxAgeFor(create.Path, o.GetCommonOptions()) // one that is only in the under file system so far is in the way as well
	}
	kind := o.GetWriteType()
	if Persists(kind) && wire.WriteWishOf(ctx) != (wire.WriteWish{}) { // the request's type then only says that the directory is stored
		kind = co.Settings.WriteType(ctx, path.Dir(path.Clean(create.Path)), kind)
	}
	r, err := co.StatNew(ctx, create.Path, max, kind)
	if err != nil {
		return nil, err
	}
	if co.Options.ReadOnly && r.Mount.ID != 0 && r.Inode != nil && r.Inode.Dir && create.AllowExists {
		return &pb.CreateDirectoryPResponse{}, nil
	}
	create.Persisted = Persists(o.GetWriteType()) && r.Mount.ID != 0
	if create.Persisted && r.Inode == nil {
		if err := co.CheckName("mkdir", r.Path, true); err != nil {
			return nil, err
		}
	}
	return &pb.CreateDirectoryPResponse{}, co.mkdir(ctx, create, r, kind != pb.WritePType_ASYNC_THROUGH)
}

// mkdir applies the command, whose path was r.
func (co *Core) mkdir(ctx context.Context, c metastore.CreateDirectory, r metastore.Resolution, wait bool) error {
	_, err := co.Change(ctx, writeback.Change{
		Path: c.Path, Header: c.Header, Wait: wait, CacheOnly: !c.Persisted, Touched: r.Missing(),
		Command: func(h metastore.Header) writeback.Command { c.Header = h; return c },
	})
	return err
}

// CreateSymlink makes a symbolic link. An under file system that has links gets it too, unless the write type only caches.
func (co *Core) CreateSymlink(ctx context.Context, req *pb.CreateSymlinkPRequest) (*pb.CreateSymlinkPResponse, error) {
	if _, err := co.Leads(); err != nil {
		return nil, err
	}
	if err := Nameable("symlink", req.GetLink()); err != nil {
		return nil, err
	}
	o := req.GetOptions()
	create := metastore.CreateSymlink{
		Header: co.HeaderOf(ctx, o.GetCommonOptions()), Path: req.GetLink(), Target: o.GetTarget(), Mode: ModeOf(o.GetMode()), Recursive: o.GetCreateParent(),
	}
	max := metasync.CachedOnly
	if !co.Applied(create.OpID) {
		max = co.Settings.MaxAgeFor(create.Path, o.GetCommonOptions()) // a file that is only in the under file system so far is in the way as well
	}
	r, err := co.Metadata.Stat(ctx, create.Path, max)
	if err != nil {
		return nil, err
	}
	otherwise := pb.WritePType_CACHE_THROUGH
	if r.Mount.ID == 0 { // only here does the request's own type count
		otherwise = cmp.Or(o.GetWriteType(), otherwise)
	}
	kind := co.Settings.WriteType(ctx, path.Dir(r.Path), otherwise)
	persists := Persists(kind) && !wire.IsSpecial(create.Target)
	if persists {
		if err := cmp.Or(CheckHasSource(co.Store, "symlink", r.Path, kind), co.CheckName("symlink", r.Path, false)); err != nil {
			return nil, err
		}
	}
	_, err = co.Change(ctx, writeback.Change{
		Path: create.Path, Header: create.Header, CacheOnly: !persists, Wait: WritesThrough(kind),
		Touched: r.Missing(),
		Command: func(h metastore.Header) writeback.Command { create.Header = h; return create },
	})
	return &pb.CreateSymlinkPResponse{}, err
}

// LinkError refuses to do with a link what is done with bytes.
func LinkError(op, p, target string) error {
	return &metastore.Error{
		Text: p + " is a symbolic link to " + target + ": use the path of its target",
		Err:  metastore.PathError(op, p, syscall.EINVAL),
	}
}

// maxBlocksPerFile is how many blocks a file can have: the ids of more would be those of other files.
const maxBlocksPerFile = wire.BlockMask

// CompleteFile gives a file its length; from now on it can be read. Of one that is written through, the under file system must have
// all bytes by now, and gives them their name. Of one that is only cached, the blocks that workers hold must be as long as the file says.
func (co *Core) CompleteFile(ctx context.Context, req *pb.CompleteFilePRequest) (*pb.CompleteFilePResponse, error) {
	t, err := co.Leads()
	if err != nil {
		return nil, err
	}
	o := req.GetOptions()
	complete := metastore.CompleteFile{
		Header: co.HeaderWith(o.GetCommonOptions()), Path: req.GetPath(), IfID: req.GetInodeId(), Length: o.GetUfsLength(), Persistence: metastore.NotPersisted,
	}
	if o.GetAsyncPersistOptions() != nil {
		complete.Persistence = metastore.ToBePersisted
	}
	r, err := co.Store.Resolve(complete.Path)
	if err != nil {
		return nil, err
	}
	if r.Inode != nil && !r.Inode.Completed {
		if err := co.Settings.CheckQuota(ctx, r.Path, complete.Length); err != nil {
			return nil, err
		}
	}
	unchosen := r.Inode != nil && r.Inode.Withheld && !IsWriteThrough(r)
	if unchosen {
		complete.Persistence = metastore.ToBePersisted
	}
	if r.Mount.ID == 0 {
		complete.Persistence = metastore.NotPersisted // it was created to be only cached
	}
	switch {
	case r.Inode != nil && complete.IfID != 0 && r.Inode.ID != complete.IfID: // the command says so
	case r.Inode != nil && !r.Inode.Completed && (complete.Length < 0 || (complete.Length-1)/maxBlocksPerFile >= r.Inode.BlockSize):
		return nil, &metastore.Error{
			Text: fmt.Sprintf("Invalid file length %d: %s has blocks of %d bytes, at most %d of them; use larger blocks", complete.Length, r.Path, r.Inode.BlockSize, maxBlocksPerFile),
			Err:  metastore.PathError("complete", r.Path, syscall.EINVAL),
		}
	case o.GetForcePersisted() && co.MayFallBack(r):
		return nil, metastore.NewError("complete", r.Path, syscall.EINVAL, "The under file system has not received %s: write it again", r.Path)
	case IsWriteThrough(r):
		if err := t.Writeback.CheckUpload(r, complete.Length); err != nil {
			return nil, cmp.Or(co.Confirm(ctx), err) // the worker may have told a newer leader
		}
		co.Workers.FreeWrongLength(r.Inode.ID, r.Inode.BlockSize, complete.Length)
	case r.Inode != nil && !r.Inode.Dir && !r.Inode.Completed && complete.Length >= 0:
		if err := co.Workers.CheckLength(r.Path, r.Inode.ID, r.Inode.BlockSize, complete.Length); err != nil {
			return nil, err
		}
		co.Workers.FreeWrongLength(r.Inode.ID, r.Inode.BlockSize, complete.Length)
	}
	if wait := PersistDelay(o.GetAsyncPersistOptions()); wait > 0 && r.Inode != nil {
		t.Writeback.Delay(r.Inode.ID, wait)
	}
	if r.Inode != nil && complete.IfID == 0 && !co.Applied(complete.OpID) {
		complete.IfID = r.Inode.ID // which has been checked
	}
	if r.Inode != nil && !r.Inode.Completed && r.Inode.ID == complete.IfID {
		t.async.remove(r.Inode.ID)
		if err := co.keepChecksum(ctx, r, o); err != nil {
			return nil, err
		}
	}
	through := IsWriteThrough(r)
	_, err = co.Change(ctx, writeback.Change{
		Path: complete.Path, Header: complete.Header, Wait: through, CacheOnly: !through && complete.Persistence == metastore.NotPersisted,
		Touched: []string{r.Path}, Command: func(h metastore.Header) writeback.Command { complete.Header = h; return complete },
	})
	if metastore.ErrnoOf(err) == syscall.EBUSY && t.Writeback.LandedLate(complete.IfID) { // the writer tries again
		if n, _, gone := co.Store.Get(complete.IfID); gone == nil && n.Completed && n.Length == complete.Length {
			err = nil
		}
	}
	if err == nil && unchosen && WritesThrough(co.Settings.unchosenType(r.Path)) {
		err = co.AwaitFile(ctx, r.Inode.ID, r.Path)
	}
	if err != nil {
		return nil, err
	}
	return &pb.CompleteFilePResponse{}, nil
}

// IsWriteThrough says whether a file is to be in its under file system when it is complete.
func IsWriteThrough(r metastore.Resolution) bool {
	return r.Inode != nil && !r.Inode.Completed && r.Inode.Persistence == metastore.ToBePersisted && r.Mount.ID != 0
}

const (
	reserveStep = 64        // ids that one client gets at once
	reserveKept = time.Hour // how long this master hands out ids of one group: whoever gets one has time to use it
)

// reservations hands out file ids, of groups that the log reserved for this master.
type reservations struct {
	mu struct {
		sync.Mutex
		next  int64
		left  int
		since time.Time
		given []holding // by id; the oldest are forgotten
	}
}

// holding is the reserveStep ids from first on, which a user was given.
type holding struct {
	first int64
	user  string
}

const holdingsKept = 1 << 16

// holderOf is the user that was given an id; "" if nobody has got it yet. It is not known if another master gave it, or if the caller
// could have used any name.
func (r *reservations) holderOf(id int64) (user string, known bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	step := metastore.NextReserved(0)
	if id >= r.mu.next && id < r.mu.next+int64(r.mu.left)*step {
		return "", true
	}
	i := sort.Search(len(r.mu.given), func(i int) bool { return id < r.mu.given[i].first+reserveStep*step })
	if i == len(r.mu.given) || id < r.mu.given[i].first {
		return "", false
	}
	return r.mu.given[i].user, true
}

// Reserve gives a client ids for files that it will write.
func (co *Core) Reserve(ctx context.Context) (*clusterpb.ReservedIDs, error) {
	t, err := co.Leads()
	if err != nil {
		return nil, err
	}
	r := &co.reservations
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.left < reserveStep || time.Since(r.mu.since) > reserveKept {
		t.Keeper.Table.Record(ctx) // the next leader has to wait for these mounts
		result, err := co.Propose(ctx, metastore.ReserveIDs{Header: co.Header()})
		if err != nil {
			return nil, err
		}
		r.mu.next, r.mu.left, r.mu.since = result.Reserved, metastore.ReservedIDs, time.Now()
	}
	if id, _ := auth.Of(ctx); id.Verified() || id.Limited {
		r.mu.given = append(r.mu.given[max(0, len(r.mu.given)-holdingsKept):], holding{r.mu.next, id.User})
	}
	reply := &clusterpb.ReservedIDs{ClusterId: co.History.Cluster(), BlockSize: RoundBlockSize(0, co.Options.BlockSize)}
	for range reserveStep {
		reply.Ids = append(reply.Ids, r.mu.next)
		r.mu.next = metastore.NextReserved(r.mu.next)
	}
	r.mu.left -= reserveStep
	return reply, nil
}
