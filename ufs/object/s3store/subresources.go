package s3store

import (
	"cmp"
	"context"
	"encoding/xml"
	"io"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/tags"
)

// largestSubresource is far above 100 grants or 10 tags. A store that ignores the query sends the object.
const largestSubresource = 256 << 10

// subresource reads the XML of an object's "tagging" or "acl", and returns the name of its root. That is empty if the answer is no XML.
//
// The library refuses tags that are not ASCII, and reads no ACL of a version. So it always asks for the tags, [amending] changes the query,
// and the library gets an empty document.
func (s *Store) subresource(ctx context.Context, name, key, versionID string, into any) (root string, header http.Header, err error) {
	ctx, c := newCall(ctx)
	c.subresource = name
	if _, err := s.core.GetObjectTagging(ctx, s.cfg.Bucket, key, minio.GetObjectTaggingOptions{VersionID: versionID}); err != nil {
		return "", nil, s.classify(c, err)
	}
	var document struct{ XMLName xml.Name }
	if xml.Unmarshal(c.body, &document) != nil || xml.Unmarshal(c.body, into) != nil {
		return "", c.header, nil
	}
	return document.XMLName.Local, c.header, nil
}

// takeBody keeps the body of a success for the method, and leaves the library an empty document.
func (c *call) takeBody(answer *http.Response, most int64, empty string) (err error) {
	defer answer.Body.Close()
	c.body, err = io.ReadAll(io.LimitReader(answer.Body, most))
	answer.Body = io.NopCloser(strings.NewReader(empty))
	return err
}

func (s *Store) lacks(what string) error {
	return s.classify(&call{}, &ufs.Reason{Errno: syscall.EOPNOTSUPP, Text: "the store has no " + what})
}

const (
	aclHeader   = "X-Amz-Acl"
	grantHeader = "X-Amz-Grant-"
	fullControl = "FULL_CONTROL"
)

// accessList is an ACL as S3, COS, OSS or Google writes it.
type accessList struct {
	Owner   string  `xml:"Owner>ID"`
	Grants  []grant `xml:"AccessControlList>Grant"`
	Entries []struct {
		Scope struct {
			Type string `xml:"type,attr"`
			ID   string
		}
		Permission string
	} `xml:"Entries>Entry"` // Google's grants
}

type grant struct {
	ID         string `xml:"Grantee>ID"`
	URI        string `xml:"Grantee>URI"`
	Email      string `xml:"Grantee>EmailAddress"`
	Permission string
	Canned     string `xml:",chardata"` // OSS has only this
}

// ACL implements [store.ACLReader]. Keys that may not read it can still write, unless the configured ACL could open the object to others.
func (s *Store) ACL(ctx context.Context, key, versionID string) (store.ACL, error) {
	var list accessList
	root, header, err := s.subresource(ctx, "acl", key, versionID, &list)
	switch {
	case ufs.Refused(err) && ufs.Errno(err) == syscall.EACCES && !opensToOthers(s.cfg.ACL):
		return nil, nil
	case err != nil:
		return nil, err
	case !strings.HasPrefix(root, "AccessControl") || list.Owner == "": // MinIO sends one without an owner for every object
		return nil, s.lacks("ACLs")
	}
	return s.cfg.aclOf(list, cmp.Or(header.Get("X-Cos-Acl"), header.Get(aclHeader))), nil
}

func opensToOthers(canned string) bool {
	return canned != "" && canned != "private" && !strings.HasPrefix(canned, "bucket-owner-")
}

// aclOf returns the headers that give an object a list. canned is the store's own name for it, if it has told one.
func (cfg Config) aclOf(list accessList, canned string) store.ACL {
	for _, e := range list.Entries {
		list.Grants = append(list.Grants, grant{ID: e.Scope.ID, URI: strings.Replace(e.Scope.Type, "AllAuth", "Auth", 1), Permission: e.Permission})
	}
	var others []string
	for _, g := range list.Grants {
		if canned = cmp.Or(canned, strings.TrimSpace(g.Canned)); g.ID != list.Owner {
			others = append(others, path.Base(cmp.Or(g.URI, "user"))+" "+g.Permission)
		}
	}
	slices.Sort(others)
	switch shared := strings.Join(others, ", "); {
	case canned == "default":
		return nil
	case canned != "" && len(list.Grants) <= 1:
	case shared == "" && cfg.InheritedACLs:
		canned = "private"
	case shared == "" && opensToOthers(cfg.ACL):
		return store.ACL{}
	case shared == "", shared == "user "+fullControl && cfg.ACL == "bucket-owner-full-control": // which the bucket's policy may demand
		return nil
	case shared == "AllUsers READ":
		canned = "public-read"
	case shared == "AllUsers READ, AllUsers WRITE":
		canned = "public-read-write"
	case shared == "AuthenticatedUsers READ":
		canned = "authenticated-read"
	case cfg.CannedACLs:
		return nil
	default:
		return grantHeaders(list.Grants)
	}
	return store.ACL{aclHeader: canned}
}

