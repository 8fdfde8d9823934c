package wire

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"goosefs/internal/wire/clusterpb"

	"google.golang.org/protobuf/proto"
)

// BlockMask covers the bits of a block's id that hold its index within the file. The other bits are those of the file's
// id, which has ones in place of the index.
const BlockMask = 1<<24 - 1

// FileID returns the id of the file that a block belongs to.
func FileID(block int64) int64 { return block | BlockMask }

// BlockID returns the id of the block with the given index in a file.
func BlockID(file, index int64) int64 { return file&^BlockMask | index }

// BlockIndex returns the index of a block within its file.
func BlockIndex(block int64) int64 { return block & BlockMask }

// EmptyETag is that of an object without bytes, such as a directory.
const EmptyETag = "d41d8cd98f00b204e9800998ecf8427e"

// Version is what the description of an object is made from.
type Version struct {
	Description           []byte // as the masters store it; nil if the file did not come by the S3 proxy
	Dir                   bool
	ID, Length, CreatedMs int64
}

// Object describes the version. It always has an ETag, which stays as long as the version. One that is no MD5 ends with a dash and a
// number, so that clients do not compare it with the bytes.
func (v Version) Object() *clusterpb.ObjectDescription {
	d := DecodeDescription(v.Description)
	switch {
	case v.Dir:
		d.Etag = EmptyETag
	case d.Etag == "":
		sum := sha256.Sum256(fmt.Append(nil, v.ID, v.Length, v.CreatedMs)) // another cluster has the same ids
		d.Etag = fmt.Sprintf("%x-1", sum[:16])
	}
	return d
}

// DecodeDescription reads a description that the masters have stored.
func DecodeDescription(stored []byte) *clusterpb.ObjectDescription {
	d := new(clusterpb.ObjectDescription)
	if proto.Unmarshal(stored, d) != nil {
		d.Reset()
	}
	return d
}

// SpecialTarget begins the target of a symbolic link that stands for a pipe, a socket or a device of a mount.
const SpecialTarget = "goosefs:special/"

// IsSpecial says whether a link with this target is such a file. No under file system gets it.
func IsSpecial(target string) bool { return strings.HasPrefix(target, SpecialTarget) }

// The extended attributes in which masters show the checksum that a file's writer sent.
const (
	ChecksumTypeXattr  = "CrcType"  // one byte: a ChecksumTypeProto
	ChecksumValueXattr = "CrcValue" // four bytes, big-endian
)

// MaxPrefetch is how many files a call of PrefetchFiles or FindSources may name.
const MaxPrefetch = 256

// MaxUses is how many files a call of NoteUses may name.
const MaxUses = 1 << 14

// MaxHintRanges is how many ranges a call of Hint may name.
const MaxHintRanges = 1024

// Hits and misses are defined here, for every place that shows them.
//
// A miss is a byte that a source sent for a reader, on demand or ahead of it. Hits are the bytes that programs read beyond those: what
// the cache saved. So readahead makes no hits, and readahead that nobody takes costs some. What a load job fetches is no miss. What the
// kernel serves by itself, from its pages or by passthrough, is neither.

// The metrics in which clients report what they read from the disk of a worker on their host. The leader lists them behind "Client.".
const (
	LocalMetric       = "BytesReadLocal"
	PassthroughMetric = "BytesReadPassthrough" // the part of LocalMetric that is only an upper bound
)

// Hits are bytes.
type Hits struct {
	Read        int64 // by programs
	Misses      int64
	Wasted      int64 // of readahead, which its reader left
	Passthrough int64 // at most; not in Read
}

// HitsOfWorker returns what a worker has counted.
func HitsOfWorker(c *clusterpb.Counters) Hits {
	return Hits{Read: c.GetBytesSent(), Misses: c.GetBytesFromUfs() - c.GetBytesLoaded(), Wasted: c.GetBytesWasted()}
}

