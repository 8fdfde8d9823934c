package ufs

import "context"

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
