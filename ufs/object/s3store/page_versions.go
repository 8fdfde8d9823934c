package s3store

import (
	"cmp"
	"encoding/xml"
	"fmt"
	"net/url"
	"strings"
	"time"

	"goosefs/ufs/object/store"
)

// The library refuses a page of versions with an element that it does not know, such as Ceph's Tenant, and drops Google's DeletedTime. So these
// pages are read here, in S3's form and in Google's own.

// parseVersions appends the entries of a page of versions, and returns where the next page begins.
func parseVersions(body []byte, to []store.Object) (objects []store.Object, more bool, next position, err error) {
	var p markedPage
	if err := xml.Unmarshal(body, &p); err != nil {
		return nil, false, next, err
	}
	if name := p.XMLName.Local; !strings.HasSuffix(name, "Result") && !strings.HasSuffix(name, "Response") {
		return nil, false, next, fmt.Errorf("the answer is no listing of versions, but <%s>", name)
	}
	for _, e := range p.Others {
		if !e.isEntry() {
			continue
		}
		o, err := e.version(p.EncodingType == "url")
		if err != nil {
			return nil, false, next, fmt.Errorf("in a listing of versions: %w", err)
		}
		to = append(to, o)
	}
	if p.IsTruncated {
		next = p.next(p.entries())
	}
	return to, p.IsTruncated, next, nil
}

func (e pageEntry) version(escaped bool) (o store.Object, err error) {
	o = store.Object{
		Key: e.Key + e.Prefix, VersionID: cmp.Or(e.VersionID, e.Generation), ETag: strings.Trim(e.ETag, `"`), StorageClass: e.StorageClass, Size: e.Size,
		IsLatest: e.IsLatest, IsDeleteMarker: e.XMLName.Local == "DeleteMarker",
	}
	if escaped {
		if o.Key, err = url.QueryUnescape(o.Key); err != nil {
			return o, err
		}
	}
	if o.LastModified, err = parseTime(e.LastModified); err == nil {
		o.Ended, err = parseTime(e.DeletedTime)
	}
	return o, err
}

// parseTime returns the zero time for no text.
func parseTime(text string) (t time.Time, err error) {
	if text = strings.TrimSpace(text); text != "" {
		t, err = time.Parse(time.RFC3339, text)
	}
	return t.Truncate(time.Millisecond), err
}