// HitsOfClients returns what passed no worker, from the leader's metrics.
func HitsOfClients(metrics map[string]int64) Hits {
	unseen := metrics["Client."+PassthroughMetric]
	return Hits{Read: max(0, metrics["Client."+LocalMetric]-unseen), Passthrough: unseen}
}

// Plus adds two counts.
func (c Hits) Plus(o Hits) Hits {
	return Hits{c.Read + o.Read, c.Misses + o.Misses, c.Wasted + o.Wasted, c.Passthrough + o.Passthrough}
}

// Hits returns the bytes that the cache saved.
func (c Hits) Hits() int64 { return max(0, c.Read-c.Misses) }

// Ratio returns the share of hits, and whether anything was read.
func (c Hits) Ratio() (ratio float64, ok bool) {
	if c.Misses == 0 {
		return 1, c.Read+c.Passthrough > 0
	}
	return float64(c.Hits()) / float64(c.Hits()+c.Misses), true
}

// HitLedger counts hits period by period. A miss is often fetched in one period and read in a later one. The zero value is ready.
type HitLedger struct{ unread int64 }

// Hits returns those of the next period.
func (l *HitLedger) Hits(read, misses int64) int64 {
	c := Hits{Read: read, Misses: l.unread + misses}
	l.unread = max(0, c.Misses-read)
	return c.Hits()
}

// A writer waits for room when workers refuse bytes because their caches are full of what no under file system has yet. The
// writer hurries that, and tries again for as long as there is progress.

const (
	// EvictPause is the time for workers to hear that they may evict something.
	EvictPause = 100 * time.Millisecond
	// StorePatience is how long a writer waits while something is on its way to an under file system, and fails.
	StorePatience = 30 * time.Second

	quietPatience = 1500 * time.Millisecond // while nothing is on its way: other writers may give room back
	leastTries    = 3                       // without progress, however long they take
	mostTries     = 100                     // in a cluster where there is always progress, but no room
)

// RoomCluster has the under file systems take what is pending, and waits for so many bytes of it at most.
type RoomCluster interface {
	MakeRoom(ctx context.Context, needed int64) RoomProgress
}

// RoomProgress is what has happened since the workers refused some bytes.
type RoomProgress uint8

// The kinds of progress.
const (
	NothingPending RoomProgress = iota // no under file system is about to take anything
	StoreFails                         // one is, and has not
	RoomGained                         // one has, or fewer bytes are sent next time
)

// RoomShortage is the wait of one write for room. The zero value has not begun.
type RoomShortage struct {
	tries, fruitless int
	since            time.Time // of the last progress
	last             RoomProgress
}

// goesOn decides whether another try is made, after a wait for progress.
func (s *RoomShortage) goesOn(p RoomProgress, began, now time.Time) bool {
	s.last = p
	if s.tries++; s.tries == 1 {
		s.since = began
	}
	if s.fruitless++; p == RoomGained {
		s.fruitless, s.since = 0, now
	}
	switch {
	case s.tries >= mostTries:
		return false
	case p == StoreFails:
		return now.Sub(s.since) < StorePatience
	}
	return s.fruitless <= leastTries || now.Sub(s.since) < quietPatience
}

// Idle reports whether no under file system was about to take anything in the last wait.
func (s *RoomShortage) Idle() bool { return s.last == NothingPending }

// Await waits for room for so many bytes, and reports whether another try may help. smaller says that they are fewer than last time.
func (s *RoomShortage) Await(ctx context.Context, c RoomCluster, needed int64, smaller bool) bool {
	began := time.Now()
	p := c.MakeRoom(ctx, needed)
	if smaller {
		p = RoomGained
	}
	if !s.goesOn(p, began, time.Now()) || ctx.Err() != nil {
		return false
	}
	time.Sleep(EvictPause + rand.N(EvictPause*time.Duration(min(1+s.fruitless, 4)))) // so writers that have failed together part
	return true
}
