package client

import (
	"cmp"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
)

// Info is what the masters know of a file, a directory or a symbolic link.
type Info struct {
	Path, Name                  string
	ID                          int64 // of this version of the file: a changed file has another id
	Dir                         bool
	Symlink                     string // what a link leads to, as it was given; empty for what is none
	Length                      int64  // bytes, of a link those of its target's text; 0 for directories
	BlockSize                   int64
	Mode                        uint32 // permission bits
	Owner, Group                string
	Created, Modified, Accessed time.Time
	Changed                     time.Time // of the last change of any kind; zero: that is Modified
	Completed                   bool
	Cacheable                   bool
	ReadPolicy                  ReadPolicy // of its namespace; 0 if that has none
	Persistence                 string     // NOT_PERSISTED, TO_BE_PERSISTED, PERSISTED, LOST
	Percent                     int        // of its bytes in the cache
	MountID                     int64
	MountPoint                  bool   // this directory is where an under file system is mounted
	UFSPath                     string // where it is in the under file system; empty if nowhere
	Fingerprint                 string // of the object in the under file system
	Blocks                      []Block
	Xattr                       map[string][]byte
	ACL                         []ACLEntry // whole; nil where the mode says all of it
	DefaultACL                  []ACLEntry // what is made in this directory inherits it

	// FollowedLink is the target of a symbolic link in a writable folder, which is described as what it leads to. It is relative, or a path
	// of the namespace.
	FollowedLink string `json:",omitempty"`

	// ClusterID is the cluster that ID and Number belong to. In another one, reads and writes under them fail with ESTALE.
	ClusterID string `json:"-"`

	Number    int64 // see [Info.FileNumber]; 0 stands for ID
	Revision  int64 // rises with each change of the file's bytes
	Emptied   int64 // the revision at which it was last emptied; 0: never
	Rewritten bool  // it has been changed, and has only bytes of rewrites: see [Patch]
	Patched   bool  // the version consists of pieces of others
	Links     int   // names that the file has, if it has had several
	Gone      bool  // it has no name any more, see [FS.Find]
	ReadOnly  bool  // it is in a read-only mount

	Description []byte `json:"-"` // see [Info.Object]

	capability *pb.Capability // for workers, which then need not ask the masters whether this user may read it; mostly nil
}

// FileNumber is what a file is known by in all its versions and under all its names.
func (i Info) FileNumber() int64 { return cmp.Or(i.Number, i.ID) }

// Omitted says which entries of a directory its under file system has that are not shown, and why; "" if all are.
func (i Info) Omitted() string { return string(i.Xattr["goosefs.omitted"]) }

// Block returns the block of a file with the given index, without its locations.
func (i Info) Block(index int64) Block {
	size := i.blockSize()
	return Block{ID: wire.BlockID(i.ID, index), Offset: index * size, Length: min(size, i.Length-index*size)}
}

// blockSize is the size of all blocks but the last. A file of unknown block size has one block.
func (i Info) blockSize() int64 {
	if i.BlockSize <= 0 {
		return i.Length
	}
	return i.BlockSize
}

// Block is a piece of a file that is cached as one.
type Block struct {
	ID, Offset, Length int64
	Locations          []Location // the worker that has it or should, first
}

// Location is a worker that holds a block or, where Tier is empty, is the one to ask for it.
type Location struct {
	WorkerID int64
	Host     string
	Port     int
	Tier     string // MEM, SSD, HDD
	Socket   string // path on its host where it hands descriptors out; told at a file's first block only
	Near     bool   // what it holds is a near copy: only for readers on its host, and evicted first
}

// Cached says if the location holds bytes of the block now.
func (l Location) Cached() bool { return l.Tier != "" }

// MountPoint is an entry of the mount table.
type MountPoint struct {
	Path, UFS, Type  string // Type: web, local, …
	Capacity, Used   int64  // bytes; -1 unknown
	ReadOnly, Shared bool
	Options          map[string]string
	ID               int64
}

