package object

import (
	"context"
	"maps"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/test/standin"
	"goosefs/test/ufstest"
	"goosefs/ufs"
)

const (
	tagsHeader = "X-Amz-Tagging"
	aclHeader  = "X-Amz-Acl"
	modeHeader = "X-Amz-Meta-Mode"
)

// foreign puts an object as another program does.
func foreign(t *testing.T, b *standin.Bucket, u *UFS, name string, data []byte, header map[string]string) ufs.Object {
	t.Helper()
	var pairs []string
	for name, value := range header {
		pairs = append(pairs, name, value)
	}
	b.Put(name, data, pairs...)
	info, err := u.Stat(t.Context(), name)
	noError(t, err)
	return ufs.Object{Name: name, Version: info.Version}
}

func wantHeader(t *testing.T, b *standin.Bucket, key string, want map[string]string) {
	t.Helper()
	for name, value := range want {
		if got := b.Objects()[key].Header.Get(name); got != value {
			t.Errorf("%s of %s is %.60q, want %.60q", name, key, got, value)
		}
	}
}

// editOf is the draft of an edit by a mount that shows the usual mode.
func editOf(o ufs.Object) ufs.Draft {
	d := ufstest.Draft(o.Name, o.Version)
	d.Edit, d.Attributes = true, &ufs.Attributes{Mode: 0o644, HasMode: true, ModTime: time.Unix(7, 0)}
	d.Update = touched
	return d
}

func touched(stored ufs.Info) ufs.Attributes {
	a := ufs.Attributes{Mode: 0o644, HasMode: true}
	if stored.Attributes != nil && stored.Attributes.HasMode {
		a = *stored.Attributes
	}
	a.ModTime = time.Unix(7, 0)
	return a
}

func uploadDraft(ctx context.Context, u *UFS, d ufs.Draft) error {
	upload, err := u.Begin(ctx, d)
	if err != nil {
		return err
	}
	parts, err := u.Fill(ctx, d.Name, upload)
	if err == nil {
		_, err = parts.Write([]byte("new"))
	}
	var receipt string
	if err == nil {
		receipt, err = parts.Finish(ctx)
	}
	if err == nil {
		_, err = u.Complete(ctx, d, upload, receipt)
	}
	if err == nil {
		_, err = u.Landed(ctx, d, receipt)
	}
	return err
}

func putDraft(ctx context.Context, u *UFS, d ufs.Draft) error {
	_, err := u.PutFile(ctx, d, []byte("new"))
	return err
}

// eachChange runs a test for each way to change d/f that must keep what the object has. result is its key afterwards.
func eachChange(t *testing.T, test func(t *testing.T, b *standin.Bucket, change func(header map[string]string, options ...func(*Options)) error, result string)) {
	move := func(ctx context.Context, u *UFS, o ufs.Object) error {
		_, err := u.MoveFile(ctx, o, ufs.Object{Name: "e/f"})
		return err
	}
	for name, c := range map[string]struct {
		result string
		do     func(context.Context, *UFS, ufs.Object) error
	}{
		"put":    {"d/f", func(ctx context.Context, u *UFS, o ufs.Object) error { return putDraft(ctx, u, editOf(o)) }},
		"upload": {"d/f", func(ctx context.Context, u *UFS, o ufs.Object) error { return uploadDraft(ctx, u, editOf(o)) }},
		"put under another name": {"e/f", func(ctx context.Context, u *UFS, o ufs.Object) error {
			d := editOf(ufs.Object{Name: "e/f"})
			d.Before = o
			return putDraft(ctx, u, d)
		}},
		"link": {"e/f", func(ctx context.Context, u *UFS, o ufs.Object) error {
			d := editOf(ufs.Object{Name: "e/f"})
			d.Before = o
			_, err := u.CopyFile(ctx, o, d, func() error { return nil })
			return err
		}},
		"move": {"e/f", move},
		"move in parts": {"e/f", func(ctx context.Context, u *UFS, o ufs.Object) error {
			u.opt.MostCopy = standin.LeastPart
			return move(ctx, u, o)
		}},
		"move of the directory": {"e/f", func(ctx context.Context, u *UFS, _ ufs.Object) error { return u.MoveDir(ctx, "d", "e", nil) }},
		"setattr": {"d/f", func(ctx context.Context, u *UFS, o ufs.Object) error {
			_, err := u.UpdateAttributes(ctx, o, touched)
			return err
		}},
		"setattr in parts": {"d/f", func(ctx context.Context, u *UFS, o ufs.Object) error {
			u.copyRenewsTime.learn(false)
			_, err := u.UpdateAttributes(ctx, o, touched)
			return err
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := standin.New(standin.Store("amazon"))
				test(t, b, func(header map[string]string, options ...func(*Options)) error {
					u, data := mountStandIn(t, b, "amazon", options...), []byte("old")
					if name == "move in parts" {
						data = make([]byte, standin.LeastPart+1)
					}
					return c.do(t.Context(), u, foreign(t, b, u, "d/f", data, header))
				}, c.result)
			})
		})
	}
}

