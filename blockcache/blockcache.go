package blockcache

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"goosefs/internal/crc"
	"goosefs/internal/host/memory"
)

// ChunkSize is the unit of presence and of checksums.
const ChunkSize = crc.Chunk

// Policies for Options.Policy.
const (
	ADAPTIVE = "ADAPTIVE" // keep what is read again, and let the rest pass through, see docs/guides/cache.md
	TINYLFU  = "TINYLFU"  // evict the block that was used least often lately, see docs/guides/cache.md
	LRU      = "LRU"      // evict the block that was read or put longest ago
	NONE     = "NONE"     // evict nothing; stop admitting when full
)

// ErrMiss says that the next byte asked for is not cached.
var ErrMiss = errors.New("blockcache: not cached")

// Why no descriptor of a file is handed out, besides ErrMiss: nothing of it is cached.
var (
	ErrPartial    = errors.New("blockcache: only partly cached")
	ErrUnverified = errors.New("blockcache: not verified yet") // it is about to be, in the background
	ErrTooMany    = errors.New("blockcache: too many files are open in other processes")
	ErrUntrusted  = errors.New("blockcache: on a disk, so every read has to be verified")
)

// Options describe a cache. Only Tiers has no default.
type Options struct {
	Tiers       []Tier       // fastest first, e.g. MEM, SSD, HDD
	Policy      string       // ADAPTIVE (default), LRU, TINYLFU or NONE
	OpenFiles   int          // most descriptors kept open between calls; default 512
	SharedFiles int          // most files of which descriptors are held elsewhere; default 1024
	Log         *slog.Logger // nil discards
	// Notes is a folder, not on the disks of the cache, where it notes on which disk each directory is. So it notices one
	// that is not mounted. Empty: it does not.
	Notes string

	// Pack has files below 1 MiB that are put at once share one file in each directory. Packs that exist are read in any case.
	Pack bool

	// Memory are the paths of those directories that a restart of the host empties. Those on tmpfs need not be named.
	Memory []string
	// Spool takes durable files if all directories are in memory, see [Cache.CreateDurable]. Without a path there is none. A quota of 0 is
	// that of all tiers together.
	Spool Dir

	// TrustDisks shares files on disks with readers that verify nothing. Otherwise they get only those on tmpfs or ramfs.
	TrustDisks bool

	// IndexMemory is how many bytes of memory the cached files may take. Beyond that, files are evicted as beyond a quota. The default is
	// a third of the memory limit of the process, or of the host's memory.
	IndexMemory int64

	// Neighbor is left room on its disk.
	Neighbor Neighbor

	ScrubRate     int64         // bytes a second that the scrubber reads; 0: there is none
	ScrubInterval time.Duration // between the beginnings of its passes; default 10 minutes

	// HangAfter is how long a disk may leave a probe unanswered, see [Stall]. 0: disks are not watched.
	HangAfter time.Duration

	open opener // how files are opened; nil is the operating system
}

// Neighbor is another program that needs free space. Directories on the same file system as Path shrink to leave it.
type Neighbor struct {
	Path  string
	Needs int64 // bytes
}

// Tier is a group of directories of one kind of medium.
type Tier struct {
	Alias string
	Dirs  []Dir
	// High and Low are watermarks, ratios of the quota, 0 < Low <= High <= 1. Equal
	// ones evict no more than is needed.
	// Both zero mean 0.95 and 0.7.
	High, Low float64
}

// Dir is one directory of a tier and the most bytes it may hold.
type Dir struct {
	Path  string
	Quota int64
}

// FileInfo names an immutable file. Block i is the range [i*BlockSize,
// (i+1)*BlockSize); BlockSize is a multiple of ChunkSize unless the file is a
// single block.
type FileInfo struct {
	ID, Length, BlockSize int64
}

// Range is a run of bytes of a file.
type Range struct {
	Off, Len int64
}

// TierUsage is a tier's use. Quota and Used leave out failed directories. Used
// is 0 when nothing is cached: it leaves out the few pages that empty folders take.
type TierUsage struct {
	Alias       string
	Dirs        []DirUsage
	Quota, Used int64
	Evictable   int64   // of Used: what gives way to new data
	Room        int64   // that new data can take, by evicting if need be; less than the quota leaves if a disk is short of space
	High, Low   float64 // as in [Tier]
}

// DirUsage is a directory's use. Used counts allocated bytes, indexes,
// quarantine and folders. Failed is why the directory is out of service until
// the cache is opened again.
type DirUsage struct {
	Path        string
	Quota, Used int64
	Failed      error
}

// BlockState is a block of which Bytes are cached.
type BlockState struct {
	FileID, Index, Bytes int64
}

// BlockDetail is a [BlockState] with what [Cache.TierOf], [Cache.IsNear] and [Cache.Kept] say of it.
type BlockDetail struct {
	BlockState
	Tier       int
	Near, Kept bool
}

// BlockChange says how much of a block is cached now; 0 is nothing.
type BlockChange struct {
	FileID, Index, Bytes int64
}