// Worker is a worker as the masters know it.
type Worker struct {
	ID          int64
	Host        string
	Port        int
	Live        bool
	LastContact time.Duration // ago
	Started     time.Time
	Tiers       []Tier
	Shares      []ShareUsage
	Blocks      int64
	Node        string    // the host that it is on, by the name that processes there tell
	Socket      string    // path on that host where it hands descriptors out
	Since       time.Time // it counts what follows: since it started, or since it was told to begin anew
	// Bytes.
	FromCache, FromUFS int64
	Evicted, Damaged   int64 // blocks, chunks

	// It was told to leave the cluster. Then OnlyHere counts the blocks that it has yet to hand on, and Stuck is why it cannot;
	// Left says that it may be stopped.
	Leaves, Left bool
	OnlyHere     int64
	Stuck        string

	Silent bool                           // it is connected, but its reports are overdue
	Unfit  bool                           // no folder of its tiers is in service
	Disks  []*clusterpb.WorkerHealth_Disk // its folders that are out of service

	Written       int64         // bytes from clients
	Failed, Reads int64         // reads and writes of blocks that failed; reads of blocks
	ReadTime      time.Duration // that those reads took together
	Traffic       wire.Hits     // without what clients read from its disks
	Fetches       int64         // requests to sources in flight
}

// Avoided reports whether a worker that lives is asked only if no other one can serve.
func (w Worker) Avoided() bool { return w.Silent || w.Unfit }

// Tier is one kind of storage of a worker.
type Tier struct {
	Alias       string // MEM, SSD, HDD
	Quota, Used int64  // bytes
	Failed      []string
	Evictable   int64   // of Used: what gives way to new data
	High, Low   float64 // watermarks, as shares of Quota
}

// Cluster is what one master says about all of them.
type Cluster struct {
	Leader     string // host:port; empty if that master knows none
	Masters    []Master
	Version    string
	AnsweredBy string
	Started    time.Time // the answering master
	Now        time.Time // by its clock
	Term       uint64
	Applied    uint64
	SafeMode   bool
	Files      int64
	Dirs       int64
	WebPort    int

	ID       string   // random, made with the cluster: file ids mean nothing in another one
	Problems []string // of masters, a line each
	Hints    []string // about security, a line each
	Full     bool     // the journal's disk of the answering master

	Recovered time.Time // when the cluster was last recovered from one master; zero: never

	Release string // of the answering master's program
	Console string // the URL of its console; empty: it serves none
}

// Master is a member of the quorum.
type Master struct {
	Address, JournalAddress string
	Available, Leader       bool
	Learner                 bool // it has no vote yet
}

// StatOptions say how fresh an answer must be.
type StatOptions struct {
	Sync   bool          // compare with the under file system first
	MaxAge time.Duration // compare what was compared longer ago; 0: as the masters are configured; negative: nothing that is known
}

func (o StatOptions) acceptsCached() bool { return !o.Sync && o.MaxAge <= 0 }

// MkdirOptions: Recursive makes parents too, AllowExists takes an existing directory for success, CacheOnly leaves the
// under file system alone.
type MkdirOptions struct {
	Recursive, AllowExists, CacheOnly bool

	Mode uint32 // 0777 less the umask by default
}

// RemoveOptions: Recursive takes directories with all below, CacheOnly leaves the under file system alone, Unchecked
// removes a directory though the under file system may hold files in it that the masters do not know.
type RemoveOptions struct {
	Recursive, CacheOnly, Unchecked bool

	Quiet bool // the [Session] need not hear of it, if there is only one
}

// MountOptions of a new mount.
type MountOptions struct {
	ReadOnly, Shared bool
	Options          map[string]string
	Secrets          []string // names of options whose values masters show nobody
}

