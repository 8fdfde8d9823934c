// Package standin is a bucket in memory that speaks S3's protocol with the delays and refusals that one vendor documents for its
// store. It checks no signatures. Its rules are kept apart from the profiles of ufs/object, so that a wrong profile fails a test.
//
// A [Bucket] is an http.RoundTripper that needs no network, so it also works in simulated time. Buckets are addressed by path.
package standin

import "time"

// Rules are the ways in which a store differs from one that takes every request and ignores all conditions of writes.
type Rules struct {
	Name string // of the profile

	Conditions   bool // If-None-Match and If-Match hold for writes
	DeleteByETag bool // ETags in removals hold
	Forbid       bool // x-cos-forbid-overwrite holds, until the bucket gets versioning
	Overtaken    bool // an upload whose key was deleted after it began cannot be completed on a condition

	ListingLag    time.Duration // for which listings show a key as it was before a request changed it
	WriteInterval time.Duration // within which a second write of a key gets 429

	EqualParts      bool // all parts but a shorter last one must have one length
	NoPartCopies    bool
	PlainPartCopies bool // a copy into a part is refused if it has a condition
	NoBatchDelete   bool
	NoListV2        bool
	LongestKey      int
	MostMetadata    int // bytes of names and values
	ACLs            bool

	NoMetadata bool // and an ETag depends on the bytes alone
	NoMarkers  bool // a key that ends in a slash is refused
	Redirects  bool // a read is sent to another host, which takes no credentials and no conditions
}

// Stores returns the rules for each profile. The sources are those that object.Profiles names.
func Stores() []Rules {
	return []Rules{
		{Name: "amazon", Conditions: true, DeleteByETag: true, Overtaken: true, LongestKey: 1024, MostMetadata: 2 << 10, ACLs: true},
		{Name: "cos", Forbid: true, ListingLag: 20 * time.Second, NoListV2: true, LongestKey: 850},
		{Name: "oss", Forbid: true, LongestKey: 1023},
		{Name: "google", WriteInterval: time.Second, NoPartCopies: true, NoBatchDelete: true, LongestKey: 1024},
		{Name: "r2", Conditions: true, WriteInterval: time.Second, EqualParts: true, PlainPartCopies: true, LongestKey: 1024},
		{Name: "hub", Conditions: true, NoPartCopies: true, NoMetadata: true, NoMarkers: true, Redirects: true, LongestKey: 1024},
		{Name: "generic", LongestKey: 1024},
	}
}

// Store returns the rules of one profile.
func Store(name string) Rules {
	for _, rules := range Stores() {
		if rules.Name == name {
			return rules
		}
	}
	panic("no stand-in for the profile " + name)
}
