package pki

import (
	"bytes"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"time"
)

// A cluster token is a random text that exists before its cluster. As a [Token] it names no authority, admits every role and does not
// expire. The authority does not derive from it, so its holder has nothing left once it is revoked.

// minTokenLength is 128 bits in hexadecimal. Whoever answers at a master's address can test guesses offline.
const minTokenLength = 32

// NewClusterToken returns the text of a new cluster token.
func NewClusterToken() string { return strings.ToLower(rand.Text() + rand.Text()) }

// ClusterTokenName is the name under which the cluster token is revoked. No host has it.
func ClusterTokenName() Name { return Name{Master, "(cluster-token)"} }

// ReadToken reads the contents of a token file: a cluster token, or one that a master has made. Errors never quote the text.
func ReadToken(file []byte) (Token, error) {
	text := strings.TrimSpace(strings.TrimPrefix(string(file), "\ufeff"))
	switch {
	case bytes.HasPrefix(file, []byte{0xff, 0xfe}), bytes.HasPrefix(file, []byte{0xfe, 0xff}):
		return Token{}, errors.New("the file is in UTF-16: save it as ASCII or UTF-8")
	case strings.HasPrefix(text, tokenPrefix+"/"):
		t, err := ParseToken(text)
		if err != nil || len(t.secret) != 2*sha256.Size || t.IsCluster() {
			return Token{}, errors.New("the token is incomplete or damaged: copy it again")
		}
		return t, nil
	case strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' }):
		return Token{}, errors.New("this is not a token, which is one word in ASCII: goosefs token prints one")
	case len(text) < minTokenLength:
		return Token{}, fmt.Errorf("the token is too short: it has %d characters and needs %d; goosefs token prints one", len(text), minTokenLength)
	}
	key, err := hkdf.Key(sha256.New, []byte(text), nil, "goosefs cluster token", sha256.Size)
	return Token{Name: Name{Role: Master}, From: time.Unix(0, 0), Until: time.Unix(0, 0), secret: hex.EncodeToString(key)}, err
}

// IsCluster reports whether t is a cluster token.
func (t Token) IsCluster() bool { return t.Authority == "" }

// Found creates the authority of a cluster that admits the cluster token t, or none if t is zero. It returns the files of its first master.
func (t Token) Found(host string, now time.Time) (Files, error) {
	a, err := NewAuthority(now)
	if err != nil {
		return nil, err
	}
	c := a.Credentials()
	if t.secret != "" {
		c.tokenKey = []byte(t.secret)
	}
	return c.NewFiles(Name{Master, host}, now, Life)
}

// Adopt returns the files with which a master admits the cluster token t from now on. There are none if the cluster has had such a token.
func (c *Credentials) Adopt(t Token) Files {
	if _, revoked := c.Revoked[ClusterTokenName()]; !t.IsCluster() || c.Authority == nil || c.tokenKey != nil || revoked {
		return nil
	}
	return Files{TokenKeyFile: []byte(t.secret)}
}

// Contradicts reports whether the credentials are known to be of another cluster than a token.
func (c *Credentials) Contradicts(t Token) bool {
	if t.IsCluster() {
		return c.tokenKey != nil && string(c.tokenKey) != t.secret
	}
	for _, a := range c.Authorities {
		if Hash(a) == t.Authority {
			return false
		}
	}
	return true
}

// KnowsClusterToken reports whether these are the credentials of a master whose cluster has had a cluster token, revoked or not.
func (c *Credentials) KnowsClusterToken() bool { return c.tokenKey != nil }

// HasClusterToken reports whether these are a master's credentials that admit a cluster token.
func (c *Credentials) HasClusterToken() bool {
	_, revoked := c.Revoked[ClusterTokenName()]
	return c.tokenKey != nil && !revoked
}