// infoOf reads a FileInfo as the masters send it.
func infoOf(p *pb.FileInfo) Info {
	i := Info{
		Path: p.GetPath(), Name: p.GetName(), ID: p.GetFileId(), Dir: p.GetFolder(), Symlink: p.GetSymlink(), FollowedLink: p.GetFollowedLink(),
		Length: p.GetLength(), BlockSize: p.GetBlockSizeBytes(),
		Mode: uint32(p.GetMode()), Owner: p.GetOwner(), Group: p.GetGroup(),
		Created: millis(p.GetCreationTimeMs()), Modified: millis(p.GetLastModificationTimeMs()), Accessed: millis(p.GetLastAccessTimeMs()),
		Completed: p.GetCompleted(), Cacheable: p.GetCacheable(), ReadPolicy: ReadPolicy(p.GetReadPolicy()), Persistence: p.GetPersistenceState(),
		Percent: int(p.GetInGooseFSPercentage()), MountID: p.GetMountId(), MountPoint: p.GetMountPoint(),
		UFSPath: p.GetUfsPath(), Fingerprint: p.GetUfsFingerprint(), Xattr: p.GetXattr(),
		ACL: beyondMode(aclOf(p.GetAcl())), DefaultACL: aclOf(p.GetDefaultAcl()),
		Emptied: p.GetEmptied(), Rewritten: p.GetRewritten(),
		Number: p.GetFileNumber(), Revision: p.GetRevision(), Patched: p.GetPatched(), Links: int(p.GetLinks()), ReadOnly: p.GetReadOnly(),
		ClusterID: p.GetClusterId(), Description: p.GetDescription(), capability: p.GetCapability(),
	}
	i.Modified, i.Accessed = i.Modified.Add(time.Duration(p.GetModificationNanos())), i.Accessed.Add(time.Duration(p.GetAccessNanos()))
	if ns := p.GetStatusTime(); ns != 0 {
		i.Changed = time.Unix(0, ns)
	} else if ms := p.GetChangeTimeMs(); ms != 0 && ms >= p.GetLastModificationTimeMs() {
		i.Changed = millis(ms)
	}
	if i.Dir {
		i.Length = p.GetChildren()
	}
	for _, b := range p.GetFileBlockInfos() {
		block := Block{ID: b.GetBlockInfo().GetBlockId(), Offset: b.GetOffset(), Length: b.GetBlockInfo().GetLength()}
		for _, l := range b.GetBlockInfo().GetLocations() {
			address := l.GetWorkerAddress()
			at := Location{WorkerID: l.GetWorkerId(), Host: address.GetHost(), Port: int(address.GetRpcPort())}
			for _, tier := range address.GetTieredIdentity().GetTiers() {
				switch tier.GetTierName() {
				case wire.MediumTier:
					at.Tier = tier.GetValue()
				case wire.NearTier:
					at.Near = true
				case wire.SocketTier:
					at.Socket = tier.GetValue()
				}
			}
			block.Locations = append(block.Locations, at)
		}
		i.Blocks = append(i.Blocks, block)
	}
	if i.ReadOnly && len(i.Blocks) > 0 && wire.FileID(i.Blocks[0].ID) != wire.FileID(i.ID) { // a snapshot's file with the blocks of another one
		i.Number, i.ID = i.FileNumber(), wire.FileID(i.Blocks[0].ID)
	}
	return i
}

func millis(ms int64) time.Time { return time.UnixMilli(ms) }

// nanos is what a time has beyond whole milliseconds.
func nanos(t time.Time) int32 { return int32(t.Nanosecond() % 1e6) }

// modeOf writes permission bits as the wire has them.
func modeOf(mode uint32) *pb.PMode {
	bits := func(shift uint) *pb.Bits { return pb.Bits(mode>>shift&7 + 1).Enum() }
	m := &pb.PMode{OwnerBits: bits(6), GroupBits: bits(3), OtherBits: bits(0)}
	if special := mode >> 9 & 7; special != 0 {
		m.SpecialBits = &special
	}
	return m
}

// A mount shows the times of its own changes without asking the masters. These methods give what metastore/attributes.go will store.

// StatusTime is st_ctime.
func (i Info) StatusTime() time.Time {
	if i.Changed.IsZero() {
		return i.Modified
	}
	return i.Changed
}

// Stamp notes a change of name or attributes. Within one millisecond, Changed does not go back.
func (i *Info) Stamp(when time.Time) {
	if ms := when.UnixMilli(); i.Changed.UnixMilli() != ms {
		i.Changed = time.UnixMilli(ms)
	}
}

// StampNames notes that names have come or gone in a directory.
func (i *Info) StampNames(when time.Time) {
	i.Modified = time.UnixMilli(when.UnixMilli())
	i.Stamp(when)
}

// StampBytes notes bytes that were written at a time, and are yet to be published. They will be later than any change of attributes,
// whose times are whole milliseconds. Repeating it has no effect.
func (i *Info) StampBytes(written time.Time) {
	if i.Changed.Nanosecond()%int(time.Millisecond) == 0 {
		i.Changed = i.Changed.Add(time.Nanosecond)
	}
	if written.After(i.Changed) {
		i.Changed = written.Round(0)
	}
}

// statusTimeOf is a time as requests have it.
func statusTimeOf(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixNano()
}
