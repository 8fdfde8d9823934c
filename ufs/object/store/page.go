package store

import "time"

// MaxKeys is how many keys one request lists or removes, at most.
const MaxKeys = 1000

// Query asks for one page of a listing.
type Query struct {
	Prefix     string
	StartAfter string // only keys after this one, if the store lists by key
	Flat       bool   // all keys; otherwise those with a further slash are grouped into common prefixes
	Limit      int    // 0: MaxKeys
	Token      string // Next of the previous page of the same query; "": the first page

	Buffer []Object // that the page may overwrite and use; may be nil
}

// Page is one page of a listing. It may be empty without being the last. A faulty store may repeat pages without end.
type Page struct {
	Objects []Object // in the store's order, perhaps objects before common prefixes
	More    bool
	Next    string // opaque token, if More
	Server  Server
}

// Versioning is whether a bucket keeps versions.
type Versioning struct {
	Configured bool // it is enabled or suspended
	Enabled    bool
	Server     Server
}

// Server is what a response reveals about the store.
type Server struct {
	Date time.Time // by its clock; zero: not known

	ListsEmptyPrefixes bool // it goes on listing directories that have lost their keys
	RedatesVersions    bool // it changes the time of a version that is replaced
}
