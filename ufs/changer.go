package ufs

import (
	"context"
	"io"
	"io/fs"
	"syscall"
	"time"
)

// Object is one version of a file under a name.
type Object struct {
	Name    string
	Version Version // "": the name is free
	Strict  bool    // it must be there: its removal fails with ENOENT otherwise
}

// Draft describes a file that is to be written.
type Draft struct {
	Name string
	Over Version // the only version that the file may replace; "": none
	// Strict says that of several writers only one may succeed. ESTALE then says that Over is gone, and a file with the same bytes is another's.
	Strict bool
	// Token is the same for all tries of this write, and no other write of any cluster has it. It consists of up to 64 letters, digits
	// and hyphens.
	Token   string
	Size    int64       // -1: not known yet
	Mode    fs.FileMode // permission bits
	ModTime time.Time   // zero: now
	Owner   Owner       // of a new file, for a [Chowner]

	// AfterRemoval says that a program has removed Over, and then made this file. Any other new file has been renamed over it.
	AfterRemoval bool

	// Edit says that the file is a later version of Over, not another file under its name. A kind whose files have owners then keeps the
	// owner, group, mode, access control list, extended attributes and other names, or refuses. A bucket keeps tags and metadata.
	// Chmod says that Mode is to be set, too.
	Edit, Chmod bool
	// Noter keeps a receipt for later tries of an edit in place, which can find their own work only by the last one. nil: nobody does.
	Noter interface{ Note(receipt string) error }

	Attributes *Attributes // for an [AttributeKeeper]; nil: none
	Headers    *Headers    // for a [HeaderKeeper]: the object gets these, and nothing of the one before; nil: none

	// Update, if not nil, returns the attributes of an edit in place of Attributes. It gets the stored ones, and the time of their object.
	Update func(stored Info) Attributes

	// Before is what an edit in a bucket takes all but the bytes from, if that has another name: the file was renamed, or has several.
	// If it is strict, and gone or replaced while it is read, the write fails with EBUSY.
	Before Object
}

// Note gives a receipt to the draft's Noter.
func (d Draft) Note(receipt string) error {
	if d.Noter == nil {
		return nil
	}
	return d.Noter.Note(receipt)
}

// NeedsTarget reports whether the write must fail if its name is free.
func (d Draft) NeedsTarget() bool { return d.Strict && d.Over != "" }

// Changer is the ability of a UFS to change while other programs change it too. The write-back log uses nothing else.
//
// # Rules
//
//  1. Only a version that the caller names is replaced or removed. An object has a version also if it only got another token by a
//     call of this interface (a move of it or of its directory, a change of its mode; after a change of its time only the version that
//     SetAttributes has returned counts). The store checks that in the same step where it can. Otherwise the kind compares first.
//  2. EEXIST says that something else has the target's name, ESTALE that something else has the source's name. Nothing has changed
//     then. A target that is gone is no conflict, unless the call is strict.
//  3. A replacement is one step, unless only an edit in place keeps what [Draft.Edit] asks for. A later PutFile, Complete or Landed finishes
//     such an edit, and until then Cancel fails with EBUSY. Writing needs no right to delete.
//  4. Every call can be repeated after a lost answer, also by another process. It then finds its own work, and succeeds.
//  5. Directories above a target are made if they are missing. A directory stays when its last entry goes.
//  6. No request begins after the context has ended, which [Proceed] tells. A hidden file gets its name only after it has asked again.
//  7. When a call has found that the draft has landed, nothing hidden is left of it.
type Changer interface {
	// PutFile writes a small file. A file with the same bytes under that name counts as the result of an earlier try, but see [Draft.Strict].
	PutFile(ctx context.Context, d Draft, content []byte) (Info, error)

	// Begin starts the upload of a file, of which nothing is visible until Complete. Any process can use the handle that it returns.
	Begin(ctx context.Context, d Draft) (upload string, err error)

	// Fill sends the bytes of an upload, once. Writing fails with ENOENT, at the latest in Finish, if the upload was canceled.
	Fill(ctx context.Context, name, upload string) (Filler, error)

	// Complete gives a filled upload its name. ENOENT says that the write must begin anew: the upload is gone or of no more use, and
	// has not become the file, or it was begun for another name. After EEXIST the upload is still there.
	Complete(ctx context.Context, d Draft, upload, receipt string) (Info, error)

	// Landed describes the file that an earlier PutFile or Complete of the draft has made. ENOENT says that the name has no such file, or
	// that the kind cannot tell. receipt is empty for a PutFile.
	Landed(ctx context.Context, d Draft, receipt string) (Info, error)

	// Cancel forgets an upload. That it is gone or complete is fine. Without a handle it forgets what the token leads to, if anything.
	Cancel(ctx context.Context, d Draft, upload string) error

	// PutDir makes a directory. That it is there is fine.
	PutDir(ctx context.Context, name string, mode fs.FileMode) error

	// MoveFile gives a file another name, in place of the version that to names. If [Changer.Copies], the file keeps its old name too,
	// until RemoveFiles. ENOENT says that the file is under neither name.
	MoveFile(ctx context.Context, from, to Object) (Info, error)

	// Moved describes what a file of version v has become that was moved to a name. ESTALE says that something else is there.
	Moved(ctx context.Context, to string, v Version) (Info, error)

	// MoveDir gives a directory a name that is free, or is that of an empty directory. If [Changer.Copies], it copies all that is in the
	// directory, files called [Marker] last, and replaces nothing; the old names stay until RemoveMoved. ENOENT says that there is no
	// directory under either name.
	MoveDir(ctx context.Context, from, to string, step Step) error

	// RemoveMoved removes each object below from whose copy is below to, or which is a copy of that, and the directories that are
	// empty then. It returns how many objects stay. It does nothing unless [Changer.Copies].
	RemoveMoved(ctx context.Context, from, to string, step Step) (kept int, err error)

	// RemoveFiles removes up to [MostRemoved] files, with as few requests as it can, and returns an error for each. A file that is
	// gone is fine, but see [Object.Strict].
	RemoveFiles(ctx context.Context, files []Object) []error

	// RemoveDirs removes up to [MostRemoved] empty directories, in the order given, and returns an error for each: ENOTEMPTY if it holds
	// anything, also what no listing shows. A directory that is gone is fine.
	RemoveDirs(ctx context.Context, names []string) []error

	// Remove removes whatever has a name: an object of any version, or an empty directory (ENOTEMPTY otherwise). It is for entries that
	// have no version to compare, and for hidden files. So rules 1 and 4 do not hold: a name that is gone is ENOENT.
	Remove(ctx context.Context, name string) error

	// Copies says that a move is a copy and a later removal, object by object.
	Copies() bool
}

