package wire

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"goosefs/internal/filelock"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// clientKey is the metadata of a call that [AsClient] makes. Official clients never send it.
const clientKey = "goosefs-client"

// AsClient makes a call say which client it comes from. Its mount is not waited for, and its changes keep their order.
func AsClient(ctx context.Context, id string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, clientKey, id)
}

// ClientOf is what the caller of a server's handler gave to [AsClient]; empty if it did not.
func ClientOf(ctx context.Context) string {
	if ids := metadata.ValueFromIncomingContext(ctx, clientKey); len(ids) > 0 {
		return ids[0]
	}
	return ""
}

// quietKey is the metadata of a call that [Quietly] makes.
const quietKey = "goosefs-quiet"

// Quietly makes a call that makes, changes or removes one path say that its client ([AsClient]) needs no invalidation for that.
func Quietly(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, quietKey, "1")
}

// IsQuiet says whether the caller of a server's handler used [Quietly].
func IsQuiet(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, quietKey)) > 0
}

// WithQuiet makes [IsQuiet] true of a handler's context if quiet is, for calls that say so in their requests.
func WithQuiet(ctx context.Context, quiet bool) context.Context {
	if !quiet {
		return ctx
	}
	said, _ := metadata.FromIncomingContext(ctx)
	return metadata.NewIncomingContext(ctx, metadata.Join(said, metadata.Pairs(quietKey, "1")))
}

const doomedKey = "goosefs-doomed"

// WithDoomed makes a call that takes a name away say that its client opens the file with a number no more, and has told the leader
// whether it has it open.
func WithDoomed(ctx context.Context, number int64) context.Context {
	return metadata.AppendToOutgoingContext(ctx, doomedKey, strconv.FormatInt(number, 10))
}

// HasDoomed says whether the caller of a server's handler used [WithDoomed] with a number.
func HasDoomed(ctx context.Context, number int64) bool {
	return slices.Contains(metadata.ValueFromIncomingContext(ctx, doomedKey), strconv.FormatInt(number, 10))
}

// GooseFS's calls that rename and remove have no write type, and those that have one cannot say whether a user chose it. So it
// travels in the metadata of the call.
const (
	defaultTypeKey = "goosefs-default-write-type"
	chosenTypeKey  = "goosefs-chosen-write-type"
)

// WriteWish is what a caller says of the write type of a change.
type WriteWish struct {
	Chosen  pb.WritePType // by the user: it comes before the directory's and the namespace's; 0: none
	Default pb.WritePType // if these have none; 0: none
}

// WithWriteWish has the calls under the context carry a wish.
func WithWriteWish(ctx context.Context, w WriteWish) context.Context {
	if w.Chosen != 0 {
		ctx = metadata.AppendToOutgoingContext(ctx, chosenTypeKey, w.Chosen.String())
	}
	if w.Default != 0 {
		ctx = metadata.AppendToOutgoingContext(ctx, defaultTypeKey, w.Default.String())
	}
	return ctx
}

// WriteWishOf is what the caller of a server's handler gave to [WithWriteWish], the last time.
func WriteWishOf(ctx context.Context) WriteWish {
	named := func(key string) pb.WritePType {
		names := metadata.ValueFromIncomingContext(ctx, key)
		if len(names) == 0 {
			return 0
		}
		return pb.WritePType(pb.WritePType_value[names[len(names)-1]])
	}
	return WriteWish{Chosen: named(chosenTypeKey), Default: named(defaultTypeKey)}
}

const (
	expectedKey     = "goosefs-expected-bin"
	expectedPathMax = 4096 // two such paths fit into the headers of a call
)

// Expected is the file or directory that a caller takes a path for.
type Expected struct {
	Path   string
	Number int64
}

// Expect makes a call say what it takes a path for. Official clients never send that.
func Expect(ctx context.Context, e Expected) context.Context {
	if len(e.Path) > expectedPathMax {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, expectedKey, strconv.FormatInt(e.Number, 10)+" "+e.Path)
}

// ExpectedBy is what the caller of a server's handler gave to [Expect].
func ExpectedBy(ctx context.Context) (all []Expected) {
	for _, text := range metadata.ValueFromIncomingContext(ctx, expectedKey) {
		digits, path, _ := strings.Cut(text, " ")
		if number, err := strconv.ParseInt(digits, 10, 64); err == nil {
			all = append(all, Expected{path, number})
		}
	}
	return all
}

// knownKey is the metadata of a call that [Known] makes. Official clients never send it.
const knownKey = "goosefs-known"

// Known makes a call about names ask only for what the masters know, without a look into an under file system. Then any
// master answers it, leading or not, and the answer is as good as the leader's: the master first makes sure that it
// knows all that anybody was told before the call. One that cannot say answers as a standby does.
func Known(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, knownKey, "1")
}

// AsksForKnown says whether the caller of a server's handler made its context with [Known].
func AsksForKnown(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, knownKey)) > 0
}

