package ufs

import (
	"encoding/binary"
	"errors"
	"slices"
	"strings"
)

// FORMERLY Package listing is what sources, masters and clients agree on about a listing that comes in pages.
//
// Such a listing is sorted by name, with one exception. A bucket sorts the directory "a" as "a/", behind "a-1" and "a.txt", and a million of
// those may come first. So a name may come late, but only while it is a prefix of the highest name so far.

// Cursor is a position in a listing. The zero value is the beginning.
type Cursor struct {
	highest  string
	prefixes []int // the lengths of those prefixes of highest that have come, rising
}

// Highest returns the highest name that has come, or "" at the beginning.
func (c *Cursor) Highest() string { return c.highest }

// Clone returns a cursor at the same position that moves by itself.
func (c *Cursor) Clone() Cursor { return Cursor{c.highest, slices.Clone(c.prefixes)} }

// Admit moves past a name, and reports whether it was still to come.
func (c *Cursor) Admit(name string) bool {
	if name > c.highest {
		c.prefixes = append(c.prefixes, len(c.highest))
		c.prefixes = slices.DeleteFunc(c.prefixes, func(n int) bool { return n == 0 || !strings.HasPrefix(name, c.highest[:n]) })
		c.highest = name
		return true
	}
	at, come := slices.BinarySearch(c.prefixes, len(name))
	if come || name == "" || name == c.highest || !strings.HasPrefix(c.highest, name) {
		return false
	}
	c.prefixes = slices.Insert(c.prefixes, at, len(name))
	return true
}

// Late returns the names below the highest that may still come, sorted.
func (c *Cursor) Late() (names []string) {
	for n := range c.highest { // each character begins where a prefix ends
		if _, come := slices.BinarySearch(c.prefixes, n); n > 0 && !come {
			names = append(names, c.highest[:n])
		}
	}
	return names
}

// Token encodes the cursor. It is never empty.
func (c *Cursor) Token() []byte { return c.AppendToken(nil) }

// AppendToken appends the cursor's token.
func (c *Cursor) AppendToken(token []byte) []byte {
	token = binary.AppendUvarint(token, uint64(len(c.prefixes)))
	for _, n := range c.prefixes {
		token = binary.AppendUvarint(token, uint64(n))
	}
	return append(token, c.highest...)
}

// ErrToken is the error of a token that no cursor has made.
var ErrToken = errors.New("the page token is not valid")

// ParseToken returns the cursor of a token. An empty token is the beginning.
func ParseToken(token []byte) (c Cursor, err error) {
	if len(token) == 0 {
		return c, nil
	}
	count, size := binary.Uvarint(token)
	for ; size > 0 && count > 0; count-- {
		var n uint64
		token = token[size:]
		n, size = binary.Uvarint(token)
		c.prefixes = append(c.prefixes, int(min(n, uint64(len(token)))))
	}
	if size <= 0 {
		return Cursor{}, ErrToken
	}
	c.highest = string(token[size:])
	if !slices.IsSorted(c.prefixes) || len(c.prefixes) > 0 && c.prefixes[len(c.prefixes)-1] >= len(c.highest) {
		return Cursor{}, ErrToken
	}
	return c, nil
}