// ChangerOf returns u as a [Changer]. Every kind that can be written is one, so the error for any other is EROFS.
func ChangerOf(u UFS) (Changer, error) {
	if c, able := u.(Changer); able {
		return c, nil
	}
	return nil, &Reason{Errno: syscall.EROFS, Text: "this kind of source can only be read"}
}

// MostRemoved is how many names one call of a [Changer] removes.
const MostRemoved = 1000

// Marker is the name of the file by which a job says that its output is complete.
const Marker = "_SUCCESS"

// Step is called before work on a directory begins, and then about every thousand objects, with the number of those that are done.
// Its error ends the work.
type Step func(done int) error

// Report calls the step, unless it is nil.
func (s Step) Report(done int) error {
	if s == nil {
		return nil
	}
	return s(done)
}

// Filler receives the bytes of an upload, in order. Exactly one of Finish and Abort ends it.
type Filler interface {
	io.Writer

	// Finish makes the bytes durable, and returns what [Changer.Complete] needs to know of them.
	Finish(ctx context.Context) (receipt string, err error)

	// Abort stops sending. The upload stays until [Changer.Cancel].
	Abort()
}

// Splicer is an ability of a [Filler] that takes bytes without receiving them. Its calls mix with Write in any order.
//
// A kind may go on copying after Splice has returned. If the source changes or goes meanwhile, a later call fails with ESTALE, at the
// latest Finish. That the upload was canceled is never said by Splice. After any error the filler is only aborted.
type Splicer interface {
	// Splice appends n bytes from an offset of a file of the same under file system. ESTALE or ENOENT says that the name has not that version.
	Splice(ctx context.Context, from Object, off, n int64) error
	// Skip appends n zeros.
	Skip(n int64) error
}

// Attributer is an ability of a [Changer] that keeps permissions and times.
type Attributer interface {
	// SetAttributes changes a file of that version, or a directory if the version is empty, and says what it is then. A nil mode and a
	// zero time stay as they are. ESTALE says that something else has the name.
	SetAttributes(ctx context.Context, o Object, mode *fs.FileMode, modified time.Time) (Info, error)
}

// Owner names a user and a group. A name that is empty, or that the store does not know, changes nothing.
type Owner struct{ User, Group string }

// Chowner is an ability of an [Attributer] that gives files to users. Where the store forbids that, they keep their owner, without an error.
type Chowner interface {
	// KeepsOwners reports whether this process may give files away.
	KeepsOwners() bool

	// PutDirFor is [Changer.PutDir]. Only a directory that the call makes gets the owner.
	PutDirFor(ctx context.Context, name string, mode fs.FileMode, owner Owner) error

	// Chown changes a file of that version, or a directory if the version is empty. ESTALE says that something else has the name.
	Chown(ctx context.Context, o Object, owner Owner) error
}