// By [AskNamesOnly] a mount asks for a listing of which it needs only the names. The leader may then answer with placeholders,
// which cost no request to a bucket.

// The file ids of placeholders. Of those, only name, path and being a directory mean something.
const (
	TypedName   = -1 // a directory or a regular file
	UntypedName = -2 // a regular file or a symbolic link
)

const namesOnlyHeader = "goosefs-names-only"

// NamePlaceholder reports whether a file id is that of a placeholder.
func NamePlaceholder(id int64) bool { return id == TypedName || id == UntypedName }

// AskNamesOnly returns a context whose listings may have placeholders.
func AskNamesOnly(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, namesOnlyHeader, "true")
}

// NamesOnlyAsked reports whether the client of a call takes placeholders.
func NamesOnlyAsked(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, namesOnlyHeader)) > 0
}

// changeTimeKey is the trailer of a call whose reply, as GooseFS defines it, has no field for the time.
const changeTimeKey = "goosefs-change-time"

// TellChangeTime tells a caller that used [Quietly] the time of its change, in Unix milliseconds. No invalidation makes it ask for that.
func TellChangeTime(ctx context.Context, millis int64) {
	if IsQuiet(ctx) {
		_ = grpc.SetTrailer(ctx, metadata.Pairs(changeTimeKey, strconv.FormatInt(millis, 10))) // or the caller uses its own clock
	}
}

// ChangeTime is what [TellChangeTime] has put into a trailer. If there is nothing, it is now.
func ChangeTime(trailer metadata.MD) time.Time {
	for _, told := range trailer.Get(changeTimeKey) {
		if millis, err := strconv.ParseInt(told, 10, 64); err == nil {
			return time.UnixMilli(millis)
		}
	}
	return time.Now()
}

// LockOf is the lock that a message describes.
func LockOf(l *clusterpb.FileLock) filelock.Lock {
	return filelock.Lock{
		Owner:     filelock.Owner{Session: l.GetSession(), Program: l.GetProgram(), Flock: l.GetFlock()},
		Exclusive: l.GetExclusive(), First: l.GetFirst(), Last: l.GetLast(), PID: l.GetPid(),
	}
}

// LockMessage describes a lock of a file.
func LockMessage[File ~string](file File, l filelock.Lock) *clusterpb.FileLock {
	return &clusterpb.FileLock{
		File: []byte(file), Session: l.Session, Program: l.Program, Flock: l.Flock,
		Exclusive: l.Exclusive, First: l.First, Last: l.Last, Pid: l.PID,
	}
}

const lockLeaseKey = "goosefs-lock-lease"

// WithLockLease makes a call say under which lease its locks are held, or its change was made.
func WithLockLease(ctx context.Context, lease uint64) context.Context {
	return metadata.AppendToOutgoingContext(ctx, lockLeaseKey, strconv.FormatUint(lease, 16))
}

// LockLeaseOf is what the caller of a server's handler gave to [WithLockLease], or 0.
func LockLeaseOf(ctx context.Context) (lease uint64) {
	if said := metadata.ValueFromIncomingContext(ctx, lockLeaseKey); len(said) > 0 {
		lease, _ = strconv.ParseUint(said[0], 16, 64)
	}
	return lease
}

const (
	relayKey = "goosefs-relayed" // marks, in a call's metadata, a question that one worker passes on to another
	heldKey  = "goosefs-held"    // marks a read of what the asked worker has already
	nearKey  = "goosefs-near"    // marks a read from the asked worker's host of what another worker owns
)

// Relaying is a context whose calls say that they pass a question on: who is asked so passes it to nobody.
func Relaying(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, relayKey, "1")
}

// Relayed says of a call that is served that it was passed on.
func Relayed(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, relayKey)) > 0
}

// OnlyHeld is a context whose reads are answered with what the worker has, or is about to get: it fetches nothing for them.
func OnlyHeld(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, heldKey, "1")
}

// IsOnlyHeld says of a read that is served that nothing may be fetched for it.
func IsOnlyHeld(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, heldKey)) > 0
}

// Near returns a context whose reads make a near copy: the worker takes what it lacks from the owner, not from the source.
func Near(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, nearKey, "1")
}

// IsNear reports whether a read that is being served was made under [Near].
func IsNear(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, nearKey)) > 0
}

const cacheOnlyKey = "goosefs-cache-only"

// CacheOnly is a context whose writes of blocks are MUST_CACHE, so that a worker may keep them in memory. Official clients do not tell
// workers the write type: what they write goes to a disk.
func CacheOnly(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, cacheOnlyKey, "1")
}

// IsCacheOnly says of a write that is served that it may stay in memory.
func IsCacheOnly(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, cacheOnlyKey)) > 0
}

const spareCopyKey = "goosefs-spare-copy"

