package pki

import (
	"crypto/x509"
	"strings"
	"testing"
	"time"
)

func TestReadToken(t *testing.T) {
	text := NewClusterToken()
	clean, err := ReadToken([]byte(text))
	if err != nil || !clean.IsCluster() || strings.Contains(clean.Reveal(), text) {
		t.Fatalf("%v, %v", clean, err)
	}
	for file, want := range map[string]string{
		text + "\n": "", "\ufeff" + text + "\r\n": "", "  " + text + "\n\n": "",
		"": "too short", text[:31]: "too short", "\xff\xfea\x00": "UTF-16", text + "\n" + text: "one word",
		"goosefs1/hash/worker//1/2/" + text[:20]: "incomplete", clean.Reveal(): "incomplete",
	} {
		got, err := ReadToken([]byte(file))
		if want == "" && (err != nil || got != clean) || want != "" && (err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), text[:20])) {
			t.Errorf("%q: %v, want %q", file, err, want)
		}
	}
}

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
