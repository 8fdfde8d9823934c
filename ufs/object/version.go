package object

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// pin is what is known of one version of an object: a Version, taken apart.
type pin struct {
	size int64
	etag string // without quotes; "": the store gives none, and modified stands in
	id   string // of the version, on a versioned bucket

	modified int64 // in seconds; only without an ETag
}

func (u *UFS) pinOf(o store.Object) pin {
	p := pin{size: o.Size, etag: o.ETag}
	if u.opt.Versioned && o.VersionID != "null" {
		p.id = o.VersionID
	}
	if p.etag == "" {
		p.modified = o.LastModified.Unix()
	}
	return p
}

// version writes a pin as letter, size, colon, proof. It ends in no space, for it also stands in headers.
func (p pin) version() ufs.Version {
	switch {
	case p.etag == "":
		return ufs.Version(fmt.Sprintf("t%d:%d", p.size, p.modified))
	case p.id != "":
		return ufs.Version(fmt.Sprintf("v%d:%s %s", p.size, p.id, p.etag))
	}
	return ufs.Version("e" + strconv.FormatInt(p.size, 10) + ":" + p.etag)
}

// parsePin takes a version apart.
func parsePin(v ufs.Version) (p pin, ok bool) {
	if len(v) < 2 {
		return p, false
	}
	size, proof, _ := strings.Cut(string(v[1:]), ":")
	n, err := strconv.ParseInt(size, 10, 64)
	if proof == "" || err != nil || n < 0 {
		return p, false
	}
	p.size = n
	switch v[0] {
	case 'e':
		p.etag = proof
	case 'v':
		p.id, p.etag, _ = strings.Cut(proof, " ")
		return p, p.id != "" && p.etag != ""
	case 't':
		p.modified, err = strconv.ParseInt(proof, 10, 64)
	default:
		return p, false
	}
	return p, err == nil
}

// info describes an object.
func (u *UFS) info(name string, o store.Object) ufs.Info {
	p := u.pinOf(o)
	return ufs.Info{Name: ufs.Base(name), Size: o.Size, ModTime: o.LastModified.UTC().Truncate(time.Second), Version: p.version(), Weak: p.etag == "", Archived: archived(o)}
}

// archived says whether an object is of a class that must be restored before it can be read.
func archived(o store.Object) bool {
	switch strings.ToUpper(o.StorageClass) {
	case "GLACIER", "DEEP_ARCHIVE", "ARCHIVE", "MAZ_ARCHIVE", "COLDARCHIVE", "DEEPCOLDARCHIVE":
		return true
	}
	return false
}

// tiered reports whether an object is of a class in which the store may move it to an archive tier. Only a HEAD shows that.
func tiered(o store.Object) bool {
	return strings.HasSuffix(strings.ToUpper(o.StorageClass), "INTELLIGENT_TIERING")
}

// needsRestore reports whether the store will refuse to read or copy an object that a HEAD has described.
func needsRestore(o store.Object) bool {
	if tiered(o) {
		return o.InArchiveTier
	}
	return !o.Restored
}

// sameBytes says whether two pins name the same bytes, under whatever ids.
func (p pin) sameBytes(q pin) bool {
	return p.size == q.size && p.etag == q.etag && p.modified == q.modified
}

// is says whether an object has the bytes of a version: it is that one, or a copy that we made of it.
func (u *UFS) is(o store.Object, v ufs.Version) bool {
	want, ok := parsePin(v)
	if !ok || want.size != o.Size {
		return false
	}
	if want.sameBytes(u.pinOf(o)) {
		return true
	}
	for before := range strings.SplitSeq(o.Metadata[wasKey], "|") {
		if p, ok := parsePin(ufs.Version(before)); ok && p.sameBytes(want) {
			return true
		}
	}
	return false
}

// Unchanged says whether an object only got another version when it was moved. See [ufs.Comparer].
func (u *UFS) Unchanged(ctx context.Context, name string, old, now ufs.Info) bool {
	name, err := u.enter(ctx, "stat", name)
	if err != nil || old.Size != now.Size {
		return false
	}
	o, err := u.head(ctx, "stat", name)
	return err == nil && u.pinOf(o).version() == now.Version && was(o, old.Version)
}

// differs says how an answer's header contradicts a pin; "" if it does not. missing: it lacks what would tell.
func (p pin) differs(h http.Header, versionID string) (text string, missing bool) {
	etag := strings.Trim(strings.TrimPrefix(h.Get("ETag"), "W/"), `"`)
	switch {
	case p.etag != "" && etag == "":
		return "the answer has no ETag that would prove the version", true
	case p.etag != "" && etag != p.etag:
		return "the object changed: its ETag is " + etag + " now", false
	case p.id != "" && cmp.Or(versionID, nullID) != p.id:
		return "the answer is of another version of the object", false
	case p.etag == "":
		modified, err := http.ParseTime(h.Get("Last-Modified"))
		if err != nil {
			return "the answer has neither ETag nor Last-Modified that would prove the version", true
		}
		if modified.Unix() != p.modified {
			return "the object changed: it was modified at " + modified.String(), false
		}
	}
	return "", false
}