// SpareCopy is a context whose writes of blocks go to another worker too. This one evicts them first, once the file is stored.
func SpareCopy(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, spareCopyKey, "1")
}

// IsSpareCopy reports whether a write that is served is of a [SpareCopy].
func IsSpareCopy(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, spareCopyKey)) > 0
}

const waitForRoomKey = "goosefs-wait-for-room"

// WaitForRoom is a context whose writes of blocks wait at a full worker while the under file systems make room. It is for writers that
// cannot send their bytes again.
func WaitForRoom(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, waitForRoomKey, "1")
}

// WaitsForRoom reports whether a write that is served has asked for that.
func WaitsForRoom(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, waitForRoomKey)) > 0
}

// A link scope is how a caller tells the masters which path its user has named. A change may pass through the followed links on that
// path, as on a local disk. Any other link may have been entered by a program that walks a tree, so the masters refuse the change.

const linkScopeHeader = "goosefs-named-path-bin"

type linkScopeKey struct{}

// WithLinkScope returns a context for the changes at and below a path that a user has named.
func WithLinkScope(ctx context.Context, named string) context.Context {
	if named == "/" {
		return ctx
	}
	return metadata.AppendToOutgoingContext(context.WithValue(ctx, linkScopeKey{}, named), linkScopeHeader, named)
}

// LinkScopeOf returns the path that this process, or the client of a call, has given to [WithLinkScope]. The default is the root.
func LinkScopeOf(ctx context.Context) string {
	if named, ok := ctx.Value(linkScopeKey{}).(string); ok {
		return named
	}
	if named := metadata.ValueFromIncomingContext(ctx, linkScopeHeader); len(named) > 0 {
		return named[len(named)-1]
	}
	return "/"
}

// A grant is how a mount learns that it knows a directory completely, so that it may answer for absent names itself.
//
// A master grants that with the last page of a listing, or with a new directory, if it would answer such lookups without the source. The
// grant needs no state there: whatever ends it is a change of the directory, and is pushed.
//
// The grant also says whether the mount may change the directory by itself, while it holds a tree around it (package queue).

// The key of the request's header and of the answer's trailer, and their values.
const (
	key      = "goosefs-grant"
	wanted   = "wanted"
	required = "required"
	complete = "complete"
	plain    = "plain"

	holderKey = "goosefs-queue"
)

// GrantRequest is a mount's request for a grant.
type GrantRequest struct{ granted, plain atomic.Bool }

type requestKey struct{}

// AskGrant returns a context whose listing or mkdir asks for a grant.
func AskGrant(ctx context.Context) (context.Context, *GrantRequest) {
	r := &GrantRequest{}
	return metadata.AppendToOutgoingContext(context.WithValue(ctx, requestKey{}, r), key, wanted), r
}

// RequireGrant returns a context whose listing is empty unless it is granted. So it costs no request to a source.
func RequireGrant(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, key, required)
}

// Granted reports whether the last answer came with a grant.
func (r *GrantRequest) Granted() bool { return r.granted.Load() }

// Plain reports whether the masters have no rule for that directory which the mount could not apply itself.
func (r *GrantRequest) Plain() bool { return r.plain.Load() }

// ReceiveGrant passes the trailer of an answer to the request of a context, if it has one.
func ReceiveGrant(ctx context.Context, trailer metadata.MD) {
	if r, asked := ctx.Value(requestKey{}).(*GrantRequest); asked {
		r.granted.Store(slices.Contains(trailer.Get(key), complete))
		r.plain.Store(slices.Contains(trailer.Get(key), plain))
	}
}

// GrantAsked reports whether the client of a call asks for a grant.
func GrantAsked(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, key)) > 0
}

// GrantRequired reports whether the client of a call wants no entries without a grant.
func GrantRequired(ctx context.Context) bool {
	return slices.Contains(metadata.ValueFromIncomingContext(ctx, key), required)
}

// GrantTrailer returns the trailer of an answer that grants.
func GrantTrailer() metadata.MD { return metadata.Pairs(key, complete) }

// GiveGrant adds a grant to the answer of a call. See [GrantRequest.Plain].
func GiveGrant(ctx context.Context, isPlain bool) {
	trailer := GrantTrailer()
	if isPlain {
		trailer.Append(key, plain)
	}
	_ = grpc.SetTrailer(ctx, trailer) // or the mount asks for each name
}

// AsHolder returns a context whose call comes behind the changes of a queue, and so recalls none of its trees.
func AsHolder(ctx context.Context, queue uint64) context.Context {
	return metadata.AppendToOutgoingContext(ctx, holderKey, strconv.FormatUint(queue, 16))
}

// HolderOf returns the queue that the client of a call has named, or 0.
func HolderOf(ctx context.Context) (queue uint64) {
	if values := metadata.ValueFromIncomingContext(ctx, holderKey); len(values) > 0 {
		queue, _ = strconv.ParseUint(values[0], 16, 64) // anything else names none
	}
	return queue
}
