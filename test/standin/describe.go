package standin

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
)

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
