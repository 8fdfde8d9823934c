package ufs

import (
	"context"
	"time"
)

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
