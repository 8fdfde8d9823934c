package s3store

import (
	"encoding/xml"
	"reflect"
	"testing"

	"goosefs/ufs/object/store"
)

func TestACLOf(t *testing.T) {
	grant := func(to, permission string) string {
		return "<Grant>\n<Grantee>" + to + "</Grantee><Permission>" + permission + "</Permission></Grant>"
	}
	list := func(grants string) string { return "<AccessControlList>" + grants + "</AccessControlList>" }
	const owned = `<Entry><Scope type="UserById"><ID>me</ID></Scope><Permission>FULL_CONTROL</Permission></Entry>`
	entries := func(scope string) string {
		return "<Entries>" + owned + `<Entry><Scope type="` + scope + `"/><Permission>READ</Permission></Entry></Entries>`
	}
	own, other, all := grant("<ID>me</ID>", fullControl), grant("<ID>you</ID>", fullControl), "<URI>http://host/groups/global/AllUsers</URI>"
	cos, google := Config{InheritedACLs: true}, Config{InheritedACLs: true, CannedACLs: true}
	for name, c := range map[string]struct {
		cfg         Config
		body, named string
		want        store.ACL
	}{
		"private":                {Config{}, list(own), "", nil},
		"private, public source": {Config{ACL: "public-read"}, list(own), "", store.ACL{}},
		"bucket's owner":         {Config{ACL: "bucket-owner-full-control"}, list(own + other), "", nil},
		"writable":               {Config{}, list(own + grant(all, "WRITE") + grant(all, "READ")), "", store.ACL{aclHeader: "public-read-write"}},
		"grants": {Config{}, list(own + other + grant(all, "READ_ACP") + grant("<EmailAddress>a@b</EmailAddress>", "READ")), "", store.ACL{
			"X-Amz-Grant-Full-Control": `id="me", id="you"`, "X-Amz-Grant-Read-Acp": `uri="http://host/groups/global/AllUsers"`, "X-Amz-Grant-Read": `emailAddress="a@b"`,
		}},
		"COS, default":    {cos, list(own), "default", nil},
		"COS, private":    {cos, list(own), "", store.ACL{aclHeader: "private"}},
		"OSS, default":    {Config{CannedACLs: true}, list("<Grant>default</Grant>"), "", nil},
		"OSS, private":    {Config{CannedACLs: true}, list("<Grant>private</Grant>"), "", store.ACL{aclHeader: "private"}},
		"Google, private": {google, "<Entries>" + owned + "</Entries>", "", store.ACL{aclHeader: "private"}},
		"Google, users":   {google, entries("AllAuthenticatedUsers"), "", store.ACL{aclHeader: "authenticated-read"}},
		"Google, project": {google, entries("GroupById"), "", nil},
	} {
		var parsed accessList
		if err := xml.Unmarshal([]byte("<Policy><Owner><ID>me</ID></Owner>"+c.body+"</Policy>"), &parsed); err != nil {
			t.Fatal(err)
		}
		if got := c.cfg.aclOf(parsed, c.named); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %#v, want %#v", name, got, c.want)
		}
	}
}
