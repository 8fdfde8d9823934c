package s3store

import (
	"cmp"
	"context"
	"net/http"
	"path"
	"slices"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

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