// Stats count since Open.
type Stats struct {
	Hits          int64 // reads served whole
	Misses        int64 // reads that ended at a chunk which is not there
	BytesRead     int64 // verified bytes handed out
	BytesKept     int64 // bytes put on disk
	EvictedBlocks int64
	EvictedBytes  int64
	Damaged       int64 // chunks and index records that failed a check, or were lost
	Quarantined   int64 // files found that are not ours, or torn
	NotKept       int64 // Puts refused or failed, in part or whole
	NotKeptBytes  int64
	Scrubbed      int64 // bytes that the scrubber checked
	ScrubPasses   int64 // that it ended
	Rotten        int64 // chunks that it found damaged
}

// validate refuses what cannot be cached: the arithmetic on offsets below
// relies on it.
func (i FileInfo) validate() error {
	switch {
	case i.ID <= 0, i.Length < 0, i.Length > maxLength, i.BlockSize <= 0,
		i.BlockSize%ChunkSize != 0 && i.BlockSize < i.Length:
		return i.failure("acquire", syscall.EINVAL)
	}
	return nil
}

// maxLength keeps rounded-up offsets from overflowing.
const maxLength = 1 << 60

// failure is an error about the file, which is named by its id.
func (i FileInfo) failure(op string, errno syscall.Errno) error {
	return &fs.PathError{Op: op, Path: strconv.FormatInt(i.ID, 10), Err: errno}
}

// chunks is how many chunks the file has.
func (i FileInfo) chunks() int64 { return (i.Length + ChunkSize - 1) / ChunkSize }

// chunkLen is the length of a chunk: ChunkSize but for the file's last.
func (i FileInfo) chunkLen(chunk int64) int64 {
	return min(ChunkSize, i.Length-chunk*ChunkSize)
}

// blockOf is the block that holds a chunk.
func (i FileInfo) blockOf(chunk int64) int64 { return chunk * ChunkSize / i.BlockSize }

// blockChunks is the range of chunks [first, end) of a block. Blocks and
// chunks share their borders: see validate.
func (i FileInfo) blockChunks(block int64) (first, end int64) {
	first = block * i.BlockSize / ChunkSize
	if i.BlockSize >= i.Length-first*ChunkSize {
		return first, i.chunks()
	}
	return first, first + i.BlockSize/ChunkSize
}

const (
	defaultHigh          = 0.95
	defaultLow           = 0.7
	defaultOpenFiles     = 512
	defaultSharedFiles   = 1024
	defaultScrubInterval = 10 * time.Minute
)

// withDefaults returns the options with every default filled in, or the first
// thing that is wrong with them.
func (o Options) withDefaults() (Options, error) {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.open == nil {
		o.open = openOS
	}
	if o.OpenFiles == 0 {
		o.OpenFiles = defaultOpenFiles
	}
	o.SharedFiles = cmp.Or(o.SharedFiles, defaultSharedFiles)
	if o.IndexMemory <= 0 {
		o.IndexMemory = memory.Default().Worker().Index
	}
	if o.Policy == "" {
		o.Policy = ADAPTIVE
	}
	if !slices.Contains([]string{ADAPTIVE, TINYLFU, LRU, NONE}, o.Policy) {
		return o, refuse(o.Policy, "no such eviction policy, use %s, %s, %s or %s", ADAPTIVE, TINYLFU, LRU, NONE)
	}
	tiers := make([]Tier, len(o.Tiers))
	seen := map[string]bool{}
	for i, t := range o.Tiers {
		if t.High == 0 && t.Low == 0 {
			t.High, t.Low = defaultHigh, defaultLow
		}
		if !(0 < t.Low && t.Low <= t.High && t.High <= 1) {
			return o, refuse(t.Alias, "watermarks need 0 < low <= high <= 1, not low %v, high %v", t.Low, t.High)
		}
		t.Dirs = append([]Dir(nil), t.Dirs...)
		for j, d := range t.Dirs {
			path, err := filepath.Abs(d.Path)
			if d.Path == "" || err != nil {
				return o, refuse(t.Alias, "a directory has no path")
			}
			if d.Quota <= 0 {
				return o, refuse(path, "the quota must be above 0")
			}
			if seen[path] {
				return o, refuse(path, "the directory is given twice")
			}
			seen[path] = true
			t.Dirs[j].Path = path
		}
		tiers[i] = t
	}
	if len(seen) == 0 {
		return o, refuse("", "a cache needs at least one directory")
	}
	o.Tiers = tiers
	if o.ScrubInterval <= 0 {
		o.ScrubInterval = defaultScrubInterval
	}
	o.Memory = slices.Clone(o.Memory)
	for i, path := range o.Memory {
		o.Memory[i], _ = filepath.Abs(path) // that of its tier was checked
	}
	if o.Spool.Path == "" {
		return o, nil
	}
	path, err := filepath.Abs(o.Spool.Path)
	if err != nil || seen[path] || o.Spool.Quota < 0 {
		return o, refuse(o.Spool.Path, "the spool needs a directory of its own, and no quota below 0")
	}
	o.Spool.Path = path
	return o, nil
}

// refuse is an EINVAL with a reason a person can act on.
func refuse(path, format string, args ...any) error {
	return because(&fs.PathError{Op: "open cache", Path: path, Err: syscall.EINVAL}, format, args...)
}

// because adds a reason to an error whose errno stays within reach.
func because(err error, format string, args ...any) error {
	return fmt.Errorf("%w: %s", err, fmt.Sprintf(format, args...))
}
