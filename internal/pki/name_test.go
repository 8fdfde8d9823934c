package pki

import (
	"context"
	"crypto/x509"
	"crypto/x509/pkix"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/peer"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestIssuedCertificateHasItsName(t *testing.T) {
	now := time.Now()
	a, key := must(NewAuthority(now)), must(NewKey())
	for _, want := range []Name{{Master, "m-0.example.com"}, {Worker, "w"}, {Mount, "c1"}, {Admin, "fd00::1"}, {Client, "jörg@EXAMPLE"}} {
		c := must(a.Issue(want, key.Public(), now, now.Add(2*authorityLife)))
		if got, err := NameOf(c); got != want || err != nil || c.CheckSignatureFrom(a.Certificate) != nil || !c.NotAfter.Equal(a.Certificate.NotAfter) {
			t.Errorf("%v: got %v until %v, %v", want, got, c.NotAfter, err)
		}
	}
	for _, bad := range []Name{{}, {"root", "a"}, {Client, "admin:c1"}, {Mount, ""}, {Mount, strings.Repeat("a", 250)}, {Client, ""}, {Client, "a b"}, {Client, "a\nb"}, {Client, "a/b"}, {Client, "\xff"}, {Client, strings.Repeat("a", 254)}} {
		if _, err := a.Issue(bad, key.Public(), now, now.Add(Life)); err == nil {
			t.Errorf("%q got a certificate", bad)
		}
	}
	if _, err := a.Issue(Name{Client, "a"}, key.Public(), now, now); err == nil {
		t.Error("issued a certificate that is never valid")
	}
}

func TestCertificateNamesOneRole(t *testing.T) {
	for organizations, ok := range map[string]bool{"": false, "master": false, "goosefs:root": false, "goosefs:client goosefs:master": false, "acme goosefs:worker": true} {
		_, err := NameOf(&x509.Certificate{Subject: pkix.Name{CommonName: "a", Organization: strings.Fields(organizations)}})
		if (err == nil) != ok {
			t.Errorf("%q: %v", organizations, err)
		}
	}
}

func TestIncludes(t *testing.T) {
	included := map[Role][]Role{
		"": nil, Client: {Client}, Mount: {Client, Mount}, Admin: {Client, Mount, Admin}, Worker: {Client, Mount, Worker}, Master: {Client, Mount, Admin, Worker, Master},
	}
	for r, all := range included {
		for other := range included {
			if want := slices.Contains(all, other); r.Includes(other) != want {
				t.Errorf("%q includes %q: want %v", r, other, want)
			}
		}
	}
}

// Certificates and lists of revocations have no role other than master, worker and client.
func TestHostsThatMountAreStoredAsClients(t *testing.T) {
	now, name := time.Unix(1e9, 0), Name{Mount, "c1"}
	if got := name.subject().String(); got != "CN=mount:c1,O=goosefs:client" {
		t.Errorf("the subject is %s", got)
	}
	text := Revoked{name: now}.Encode()
	if back, err := ParseRevoked(text); !strings.HasPrefix(string(text), "client mount:c1 ") || err != nil || !back.Covers(name, now) {
		t.Errorf("%q is read as %v, %v", text, back, err)
	}
}

func TestNameThatATokenGives(t *testing.T) {
	for _, c := range []struct{ token, want, gets Role }{
		{Master, "", Master}, {Master, Master, Master}, {Master, Worker, Worker}, {Master, Client, Mount},
		{Worker, Client, Mount}, {Worker, Admin, Worker}, {Worker, Master, Worker},
		{Mount, Client, Mount}, {Mount, Admin, Mount}, {Mount, Worker, Mount}, {Admin, Client, Admin}, {Admin, Worker, Admin},
	} {
		if got := (Token{Name: Name{Role: c.token}}).NameFor("h", c.want); got != (Name{c.gets, "h"}) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestCaller(t *testing.T) {
	for _, p := range []Peer{{}, {Encrypted: true}, {Name: Name{Client, "a"}, Encrypted: true}} {
		if name, ok := Caller(peer.NewContext(context.Background(), &peer.Peer{AuthInfo: p})); name != p.Name || ok != (p.Name.User != "") {
			t.Errorf("%v: got %v, %v", p, name, ok)
		}
	}
	if _, ok := Caller(context.Background()); ok {
		t.Error("no call has a caller")
	}
}
