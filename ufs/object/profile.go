package object

import (
	"net/url"
	"slices"
	"strings"
	"time"
)

// Profile is what one vendor's store can do, as the vendor documents it. The fields from Conditional on mean what they mean in
// [Options]. Where a profile says that a store may know something, the mount tests it and falls back.
type Profile struct {
	Name    string
	Domains []string // of the store's endpoints
	Sources []string // the documents that the entry is taken from

	Conditional, Forbids bool
	ForbidLapses         bool
	CRC32C               bool
	ListV1               bool
	Listings             Consistency
	WriteInterval        time.Duration
	LongestKey           int
	MostMetadata         int
	InheritedACLs        bool
	CannedACLs           bool
	HidesTags            bool
	MostCopy             int64
	WholeCopies          bool
	PlainPartCopies      bool
	EqualParts           bool
	SingleRemovals       bool
	VersionHeader        string
	Generations          bool
	Hub                  bool
}

// Profiles is the table of stores. The last entry is for any other store with S3's protocol.
func Profiles() []Profile {
	return []Profile{
		{
			Name: "amazon", Domains: []string{"amazonaws.com", "amazonaws.com.cn"},
			Sources: []string{
				"https://docs.aws.amazon.com/AmazonS3/latest/userguide/qfacts.html",
				"S3 API reference: CompleteMultipartUpload, CopyObject, HeadObject",
			},
			Conditional: true, CRC32C: true, LongestKey: 1024, MostCopy: 5 << 30, HidesTags: true,
		},
		{
			Name: "cos", Domains: []string{"myqcloud.com", "tencentcos.cn"},
			Sources: []string{
				"https://intl.cloud.tencent.com/document/product/436/13324",
				"COS documentation 436/7734 (GET Bucket), 436/7749 (PUT Object)",
			},
			Forbids: true, ForbidLapses: true, ListV1: true, Listings: LateListings, LongestKey: 850, MostCopy: 5 << 30,
			VersionHeader: "X-Cos-Version-Id", InheritedACLs: true, HidesTags: true,
		},
		{
			Name: "oss", Domains: []string{"aliyuncs.com"},
			Sources: []string{
				"https://help.aliyun.com/en/oss/developer-reference/uploadpartcopy",
				"https://help.aliyun.com/en/oss/developer-reference/prevent-objects-from-being-overwritten-by-objects-that-have-the-same-names-2",
			},
			Forbids: true, ForbidLapses: true, ListV1: true, LongestKey: 1023, MostCopy: 1 << 30,
			VersionHeader: "X-Oss-Version-Id", MostMetadata: 8 << 10, CannedACLs: true, HidesTags: true,
		},
		{
			Name: "google", Domains: []string{"googleapis.com"},
			Sources: []string{"https://cloud.google.com/storage/quotas"},
			ListV1:  true, LongestKey: 1024, MostCopy: 5 << 40, WholeCopies: true, SingleRemovals: true,
			WriteInterval: time.Second, VersionHeader: "X-Goog-Generation", Generations: true,
			MostMetadata: 8 << 10, InheritedACLs: true, CannedACLs: true,
		},
		{
			Name: "r2", Domains: []string{"r2.cloudflarestorage.com"},
			Sources: []string{
				"https://developers.cloudflare.com/r2/platform/limits",
				"R2 documentation: S3 API compatibility; error codes 10048 and 10058",
			},
			Conditional: true, CRC32C: true, LongestKey: 1024, MostCopy: mostPart, PlainPartCopies: true, EqualParts: true,
			WriteInterval: time.Second,
		},
		{
			Name: "hub", Domains: []string{"s3.hf.co"},
			Sources:     []string{"https://huggingface.co/docs/hub/storage-buckets-s3"},
			Conditional: true, LongestKey: 1024, MostCopy: 5 << 30, WholeCopies: true, Hub: true,
		},
		{
			Name:        "generic",
			Sources:     []string{"Amazon's protocol and limits, without its guarantees"},
			Conditional: true, CRC32C: true, Listings: UnknownListings, LongestKey: 1024, MostCopy: 5 << 30, HidesTags: true,
		},
	}
}

// ProfileNamed returns the profile of a name, or else the generic one.
func ProfileNamed(name string) Profile {
	return findProfile(func(p Profile) bool { return p.Name == name })
}

// ProfileAt returns the profile of the store at host[:port][/path].
func ProfileAt(endpoint string) Profile {
	endpoint, _, _ = strings.Cut(endpoint, "/")
	host := "." + strings.TrimSuffix(strings.ToLower((&url.URL{Host: endpoint}).Hostname()), ".")
	return findProfile(func(p Profile) bool {
		return slices.ContainsFunc(p.Domains, func(domain string) bool { return strings.HasSuffix(host, "."+domain) })
	})
}

func findProfile(match func(Profile) bool) Profile {
	all := Profiles()
	if i := slices.IndexFunc(all, match); i >= 0 {
		return all[i]
	}
	return all[len(all)-1]
}

// Apply returns the options with the store's abilities and limits. A wish to list by marker is kept.
func (p Profile) Apply(o Options) Options {
	o.Conditional, o.Forbids, o.ForbidLapses, o.CRC32C = p.Conditional, p.Forbids, p.ForbidLapses, p.CRC32C
	o.ListV1, o.Listings, o.WriteInterval = o.ListV1 || p.ListV1, p.Listings, p.WriteInterval
	o.LongestKey, o.MostCopy = p.LongestKey, p.MostCopy
	o.MostMetadata, o.InheritedACLs, o.CannedACLs, o.HidesTags = p.MostMetadata, p.InheritedACLs, p.CannedACLs, p.HidesTags
	o.WholeCopies, o.SingleRemovals = p.WholeCopies, p.SingleRemovals
	o.PlainPartCopies, o.EqualParts = p.PlainPartCopies, p.EqualParts
	o.VersionHeader, o.Generations = p.VersionHeader, p.Generations
	o.Hub, o.NoAttributes = p.Hub, o.NoAttributes || p.Hub
	return o
}
