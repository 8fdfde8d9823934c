package pki

import (
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Revoked has for a name the second up to which its certificates are void, by the time from which they are valid. A value is never
// changed once it is shared.
type Revoked map[Name]time.Time

// Has says whether a certificate is revoked.
func (r Revoked) Has(c *x509.Certificate) bool {
	name, _ := NameOf(c)
	return r.Covers(name, c.NotBefore)
}

// Covers says whether what was issued to a name at some time is revoked.
func (r Revoked) Covers(name Name, issued time.Time) bool {
	until, ok := r[name]
	return ok && issued.Unix() <= until.Unix()
}

// Next is the first second from now on that is not revoked for a name: that of its next certificate, or revocation.
func (r Revoked) Next(name Name, now time.Time) time.Time {
	if r.Covers(name, now) {
		now = r[name].Add(time.Second)
	}
	return now.Truncate(time.Second)
}

// With has the revocations of both. None is ever taken back, so it does not matter how old either is.
func (r Revoked) With(other Revoked) Revoked {
	both := Revoked{}
	maps.Copy(both, r)
	for name, until := range other {
		if !both.Covers(name, until) {
			both[name] = until
		}
	}
	return both
}

// Lines describes the revocations to a person.
func (r Revoked) Lines() (lines []string) {
	for name, until := range r {
		lines = append(lines, fmt.Sprintf("%s %s %s", name.Role, name.User, stamp(until)))
	}
	slices.Sort(lines)
	return lines
}

// Encode writes a line for each name: role, user and time.
func (r Revoked) Encode() []byte {
	var lines []string
	for name, until := range r {
		role, user := name.Stored()
		lines = append(lines, fmt.Sprintf("%s %s %s\n", role, user, stamp(until)))
	}
	slices.Sort(lines)
	return []byte(strings.Join(lines, ""))
}

// ParseRevoked is the inverse of [Revoked.Encode].
func ParseRevoked(text []byte) (Revoked, error) {
	r := Revoked{}
	for line := range strings.Lines(string(text)) {
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		if len(words) != 3 {
			return nil, fmt.Errorf("revocation %q: want a role, a user and a time", line)
		}
		name := StoredName(words[0], words[1])
		until, err := time.Parse(time.RFC3339, words[2])
		if err == nil {
			err = name.Check()
		}
		if err != nil {
			return nil, fmt.Errorf("revocation %q: %w", line, err)
		}
		if !r.Covers(name, until) {
			r[name] = until
		}
	}
	return r, nil
}
