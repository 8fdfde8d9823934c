package ufs

import "context"

// Sought is a version of a file that is looked for, and what was found of it.
type Sought struct {
	Object

	Readable bool    // Open yields it
	Lasting  Version // names the same bytes, also after the file has been replaced or removed; "": nothing does
}

// Versioner is an ability of a UFS that may keep the old versions of its files.
type Versioner interface {
	// CopyVersion has the store copy a version of a file, in place of the version that to names. The names may be the same. It follows
	// the rules of [Changer].
	CopyVersion(ctx context.Context, from, to Object) (Info, error)
}