func grantHeaders(grants []grant) store.ACL {
	acl := store.ACL{}
	for _, g := range grants {
		name, to := http.CanonicalHeaderKey(grantHeader+strings.ReplaceAll(g.Permission, "_", "-")), `emailAddress="`+g.Email+`"`
		if g.URI != "" {
			to = `uri="` + g.URI + `"`
		} else if g.ID != "" {
			to = `id="` + g.ID + `"`
		}
		acl[name] = strings.TrimPrefix(acl[name]+", "+to, ", ")
	}
	return acl
}

// setsACL reports whether a request gives its object an ACL.
func setsACL(h http.Header) (sets bool) {
	for name := range h {
		sets = sets || name == aclHeader || strings.HasPrefix(name, grantHeader)
	}
	return sets
}

const taggingHeader = "X-Amz-Tagging"

// Tags implements [store.Tagger].
func (s *Store) Tags(ctx context.Context, key, versionID string) (map[string]string, error) {
	var set struct {
		Tags []struct{ Key, Value string } `xml:"TagSet>Tag"`
	}
	switch root, _, err := s.subresource(ctx, "tagging", key, versionID, &set); {
	case store.Details(err).Code == "NoSuchTagSet":
		return nil, nil
	case err != nil:
		return nil, err
	case root != "Tagging":
		return nil, s.lacks("tags")
	}
	found := map[string]string{}
	for _, tag := range set.Tags {
		found[tag.Key] = tag.Value
	}
	return found, nil
}

func encodeTags(set map[string]string) string {
	query := url.Values{}
	for name, value := range set {
		query.Set(name, value)
	}
	return strings.ReplaceAll(query.Encode(), "+", "%20")
}

// CheckTags implements [store.Tagger].
func (s *Store) CheckTags(wanted map[string]string) error {
	_, err := tags.NewTags(wanted, true)
	return err
}

// SetTags implements [store.Tagger].
func (s *Store) SetTags(ctx context.Context, key, versionID string, wanted map[string]string) error {
	ctx, c := newCall(ctx)
	set, err := tags.NewTags(wanted, true)
	switch {
	case err != nil:
		err = &ufs.Reason{Errno: syscall.EINVAL, Text: err.Error()}
	case len(wanted) == 0:
		err = s.core.RemoveObjectTagging(ctx, s.cfg.Bucket, key, minio.RemoveObjectTaggingOptions{VersionID: versionID})
	default:
		err = s.core.PutObjectTagging(ctx, s.cfg.Bucket, key, set, minio.PutObjectTaggingOptions{VersionID: versionID})
	}
	return s.classify(c, err)
}

// Expiries implements [store.Expirer]. The library does not know Google's rules, so it only makes the request.
func (s *Store) Expiries(ctx context.Context) ([]store.Expiry, error) {
	ctx, c := newCall(ctx)
	c.keepsBody = true
	_, err := s.core.GetBucketLifecycle(ctx, s.cfg.Bucket)
	if c.body != nil || c.status == http.StatusNotFound && minio.ToErrorResponse(err).Code != "NoSuchBucket" {
		return parseExpiries(c.body), nil
	}
	return nil, s.classify(c, err)
}

// parseExpiries reads lifecycle rules in S3's form and in Google's. What is neither has none.
func parseExpiries(body []byte) (all []store.Expiry) {
	var rules struct {
		Rule []struct {
			Status, Prefix string
			Filter         struct {
				Prefix string
				And    struct{ Prefix string }
			}
			NoncurrentVersionExpiration *struct{ NoncurrentDays int }

			Action    struct{ Delete *struct{} }
			Condition struct {
				IsLive                  bool
				DaysSinceNoncurrentTime int
				Prefixes                []string `xml:"MatchesPrefix>Prefix"`
			}
		}
	}
	_ = xml.Unmarshal(body, &rules) // the rules before a fault count
	for _, r := range rules.Rule {
		if e := r.NoncurrentVersionExpiration; e != nil && r.Status == "Enabled" {
			all = append(all, store.Expiry{Prefix: r.Prefix + r.Filter.Prefix + r.Filter.And.Prefix, Days: e.NoncurrentDays})
		}
		if r.Action.Delete == nil || r.Condition.IsLive {
			continue
		}
		if len(r.Condition.Prefixes) == 0 {
			r.Condition.Prefixes = []string{""}
		}
		for _, prefix := range r.Condition.Prefixes {
			all = append(all, store.Expiry{Prefix: prefix, Days: r.Condition.DaysSinceNoncurrentTime})
		}
	}
	return all
}
