package ufs

import (
	"context"
	"encoding/binary"
	"errors"
	"iter"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// ListPage is some entries of a source's listing. Among themselves they are in any order.
type ListPage struct {
	Entries []Info
	Last    bool
}

// Pager is an ability of a source whose listings are sorted, as described at [Cursor].
type Pager interface {
	// ListPages is [UFS.List], or with flat [Flat.ListAll], as its pages arrive. It leaves out the keys up to after, which is a path
	// below the directory. The directories that contain after are then incomplete. It fails with ENOTSUP if it cannot start there.
	ListPages(ctx context.Context, name, after string, flat bool) iter.Seq2[ListPage, error]
}

type inPages struct{}

// InPages returns a context in which a client lists a directory page by page. The first names then come before the source has sent the
// last, and the cost ends with the reading. In return, a large listing is not of one instant, and has the order of a [Cursor].
func InPages(ctx context.Context) context.Context { return context.WithValue(ctx, inPages{}, true) }

// WantsPages reports whether a context comes from [InPages].
func WantsPages(ctx context.Context) bool { return ctx.Value(inPages{}) != nil }

// Sources, masters and clients agree on the order of a listing that comes in pages.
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

// Flat is an ability of a UFS that lists a whole tree as fast as one directory of as many entries.
type Flat interface {
	// ListAll yields everything below a directory, each once, each directory right before all that is below it. Info.Name is the
	// path below the directory. As with List, a listing that ended with an error says nothing about names it did not yield.
	ListAll(ctx context.Context, name string) iter.Seq2[Info, error]
}

// ListingLag is how long after a change a listing is not trusted to show it. No vendor documents a bound.
const ListingLag = 5 * time.Minute

// LateLister is an ability of a UFS whose listings may lag behind its objects. Such a UFS corrects its listings for the changes
// that were made through it. It knows nothing of those that another process made, such as a former leader: for [ListingLag] after
// it takes over, the caller has to say which names it knows.
type LateLister interface {
	// ListsLate reports whether the store is known to lag. If not, the other methods need not be called.
	ListsLate() bool

	// Recheck has the next listings look up these names one by one, whether the store lists them or not. The name of a directory
	// ends in a slash. It does not ask the store.
	Recheck(names ...string)

	// TakeChanged returns the names that requests have changed, or may have, since the last call. They are what a successor has to
	// Recheck. The first call starts the collection.
	TakeChanged() []string

	// Exists reports whether the store has a file or a directory, without taking a listing as proof.
	Exists(ctx context.Context, name string, dir bool) (bool, error)
}

// PageBudget limits how many pages several listings together request before their readers want them. A nil PageBudget has no limit.
type PageBudget struct {
	most int
	held atomic.Int64
}

// NewPageBudget returns a budget of so many pages.
func NewPageBudget(most int) *PageBudget { return &PageBudget{most: most} }

// Add counts further pages, or fewer, and returns for how many there is room.
func (b *PageBudget) Add(pages int) (room int) {
	if b == nil {
		return math.MaxInt
	}
	return b.most - int(b.held.Add(int64(pages)))
}

// Held returns the count.
func (b *PageBudget) Held() int { return int(b.held.Load()) }

type key struct{}

// WithPageBudget returns a context whose listings share a budget.
func WithPageBudget(ctx context.Context, b *PageBudget) context.Context {
	return context.WithValue(ctx, key{}, b)
}

// PageBudgetOf returns the budget of a context, or nil.
func PageBudgetOf(ctx context.Context) *PageBudget {
	b, _ := ctx.Value(key{}).(*PageBudget)
	return b
}