func TestChangesKeepWhatAnObjectHas(t *testing.T) {
	t.Parallel()
	all := map[string]string{
		tagsHeader: "team=1&%C3%A4=a%20b", aclHeader: "public-read", modeHeader: "104600", "X-Amz-Meta-Uid": "7", "X-Amz-Meta-Gid": "8",
		"X-Amz-Meta-Xattr": "%7B%22system.acl%22%3A%22eA%3D%3D%22%7D", "X-Amz-Meta-Title": "=?UTF-8?B?w6Q=?=", "X-Amz-Storage-Class": "",
		"Content-Type": "text/x-own", "Content-Encoding": "gzip", "Content-Language": "de", "Content-Disposition": "inline", "Cache-Control": "no-store",
		"Expires": "0", "X-Amz-Server-Side-Encryption": "aws:kms", "X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id": "key",
	}
	for name, header := range map[string]map[string]string{
		"all":           all,
		"grants":        {"X-Amz-Grant-Read": `id="bob"`, aclHeader: ""},
		"private":       {aclHeader: ""},
		"other meaning": {modeHeader: "0600", "X-Amz-Meta-Xattr": "text"},
		"full":          {"X-Amz-Meta-N": strings.Repeat("v", 1990), modeHeader: "100600"},
	} {
		t.Run(name, func(t *testing.T) {
			eachChange(t, func(t *testing.T, b *standin.Bucket, change func(map[string]string, ...func(*Options)) error, result string) {
				noError(t, change(header, func(o *Options) { o.ACL, o.Storage = "authenticated-read", "STANDARD_IA" }))
				wantHeader(t, b, result, header)
			})
		})
	}
}

func TestKeysWithoutRightsToTagsAndACLs(t *testing.T) {
	t.Parallel()
	eachChange(t, func(t *testing.T, b *standin.Bucket, change func(map[string]string, ...func(*Options)) error, result string) {
		b.DeniesTags = true
		b.Refuse = func(r standin.Request) *standin.Refusal {
			if r.Op == standin.GetACL {
				return &standin.Refusal{Status: http.StatusForbidden, Code: "AccessDenied"}
			}
			return nil
		}
		wantRefusal := func(err error, right string) {
			t.Helper()
			if !ufs.Refused(err) || !strings.Contains(err.Error(), right) || b.Objects()["e/f"] != nil || b.Objects()["d/f"].Header.Get("X-Amz-Meta-Mtime") != "" {
				t.Errorf("without %s: %v; the bucket has %q", right, err, b.Keys())
			}
		}
		wantRefusal(change(map[string]string{tagsHeader: "a=b"}), "s3:GetObjectTagging")
		wantRefusal(change(nil, func(o *Options) { o.ACL = "public-read" }), "s3:GetObjectAcl")
		noError(t, change(nil))
	})
}

func TestFailedReadOfTagsOrACLChangesNothing(t *testing.T) {
	t.Parallel()
	for _, op := range []standin.Op{standin.GetTags, standin.GetACL, standin.Copy} {
		synctest.Test(t, func(t *testing.T) {
			b := standin.New(standin.Store("amazon"))
			b.DeniesTags = op == standin.Copy
			b.Refuse = func(r standin.Request) *standin.Refusal {
				if r.Op == op {
					return &standin.Refusal{Status: http.StatusInternalServerError, Code: "InternalError"}
				}
				return nil
			}
			u := mountStandIn(t, b, "amazon")
			if err := uploadDraft(t.Context(), u, editOf(foreign(t, b, u, "f", nil, nil))); !ufs.Retryable(err) || b.Asked(standin.Begin) > 0 {
				t.Errorf("while %s fails: %v", op, err)
			}
		})
	}
}

func TestOwnMetadataGivesWay(t *testing.T) {
	t.Parallel()
	b := standin.New(standin.Store("amazon"))
	u, full := mountStandIn(t, b, "amazon"), map[string]string{"X-Amz-Meta-N": strings.Repeat("v", 2047)}
	noError(t, uploadDraft(t.Context(), u, editOf(foreign(t, b, u, "f", nil, full))))
	wantHeader(t, b, "f", full)

	private := ufs.Attributes{Mode: 0o600, HasMode: true}
	d := editOf(foreign(t, b, u, "f", nil, full))
	d.Attributes, d.Update = &private, nil
	ufstest.WantErrno(t, putDraft(t.Context(), u, d), syscall.EINVAL)
	_, err := u.ReplaceAttributes(t.Context(), ufs.Object{Name: "f", Version: d.Over}, private)
	ufstest.WantErrno(t, err, syscall.EINVAL)
}

