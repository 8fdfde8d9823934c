package pki

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A Token lets a host get a certificate. By the hash the host knows the right masters; by the secret they know that the holder of
// the authority's key made the token. [Request] says how both prove that.
type Token struct {
	Authority string // SHA-256 of its certificate, in hexadecimal; empty in a cluster token
	Name      Name   // without a user: the host names itself
	From      time.Time
	Until     time.Time
	secret    string
}

const tokenPrefix = "goosefs1"

// Hash is what a token has of an authority's certificate.
func Hash(authority *x509.Certificate) string {
	sum := sha256.Sum256(authority.Raw)
	return hex.EncodeToString(sum[:])
}

// NewToken makes a token. That of a client must name its user.
func (c *Credentials) NewToken(name Name, now time.Time, life time.Duration) (t Token, err error) {
	if c.Authority == nil {
		return t, ErrNoAuthority
	}
	if name.User != "" || !slices.Contains(hostRoles(), name.Role) {
		if err := name.Check(); err != nil {
			return t, err
		}
	}
	t = Token{Authority: Hash(c.Authority.Certificate), Name: name, From: c.Revoked.Next(name, now), Until: now.Add(life).Truncate(time.Second)}
	t.secret, err = c.Authority.secretOf(t)
	return t, err
}

func (a *Authority) secretOf(t Token) (string, error) {
	key, err := x509.MarshalPKCS8PrivateKey(a.key)
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(t.String()))
	return hex.EncodeToString(mac.Sum(nil)), err
}

// String is the token without its secret.
func (t Token) String() string {
	return fmt.Sprintf("%s/%s/%s/%d/%d", tokenPrefix, t.Authority, t.Name, t.From.Unix(), t.Until.Unix())
}

// Reveal is the whole token, as [ParseToken] reads it.
func (t Token) Reveal() string { return t.String() + "/" + t.secret }

// ParseToken reads a token. It does not check it.
func ParseToken(text string) (Token, error) {
	parts := strings.Split(strings.TrimSpace(text), "/")
	if len(parts) == 7 && parts[0] == tokenPrefix {
		role, bad := ParseRole(parts[2])
		from, early := strconv.ParseInt(parts[4], 10, 64)
		until, late := strconv.ParseInt(parts[5], 10, 64)
		if errors.Join(bad, early, late) == nil {
			return Token{parts[1], Name{role, parts[3]}, time.Unix(from, 0), time.Unix(until, 0), parts[6]}, nil
		}
	}
	return Token{}, errors.New("this is not a token: goosefs tls token prints one")
}