// EditChecker is an ability of a [Changer] that refuses some edits.
type EditChecker interface {
	// RefusesEdits reports whether CheckEdit is worth asking.
	RefusesEdits() bool

	// CheckEdit returns the refusal that a [Draft.Edit] of a file would get, as far as that can be told without a change.
	CheckEdit(ctx context.Context, name string) error
}

// HardLinker is an ability of a [Changer] in which a file can have several names.
type HardLinker interface {
	// FileOf returns what the versions of a file have in common, under all its names.
	FileOf(Version) string
}

// Linker is an ability of a [Changer] that has symbolic links.
type Linker interface {
	// PutLink makes a symbolic link as [Changer.PutFile] makes a file. Its version names the link itself, not what it leads to: with it
	// the link can be moved, replaced and removed.
	PutLink(ctx context.Context, d Draft, target string) (Version, error)
}

// LinkFollower is an ability of a UFS whose names lead through symbolic links.
type LinkFollower interface {
	// ReadLink describes a link itself, with the version of [Linker] and the target in [Info.Attributes]. EINVAL says that it is no link.
	ReadLink(ctx context.Context, name string) (Info, error)

	// DeepestLink returns the longest part of a name that is a link, which may be all of it; "" if there is none.
	DeepestLink(ctx context.Context, name string) (string, error)
}

// Attributes are what a store keeps of a file, a directory or a symbolic link besides its bytes.
type Attributes struct {
	Mode    uint32 // permission, set-id and sticky bits, as chmod takes them
	HasMode bool
	ModTime time.Time         // zero: none
	Xattr   map[string][]byte // by their names without "user."
	Link    string            // the target, if this is a symbolic link. It is also the object's content
}

// AttributeKeeper is an ability of a [Changer] that stores [Attributes] with its objects, but shows none in a listing. A file or a link
// gets them by [Draft.Attributes]. A link is an object like any other: it is moved, replaced and removed by its version.
//
// A call that has stored or read attributes sets [Info.Described].
type AttributeKeeper interface {
	// KeepsAttributes reports whether the mount's options allow the other methods.
	KeepsAttributes() bool

	// HasRoomFor reports whether an object can hold these extended attributes.
	HasRoomFor(xattr map[string][]byte) bool

	// PutDirWith is [Changer.PutDir] with attributes. [Info.Described] is zero if the store keeps none of directories.
	PutDirWith(ctx context.Context, name string, a Attributes) (Info, error)

	// ReplaceAttributes gives other attributes to a file of that version, or to a directory if the version is empty. The file may get
	// another version by that, as by a move. ESTALE means that something else has the name.
	ReplaceAttributes(ctx context.Context, o Object, a Attributes) (Info, error)

	// Describe reads the attributes of those entries of a directory that may have some, and that wanted accepts. The entries come from a
	// Stat or a listing that began at the given time, and are changed in place. A link that cannot be read gets [Info.Omitted].
	Describe(ctx context.Context, dir string, entries []Info, began time.Time, wanted func(Info) bool) error
}

// KeeperOf returns u as an [AttributeKeeper], or nil if it keeps no attributes in that way.
func KeeperOf(u UFS) AttributeKeeper {
	keeper, able := u.(AttributeKeeper)
	if !able || !keeper.KeepsAttributes() {
		return nil
	}
	return keeper
}

// Headers are what an S3 client says of an object besides its bytes.
type Headers struct {
	// Fields are by their names in lower case: content-type, content-encoding, content-language, content-disposition, cache-control,
	// expires, and the user's metadata, whose names begin with x-amz-meta-.
	Fields map[string]string
	Tags   map[string]string
}

// HeaderKeeper is the ability of a bucket to show objects as an S3 client has put them. A file gets them by [Draft.Headers].
type HeaderKeeper interface {
	// Headers reads those of a file of that version, with its tags if the store says that it has some. ESTALE means that another version
	// has the name.
	Headers(ctx context.Context, o Object) (Headers, error)

	// Tags reads those of a file. EOPNOTSUPP means that the store has none.
	Tags(ctx context.Context, name string) (map[string]string, error)

	// SetTags replaces those of a file of that version, which stays. ESTALE means that another version has the name.
	SetTags(ctx context.Context, o Object, tags map[string]string) error

	// ETagOf returns the ETag that the bucket has given a version; "" if it has none.
	ETagOf(v Version) string

	// MarkerOf returns which marker somebody has put for a directory. One that a removal has left to keep it does not count.
	MarkerOf(ctx context.Context, dir string) (MarkerKind, error)

	// Unmark removes the marker of a directory, unless that holds attributes. What is in the directory stays.
	Unmark(ctx context.Context, dir string) error
}

// MarkerKind is the kind of object that stands for a directory in a bucket.
type MarkerKind int

// The kinds.
const (
	NoMarker MarkerKind = iota
	PlainMarker
	AttributeMarker // it holds the directory's attributes
)
