package pki_test

import (
	"bytes"
	"testing"
	"time"

	"goosefs/internal/pki"
	"goosefs/test/pkitest"
)

func TestOnlyAMastersStatementCounts(t *testing.T) {
	ours, bob := pkitest.New(t), pki.Name{Role: pki.Client, User: "bob"}
	said := pki.Statement{Revoked: pki.Revoked{bob: time.Now()}, Keys: []string{"KEY"}}
	load := func(a pkitest.Authority, role pki.Role) *pki.Credentials {
		return pkitest.Folder(t, a.Files(role, "host", 0)).Load()
	}
	sign := func(c *pki.Credentials) []byte {
		signed, err := c.Sign(said)
		if err != nil {
			t.Fatal(err)
		}
		return signed
	}
	reader, signed := load(ours, pki.Client), sign(load(ours, pki.Master))
	if got, err := reader.ReadStatement(signed); err != nil || !got.Includes(said) || (pki.Statement{Keys: said.Keys}).Includes(got) {
		t.Errorf("a master's statement is read as %v (%v)", got, err)
	}
	for name, text := range map[string][]byte{
		"a worker's": sign(load(ours, pki.Worker)), "another authority's": sign(load(pkitest.New(t), pki.Master)),
		"a changed one": bytes.Replace(signed, []byte("client bob"), []byte("client eve"), 1), "none": nil, "an unsigned one": []byte("{}"),
	} {
		if _, err := reader.ReadStatement(text); err == nil {
			t.Errorf("%s counts", name)
		}
	}
}
