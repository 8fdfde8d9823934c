package proxy

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"goosefs/internal/client"
	"goosefs/internal/wire/clusterpb"
	"goosefs/roles/proxy/s3api"
)

// Source is a directory that a cluster serves under its own path, such as /bucket/prefix.
type Source struct {
	Scope  string
	Client client.Config
}

// scope is [Options.Scope]. The directories above it exist only in the namespace, so an answer about any other key would be wrong: the
// real bucket may have it, and would never get it.
type scope string

func (s scope) contains(o object) bool { return strings.HasPrefix(o.path()+"/", string(s)+"/") }

// begins reports whether the keys in the scope begin with that of o.
func (s scope) begins(o object) bool { return strings.HasPrefix(string(s)+"/", "/"+o.bucket+"/"+o.key) }

// source is a scope with the client of its cluster.
type source struct {
	scope
	fs *client.FS
}

// sources are sorted by depth, the deepest first. So a key in two scopes belongs to the inner one.
type sources []source

func sortSources(all sources) sources {
	slices.SortStableFunc(all, func(a, b source) int { return cmp.Compare(len(b.scope), len(a.scope)) })
	return all
}

func (all sources) close() (err error) {
	for _, s := range all {
		err = errors.Join(err, s.fs.Close())
	}
	return err
}

// containing returns the client that has an object; nil if none has.
func (all sources) containing(o object) *client.FS {
	if i := slices.IndexFunc(all, func(s source) bool { return s.contains(o) }); i >= 0 {
		return all[i].fs
	}
	return nil
}

// listing returns the clients that may have keys which begin with that of o.
func (all sources) listing(o object) (found []*client.FS) {
	for _, s := range all {
		if strings.HasPrefix("/"+o.bucket+"/"+o.key, string(s.scope)+"/") {
			return append(found, s.fs)
		}
		if o.bucket == "" || s.begins(o) {
			found = append(found, s.fs)
		}
	}
	return found
}

func (all sources) refusal() error {
	var names []string
	for _, s := range all {
		names = append(names, "s3:/"+string(s.scope)+"/")
	}
	slices.Sort(names)
	return s3api.AccessDenied.Errorf("This endpoint serves only %s.", strings.Join(names, " and "))
}

// chooseSource admits what is in a scope, and what clients ask on their way to one. Deletions are checked key by key.
func (q *request) chooseSource(op operation) error {
	o := q.object
	if o.key == "" && o.bucket != "" && strings.HasPrefix(op.name, "List") {
		o.key = q.query.Get("prefix")
	}
	if from, err := parseSource(q.r.Header.Get("X-Amz-Copy-Source")); err == nil && q.sources.containing(from) == nil {
		return q.sources.refusal()
	}
	if q.fs = q.sources.containing(o); q.fs != nil {
		return nil
	}
	onTheWay := strings.HasPrefix(op.name, "List") || strings.HasPrefix(op.name, "Head") || op.name == "GetBucketLocation" ||
		op.name == "CreateBucket" || op.name == "DeleteObjects" || op.name == "PutObject" && o.directory()
	if below := q.sources.listing(o); onTheWay && len(below) > 0 {
		q.fs = below[0]
		return nil
	}
	return q.sources.refusal()
}

// about returns the request with the client that has another object, which [request.chooseSource] has admitted.
func (q *request) about(o object) *request {
	other := *q
	other.fs = q.sources.containing(o)
	return &other
}

// mergePages makes one page of those that several sources have given for a request. Of equal keys the earlier page's counts.
func mergePages(pages []*clusterpb.ObjectPage, limit int) *clusterpb.ObjectPage {
	if len(pages) == 1 {
		return pages[0]
	}
	merged := &clusterpb.ObjectPage{}
	for _, p := range pages {
		merged.Objects = append(merged.Objects, p.GetObjects()...)
	}
	slices.SortStableFunc(merged.Objects, func(a, b *clusterpb.ListedObject) int { return cmp.Compare(a.GetKey(), b.GetKey()) })
	merged.Objects = slices.CompactFunc(merged.Objects, func(a, b *clusterpb.ListedObject) bool { return a.GetKey() == b.GetKey() })
	for _, p := range pages {
		if n := len(p.GetObjects()); p.GetTruncated() && n > 0 { // its next keys may come before the rest of the others
			merged.Objects = slices.DeleteFunc(merged.Objects, func(o *clusterpb.ListedObject) bool { return o.GetKey() > p.Objects[n-1].GetKey() })
			merged.Truncated = true
		}
	}
	if limit = min(limit, maxListed); len(merged.Objects) > limit {
		merged.Objects, merged.Truncated = merged.Objects[:limit], true
	}
	return merged
}
