package standin

import (
	"cmp"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

type listedObject struct {
	Key, LastModified, ETag, StorageClass string
	Size                                  int
}

type listing struct {
	EncodingType          string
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
	page, all := listing{EncodingType: "url"}, b.listed()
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
			page.IsTruncated, page.NextMarker, page.NextContinuationToken = true, url.QueryEscape(last), url.QueryEscape(last)
			break
		}
		last = entry
		if common {
			page.CommonPrefixes = append(page.CommonPrefixes, struct{ Prefix string }{url.QueryEscape(entry)})
			continue
		}
		o := all[key]
		class := cmp.Or(o.Header.Get(storageClass), "STANDARD")
		page.Contents = append(page.Contents, listedObject{url.QueryEscape(key), o.Modified.Format(time.RFC3339), quoted(o.ETag), class, len(o.Data)})
	}
	writeXML(w, "ListBucketResult", page)
	return nil
}
