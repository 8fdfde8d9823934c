package client

import (
	"cmp"
	"time"

	"goosefs/internal/wire"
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

	Silent bool        // it is connected, but its reports are overdue
	Unfit  bool        // no folder of its tiers is in service
	Disks  []DiskFault // its folders that are out of service

	Written       int64         // bytes from clients
	Failed, Reads int64         // reads and writes of blocks that failed; reads of blocks
	ReadTime      time.Duration // that those reads took together
	Traffic       wire.Hits     // without what clients read from its disks
	Fetches       int64         // requests to sources in flight
}

// Avoided reports whether a worker that lives is asked only if no other one can serve.
func (w Worker) Avoided() bool { return w.Silent || w.Unfit }

// DiskFault is a worker's folder that is out of service.
type DiskFault struct {
	Path   string
	State  string // slow, hung or failed
	Detail string
}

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
