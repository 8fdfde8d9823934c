package fuse

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"path"
	"strconv"
	"strings"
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
	Writable   bool // takes writes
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

// ParseOptions reads mount options as typed after -o: separated by commas, a backslash before a comma that belongs to
// a value. It knows libfuse's; ignored are those that mean nothing here, for a warning. UID and GID are -1 unless
// given. A value that cannot be is an error.
func ParseOptions(s string) (o Options, ignored []string, err error) {
	return Options{UID: -1, GID: -1}.with([]string{s})
}

// with applies raw options, each of which may be a list.
func (o Options) with(raw []string) (Options, []string, error) {
	var ignored []string
	for _, list := range raw {
		for _, option := range splitOptions(list) {
			name, value, _ := strings.Cut(option, "=")
			known, err := o.set(name, value)
			if err != nil {
				return o, nil, fmt.Errorf("mount option %q: %w", option, err)
			}
			if !known {
				ignored = append(ignored, option)
			}
		}
	}
	return o, ignored, nil
}

// set applies one option, if it is known.
func (o *Options) set(name, value string) (known bool, err error) {
	if known, flag := o.flag(name); known {
		if value != "" {
			return true, fmt.Errorf("takes no value")
		}
		flag()
		return true, nil
	}
	switch name {
	case "uid":
		o.UID, err = number(value, 10, math.MaxInt32)
	case "gid":
		o.GID, err = number(value, 10, math.MaxInt32)
	case "writer_group":
		var group int
		group, err = number(value, 10, math.MaxInt32)
		o.WriterGroups = func() []uint32 { return []uint32{uint32(group)} }
	case "umask":
		var bits int
		bits, err = number(value, 8, 0o777)
		o.Umask = uint32(bits)
	case "max_read":
		o.MaxRead, err = number(value, 10, math.MaxInt32)
	case "max_readahead":
		if o.MaxReadAhead, err = number(value, 10, math.MaxInt32); o.MaxReadAhead == 0 {
			o.MaxReadAhead = -1
		}
	case "max_background":
		o.MaxBackground, err = number(value, 10, math.MaxUint16)
	case "attr_timeout":
		o.AttrTimeout, err = seconds(value)
	case "entry_timeout":
		o.EntryTimeout, err = seconds(value)
	case "negative_timeout":
		o.NegativeTimeout, err = seconds(value)
	case "fsname":
		o.FsName = value
	default:
		return false, nil
	}
	return true, err
}

// flag finds an option without a value, and what it does.
func (o *Options) flag(name string) (known bool, set func()) {
	switch name {
	case "ro":
		return true, func() { o.ReadOnly, o.Writable = true, false }
	case "rw":
		return true, func() { o.ReadOnly, o.Writable = false, true }
	case "passthrough":
		return true, func() { o.Passthrough = 0 }
	case "no_passthrough":
		return true, func() { o.Passthrough = -1 }
	case "no_open":
		return true, func() { o.NoOpen = true }
	case "direct_io":
		return true, func() { o.DirectIO = true }
	case "kernel_cache", "auto_cache": // pages are always kept, and always right
		return true, func() { o.DirectIO = false }
	case "allow_other":
		return true, func() { o.AllowOther = true }
	case "no_allow_other":
		return true, func() { o.AllowOther = false }
	case "default_owner":
		return true, func() { o.DefaultOwner = true }
	case "nonempty":
		return true, func() { o.NonEmpty = true }
	case "noexec":
		return true, func() { o.NoExec = true }
	case "exec":
		return true, func() { o.NoExec = false }
	case "fsync_source":
		return true, func() { o.FsyncSource = true }
	case "await_source":
		return true, func() { o.AwaitSource = true }
	case "lazy_sync":
		return true, func() { o.LazySync = true }
	case "acl":
		return true, func() { o.ACL = true }
	case "user_xattr", "xattr":
		return true, func() { o.XAttrs = true }
	case "nosuid", "nodev", "noatime", "default_permissions", "async_read", "big_writes": // always so
		return true, func() {}
	}
	return false, nil
}

// splitOptions splits at commas without a backslash before them.
func splitOptions(s string) []string {
	var options []string
	var one strings.Builder
	end := func() {
		if option := strings.TrimSpace(one.String()); option != "" {
			options = append(options, option)
		}
		one.Reset()
	}
	escaped := false
	for _, r := range s {
		switch {
		case escaped:
			one.WriteRune(r)
			escaped = false
		case r == '\\':
			escaped = true
		case r == ',':
			end()
		default:
			one.WriteRune(r)
		}
	}
	end()
	return options
}

func number(s string, base, most int) (int, error) {
	n, err := strconv.ParseUint(s, base, 64)
	if err != nil || n > uint64(most) {
		return 0, fmt.Errorf("not a number between 0 and %s", strconv.FormatInt(int64(most), base))
	}
	return int(n), nil
}

// seconds reads a lifetime; fractions are allowed, as in libfuse. 0 is "not at all", which [Options] writes as -1.
func seconds(s string) (time.Duration, error) {
	f, err := strconv.ParseFloat(s, 64)
	if err != nil || !(f >= 0 && f <= 1e9) {
		return 0, fmt.Errorf("not a number of seconds")
	}
	if d := time.Duration(f * float64(time.Second)); d > 0 {
		return d, nil
	}
	return -1, nil
}
