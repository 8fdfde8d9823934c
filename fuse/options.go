package fuse

import (
	"cmp"
	"errors"
	"log/slog"
	"path"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/host/memory"
)

// Type is what /proc/mounts shows as the type of our mounts; scripts of Fluid wait for it.
const Type = "fuse." + subtype

// UnlimitedSpace is the [Options.Space] of a source without a size, such as a bucket.
const UnlimitedSpace = "unlimited"

const subtype = "goosefs-fuse"

// Options say how to mount. The zero value is sensible but for UID and GID, where it shows root; -1 maps names.
type Options struct {
	// OnlyServes says that this process writes through no mount. Then its death leaves no program hanging: see [notifier].
	OnlyServes bool

	Root   string       // the path in the namespace that the mount point shows; "/" by default
	Log    *slog.Logger // nil: discard
	FsName string       // the source in /proc/mounts; "goosefs-fuse" by default

	AllowOther bool // let users other than the mounting one in, as far as file modes allow
	Writable   bool // takes writes, if the tree does
	ReadOnly   bool // the opposite: programs look at the mount's flags
	DirectIO   bool // keep no pages in the kernel
	NoOpen     bool // the kernel opens and closes files without asking, see readers.go; implies ReadOnly and no Passthrough
	NonEmpty   bool // hide what the mount point holds
	NoExec     bool // programs on the mount cannot be run
	ACL        bool // the kernel obeys access control lists, also where they grant; costs a request for each file that not its owner uses
	XAttrs     bool // show user.goosefs.* attributes; costs ls -l a call to the masters per file

	UID, GID int    // the shown owner and group; -1: those of this host with the same name, else root
	Umask    uint32 // permission bits to hide

	// DefaultOwner shows the user and group of this process, instead of root, for names that this host does not know. It is for a
	// namespace whose master this user runs.
	DefaultOwner bool

	// WriterGroups, if set, tells the groups that may change files as their owners may, as Kubernetes' fsGroup does. Only what is
	// shown changes. It is called for each stat that reaches a writable mount.
	WriterGroups func() []uint32

	// ShowSource, if set, may change the mode, owner and group that are shown for a directory at which a source is mounted.
	ShowSource func(client.Info) client.Info

	// How long the kernel believes what it was told while invalidations are pushed; without the stream it is a second
	// at most. 0: the default, negative: not at all. By default AttrTimeout and EntryTimeout are 5 minutes, a bound for
	// an invalidation that never came, and NegativeTimeout (a name that does not exist) is a second. Unless that is off, a directory that
	// the mount knows completely answers for absent names for some minutes.
	AttrTimeout, EntryTimeout, NegativeTimeout time.Duration

	MaxRead       int // bytes asked of the tree at once; 1 MiB by default
	MaxReadAhead  int // bytes that the kernel reads ahead; 1 MiB by default, negative for none
	MaxBackground int // requests that the kernel has under way by itself; 1024 by default

	Memory int64 // bytes that names and listings are a part of; 256 MiB by default

	// Passthrough is how large a file is at least, in bytes, that is read from the disk of a worker on this host if that
	// holds all of it; 1 MiB by default, negative: none is. Pages of smaller files are kept by the kernel instead.
	Passthrough int64
	Backing     Backing // nil: this process has the right to do that

	// Prefetch has workers cache the small files of a tree that is being read, before they are opened. See prefetch.go.
	Prefetch bool

	// WriteType is that of all changes for which neither the client ([client.Config.Writes]) nor the namespace has one;
	// [client.AsyncThrough] by default.
	WriteType client.WriteType

	// DraftDir is the folder that holds what is written until the file is closed; see [draft.Folder] for the default.
	DraftDir string
	// QueueDir is a folder on a disk that lasts as long as the masters' own. If it is set, a change in a tree that the mount holds returns
	// when it is synced there, and the next mount sends what is left. By default it returns when the masters have it.
	QueueDir string
	// LazySync has such a change return at once, as on a local disk. fsync waits for all changes before it.
	LazySync bool
	// FsyncSource is for a cluster whose disks may vanish with the program: fsync also waits until the source has the file, or all that is
	// pending below the directory. close does not wait.
	FsyncSource bool
	// AwaitSource is for a mount that writes through. The two calls that can still leave a change pending then wait for the source, for as long
	// as that takes: the rename of a directory, and a close that fails. So a program that has ended has left nothing pending.
	AwaitSource bool
	// AnnounceAfter is how long a new file that is still open may stay unknown to the masters; 100 ms by default.
	AnnounceAfter time.Duration

	// Space is what df shows where no quota holds: [UnlimitedSpace], or the path of a folder of this host for the space of its file
	// system. By default it is the cache.
	Space string

	// WithoutLeader is how long a read-only mount goes on with the names that it knows while no master leads; 0: it waits.
	WithoutLeader time.Duration

	UnmountWait time.Duration // how long Unmount waits until open files are closed; 1 min by default, negative: not at all

	Raw []string // mount options as typed after -o; they win over the fields. See [ParseOptions]

	// LastCloseWait bounds the search for a file's other descriptors at a close that would cut off another host's version. Beyond it, the
	// cut follows a moment after the close. 0: two seconds.
	LastCloseWait time.Duration
}

const (
	defaultLifetime = 5 * time.Minute
	maxRequest      = 1 << 20
	unmountWait     = time.Minute
	background      = memory.MaxRequests
	passthroughFrom = 1 << 20
	defaultMemory   = 256 << 20
)

// WithDefaults applies Raw and fills in what was left open. ignored are the raw options that mean nothing here.
func (o Options) WithDefaults() (full Options, ignored []string, err error) {
	if o, ignored, err = o.with(o.Raw); err != nil {
		return o, nil, err
	}
	o.Writable = o.Writable && !o.NoOpen
	o.Raw, o.ReadOnly = nil, !o.Writable
	if o.NoOpen {
		if o.DirectIO {
			return o, nil, errors.New("mount options no_open and direct_io cannot be combined: direct_io needs an open request")
		}
		o.Passthrough = -1
	}
	o.Root = path.Clean("/" + o.Root)
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	o.FsName = cmp.Or(o.FsName, subtype)
	o.AttrTimeout = max(0, cmp.Or(o.AttrTimeout, defaultLifetime))
	o.EntryTimeout = max(0, cmp.Or(o.EntryTimeout, defaultLifetime))
	o.NegativeTimeout = max(0, cmp.Or(o.NegativeTimeout, unconfirmed))
	o.MaxRead = cmp.Or(max(o.MaxRead, 0), maxRequest)
	o.MaxReadAhead = cmp.Or(o.MaxReadAhead, maxRequest)
	o.MaxBackground = cmp.Or(max(o.MaxBackground, 0), background)
	o.Memory = cmp.Or(max(o.Memory, 0), defaultMemory)
	o.Passthrough = cmp.Or(o.Passthrough, passthroughFrom)
	o.WriteType = cmp.Or(o.WriteType, client.AsyncThrough)
	o.UnmountWait = cmp.Or(o.UnmountWait, unmountWait)
	return o, ignored, nil
}
