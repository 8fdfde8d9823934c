package standin

import (
	"bytes"
	"cmp"
	"encoding/xml"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	copySource   = "X-Amz-Copy-Source"
	storageClass = "X-Amz-Storage-Class"
	contentHost  = "content.invalid"
)

// shown reports whether a HEAD repeats a header of the request that made the object.
func shown(name string) bool {
	switch name {
	case "Content-Type", "Content-Encoding", "Content-Language", "Content-Disposition", "Cache-Control", "Expires",
		storageClass, "X-Amz-Archive-Status":
		return true
	}
	return strings.HasPrefix(name, "X-Amz-Meta-") || strings.HasPrefix(name, "X-Cos-Meta-") || strings.HasPrefix(name, "X-Amz-Server-Side-Encryption")
}

func (b *Bucket) get(w http.ResponseWriter, r Request) *Refusal {
	o := b.mu.objects[r.Key]
	switch {
	case o == nil:
		return &Refusal{http.StatusNotFound, "NoSuchKey"}
	case b.rules.Redirects && r.Op == Get && r.URL.Host != contentHost:
		http.Redirect(w, r.Request, "http://"+contentHost+r.URL.EscapedPath(), http.StatusFound)
		return nil
	case r.URL.Host == contentHost && r.Header.Get("Authorization")+r.Header.Get("If-Match") != "":
		return &Refusal{http.StatusBadRequest, "InvalidArgument"}
	case !matches(o, r.Header.Get("If-Match")):
		return &Refusal{http.StatusPreconditionFailed, "PreconditionFailed"}
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	for name, values := range o.Header {
		if shown(name) && !(b.rules.NoMetadata && strings.HasPrefix(name, "X-Amz-Meta-")) {
			w.Header()[name] = values
		}
	}
	if count := len(o.tags()); count > 0 && !b.DeniesTags {
		w.Header().Set("X-Amz-Tagging-Count", fmt.Sprint(count))
	}
	if r.Header.Get("Range") == "" { // ServeContent leaves it out for an encoded object
		w.Header().Set("Content-Length", fmt.Sprint(len(o.Data)))
	}
	w.Header().Set("ETag", quoted(o.ETag))
	http.ServeContent(w, r.Request, "", o.Modified, bytes.NewReader(o.Data))
	return nil
}

// admit checks a request that gives a key an object.
func (b *Bucket) admit(r Request) *Refusal {
	if time.Since(b.mu.written[r.Key]) < b.rules.WriteInterval {
		b.mu.throttled++
		return &Refusal{http.StatusTooManyRequests, "TooManyRequests"}
	}
	switch old, match := b.mu.objects[r.Key], r.Header.Get("If-Match"); {
	case b.rules.Forbid && !b.mu.versioned && old != nil && r.Header.Get("X-Cos-Forbid-Overwrite") == "true":
		return &Refusal{http.StatusConflict, "FileAlreadyExists"}
	case !b.rules.Conditions:
	case old == nil && match != "":
		return &Refusal{http.StatusNotFound, "NoSuchKey"}
	case old != nil && (r.Header.Get("If-None-Match") == "*" || !matches(old, match)):
		return &Refusal{http.StatusPreconditionFailed, "PreconditionFailed"}
	}
	return nil
}

func (b *Bucket) write(key string, o *Object) {
	b.set(key, o)
	b.mu.written[key] = time.Now()
}

// source returns the object that a request wants copied, or nil.
func (b *Bucket) source(r Request) *Object {
	name, _ := url.PathUnescape(r.Header.Get(copySource)) // a bad one is not found
	_, key, _ := strings.Cut(strings.TrimPrefix(name, "/"), "/")
	return b.mu.objects[key]
}

// copied returns the bytes that a request wants copied.
func (b *Bucket) copied(r Request) ([]byte, *Refusal) {
	o := b.source(r)
	switch {
	case o == nil:
		return nil, &Refusal{http.StatusNotFound, "NoSuchKey"}
	case o.Header.Get("X-Amz-Archive-Status") != "":
		return nil, &Refusal{http.StatusForbidden, "InvalidObjectState"}
	case !matches(o, r.Header.Get(copySource+"-If-Match")):
		return nil, &Refusal{http.StatusPreconditionFailed, "PreconditionFailed"}
	case r.Header.Get(copySource+"-Range") == "":
		return o.Data, nil
	}
	var first, last int
	if _, err := fmt.Sscanf(r.Header.Get(copySource+"-Range"), "bytes=%d-%d", &first, &last); err != nil || last >= len(o.Data) {
		return nil, &Refusal{http.StatusBadRequest, "InvalidArgument"}
	}
	return o.Data[first : last+1], nil
}

func (b *Bucket) put(w http.ResponseWriter, r Request, body []byte) (no *Refusal) {
	if r.Op == Copy {
		body, no = b.copied(r)
	}
	if no == nil {
		no = b.admit(r)
	}
	if no != nil {
		return no
	}
	o := newObject(body, r.Header.Clone())
	if tags := b.tagsOfWrite(r); tags != "" {
		o.Header.Set(tagging, tags)
	}
	b.write(r.Key, o)
	answerWrite(w, r, o)
	return nil
}

// answerWrite describes an object or a part that was sent or copied.
func answerWrite(w http.ResponseWriter, r Request, o *Object) {
	w.Header().Set("ETag", quoted(o.ETag))
	if r.Header.Get(copySource) != "" {
		writeXML(w, "CopyObjectResult", struct{ ETag, LastModified string }{quoted(o.ETag), o.Modified.Format(time.RFC3339)})
	}
}

func (b *Bucket) deleteMany(w http.ResponseWriter, r Request, body []byte) *Refusal {
	var wanted struct{ Object []struct{ Key, ETag string } }
	if b.rules.NoBatchDelete {
		return &Refusal{http.StatusBadRequest, "NotImplemented"}
	}
	if err := xml.Unmarshal(body, &wanted); err != nil || len(wanted.Object) > 1000 {
		return &Refusal{http.StatusBadRequest, "MalformedXML"}
	}
	type failure struct{ Key, Code string }
	var result struct{ Error []failure }
	for _, doomed := range wanted.Object {
		no := b.refusal(Request{r.Request, Delete, doomed.Key})
		if o := b.mu.objects[doomed.Key]; no == nil && o != nil && b.rules.DeleteByETag && !matches(o, doomed.ETag) {
			no = &Refusal{Code: "PreconditionFailed"}
		}
		if no != nil {
			result.Error = append(result.Error, failure{doomed.Key, no.Code})
		} else {
			b.set(doomed.Key, nil)
		}
	}
	writeXML(w, "DeleteResult", result)
	return nil
}

const tagging = "X-Amz-Tagging"

func (o *Object) tags() url.Values {
	tags, _ := url.ParseQuery(o.Header.Get(tagging)) // a bad one is left out
	return tags
}

// tagsOfWrite returns the tags that a request would give its object.
func (b *Bucket) tagsOfWrite(r Request) string {
	if from := b.source(r); r.Op == Copy && from != nil && r.Header.Get(tagging+"-Directive") != "REPLACE" {
		return from.Header.Get(tagging)
	}
	return r.Header.Get(tagging)
}

// checkDescription refuses a request for its tags or metadata.
func (b *Bucket) checkDescription(r Request) *Refusal {
	size := 0
	for name := range r.Header {
		if key, is := strings.CutPrefix(name, "X-Amz-Meta-"); is {
			size += len(key) + len(r.Header.Get(name))
		}
	}
	switch {
	case b.DeniesTags && (r.Op == GetTags || b.tagsOfWrite(r) != ""):
		return &Refusal{http.StatusForbidden, "AccessDenied"}
	case b.rules.MostMetadata > 0 && size > b.rules.MostMetadata:
		return &Refusal{http.StatusBadRequest, "MetadataTooLarge"}
	}
	return nil
}

// describe answers with the tags or the ACL of an object. Of ACLs it knows public-read, and the grant to read for one id.
func (b *Bucket) describe(w http.ResponseWriter, r Request) *Refusal {
	type tag struct{ Key, Value string }
	var set struct {
		Tags []tag `xml:"TagSet>Tag"`
	}
	switch o := b.mu.objects[r.Key]; {
	case r.Op == GetACL && !b.rules.ACLs:
		return &Refusal{http.StatusNotImplemented, "NotImplemented"}
	case o == nil:
		return &Refusal{http.StatusNotFound, "NoSuchKey"}
	case r.Op == GetTags:
		for key, values := range o.tags() {
			set.Tags = append(set.Tags, tag{key, values[0]})
		}
		writeXML(w, "Tagging", set)
	default:
		const grant = "<Grant><Grantee>%s</Grantee><Permission>%s</Permission></Grant>"
		grants := fmt.Sprintf(grant, "<ID>owner</ID>", "FULL_CONTROL")
		if o.Header.Get("X-Amz-Acl") == "public-read" {
			grants += fmt.Sprintf(grant, "<URI>http://acs.amazonaws.com/groups/global/AllUsers</URI>", "READ")
		}
		if id, has := strings.CutPrefix(o.Header.Get("X-Amz-Grant-Read"), "id="); has {
			grants += fmt.Sprintf(grant, "<ID>"+strings.Trim(id, `"`)+"</ID>", "READ")
		}
		fmt.Fprintf(w, "<AccessControlPolicy><Owner><ID>owner</ID></Owner><AccessControlList>%s</AccessControlList></AccessControlPolicy>", grants)
	}
	return nil
}

type listedObject struct {
	Key, LastModified, ETag, StorageClass string
	Size                                  int
}

type listing struct {
	EncodingType          string `xml:",omitempty"`
	IsTruncated           bool
	NextMarker            string `xml:",omitempty"`
	NextContinuationToken string `xml:",omitempty"`
	Contents              []listedObject
	CommonPrefixes        []struct{ Prefix string }
}

// listed returns the objects as listings show them now.
func (b *Bucket) listed() map[string]*Object {
	all, now := maps.Clone(b.mu.objects), time.Now()
	for key, past := range b.mu.past {
		switch i := slices.IndexFunc(past, func(f former) bool { return f.until.After(now) }); {
		case i < 0:
			delete(b.mu.past, key)
		case past[i].object == nil:
			delete(all, key)
		default:
			all[key] = past[i].object
		}
	}
	return all
}

func (b *Bucket) list(w http.ResponseWriter, r Request) *Refusal {
	query := r.URL.Query()
	switch {
	case query.Has("versioning"):
		writeXML(w, "VersioningConfiguration", struct{}{})
		return nil
	case query.Has("uploads"):
		b.listUploads(w, r.Key)
		return nil
	}
	most, err := strconv.Atoi(cmp.Or(query.Get("max-keys"), "1000"))
	if err != nil || most > 1000 || b.rules.NoListV2 && query.Has("list-type") {
		return &Refusal{http.StatusBadRequest, "InvalidArgument"}
	}
	token, _ := url.QueryUnescape(query.Get("continuation-token")) // it was escaped below
	last := cmp.Or(token, query.Get("start-after"), query.Get("marker"))
	page, all, encode := listing{EncodingType: query.Get("encoding-type")}, b.listed(), url.QueryEscape
	if page.EncodingType == "" {
		encode = func(key string) string { return key }
	}
	for _, key := range slices.Sorted(maps.Keys(all)) {
		rest, inside := strings.CutPrefix(key, r.Key)
		entry, common := key, query.Get("delimiter") != "" && strings.Contains(rest, "/")
		if common {
			entry = r.Key + rest[:strings.Index(rest, "/")+1]
		}
		if !inside || entry <= last {
			continue
		}
		if len(page.Contents)+len(page.CommonPrefixes) == most {
			page.IsTruncated, page.NextMarker, page.NextContinuationToken = true, encode(last), url.QueryEscape(last)
			break
		}
		last = entry
		if common {
			page.CommonPrefixes = append(page.CommonPrefixes, struct{ Prefix string }{encode(entry)})
			continue
		}
		o := all[key]
		class := cmp.Or(o.Header.Get(storageClass), "STANDARD")
		page.Contents = append(page.Contents, listedObject{encode(key), o.Modified.Format(time.RFC3339), quoted(o.ETag), class, len(o.Data)})
	}
	writeXML(w, "ListBucketResult", page)
	return nil
}