func TestDescriptionsOfTheOldBytesGo(t *testing.T) {
	t.Parallel()
	b := standin.New(standin.Store("amazon"))
	u := mountStandIn(t, b, "amazon")
	noError(t, putDraft(t.Context(), u, editOf(foreign(t, b, u, "f", []byte(gzipMagic), map[string]string{
		"Content-Encoding": "gzip", "X-Amz-Meta-Md5chksum": "x", "X-Amz-Meta-S3cmd-Attrs": "gid:2/md5:x/mode:33152/mtime:1/uid:3",
	}))))
	wantHeader(t, b, "f", map[string]string{"Content-Encoding": "", "X-Amz-Meta-Md5chksum": "", "X-Amz-Meta-S3cmd-Attrs": "gid:2/mode:33152/uid:3"})
}

func TestAnotherFileInheritsNothing(t *testing.T) {
	t.Parallel()
	b := standin.New(standin.Store("amazon"))
	u := mountStandIn(t, b, "amazon")
	for _, change := range []func(*ufs.Draft){func(d *ufs.Draft) { d.Edit = false }, func(d *ufs.Draft) { d.Headers = &ufs.Headers{} }} {
		d := editOf(foreign(t, b, u, "f", nil, map[string]string{tagsHeader: "a=b", aclHeader: "public-read", modeHeader: "100777", "X-Amz-Meta-Uid": "7"}))
		change(&d)
		noError(t, putDraft(t.Context(), u, d))
		wantHeader(t, b, "f", map[string]string{tagsHeader: "", aclHeader: "", modeHeader: "0100644", "X-Amz-Meta-Uid": ""})
	}
}

func TestEditWhoseOtherNameIsGone(t *testing.T) {
	t.Parallel()
	u, d := mountStandIn(t, standin.New(standin.Store("amazon")), "amazon"), editOf(ufs.Object{Name: "f"})
	d.Before = ufs.Object{Name: "gone", Version: "e0:x", Strict: true}
	ufstest.WantErrno(t, putDraft(t.Context(), u, d), syscall.EBUSY)
	d.Before.Strict = false
	noError(t, putDraft(t.Context(), u, d))
}

func TestMarkerKeepsItsTags(t *testing.T) {
	t.Parallel()
	b := standin.New(standin.Store("amazon"))
	b.Put("d/", nil, tagsHeader, "a=b", aclHeader, "public-read")
	u := mountStandIn(t, b, "amazon")
	_, err := u.ReplaceAttributes(t.Context(), ufs.Object{Name: "d"}, ufs.Attributes{Mode: 0o700, HasMode: true})
	noError(t, err, u.MoveDir(t.Context(), "d", "e", nil))
	wantHeader(t, b, "e/", map[string]string{tagsHeader: "a=b", aclHeader: "public-read"})
}

func TestRequestsOfAnEdit(t *testing.T) {
	t.Parallel()
	type counts = map[standin.Op]int
	for _, c := range []struct {
		name       string
		acls, edit bool
		tags       string
		want       counts
	}{
		{"new file", true, false, "", counts{standin.Put: 1}},
		{"no ACLs", false, true, "", counts{standin.Head: 1, standin.Put: 1}},
		{"ACLs", true, true, "", counts{standin.Head: 1, standin.GetACL: 1, standin.Put: 1}},
		{"tags", false, true, "a=b", counts{standin.Head: 1, standin.GetTags: 1, standin.Put: 1}},
	} {
		rules, asked := standin.Store("amazon"), counts{}
		rules.ACLs = c.acls
		b := standin.New(rules)
		b.Refuse = func(r standin.Request) *standin.Refusal { asked[r.Op]++; return nil }
		u := mountStandIn(t, b, "amazon")
		for _, name := range []string{"first", "second"} { // the first tests the store
			d := editOf(ufs.Object{Name: name})
			if c.edit {
				d = editOf(foreign(t, b, u, name, nil, map[string]string{tagsHeader: c.tags}))
			}
			clear(asked)
			noError(t, putDraft(t.Context(), u, d))
		}
		if !maps.Equal(asked, c.want) {
			t.Errorf("%s: %v, want %v", c.name, asked, c.want)
		}
	}
}
