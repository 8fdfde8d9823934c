package pki

import (
	"crypto/x509"
	"testing"
	"time"
)

func TestRequestNeedsItsProof(t *testing.T) {
	now := time.Now()
	a := must(NewAuthority(now)).Credentials()
	token := must(a.NewToken(Name{Role: Worker}, now, time.Hour))
	key := must(x509.MarshalPKIXPublicKey(a.Authority.Certificate.PublicKey))
	r := token.Request(Hash(a.Authority.Certificate), "w", Worker, key)
	if name, _, _, err := a.Answer(r, now); err != nil || name != (Name{Worker, "w"}) {
		t.Errorf("with a proof: %s, %v", name, err)
	}
	r.Token, r.Proof = token.Reveal(), nil
	if _, _, _, err := a.Answer(r, now); err != ErrWrongToken {
		t.Errorf("with the secret in place of a proof: %v", err)
	}
}
