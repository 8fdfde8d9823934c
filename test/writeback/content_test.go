package writeback

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"
)

// content says what a name has. Every file that is not empty has bytes of its own, and a positive number.
type content int

const (
	absent    content = 0
	directory content = -1
	empty     content = -2
	garbage   content = -3 // nobody has written these bytes
	partial   content = -4 // the beginning of a stream
)

// firstLink is added to the number of a version that is a symbolic link. Its bytes are its target.
const firstLink content = 1_000_000

func (c content) isLink() bool { return c >= firstLink }

func (c content) String() string {
	if c > 0 {
		return fmt.Sprint("#", int(c))
	}
	return [...]string{"nothing", "a directory", "an empty file", "bytes that nobody wrote", "a part of a file"}[-c]
}

func (c content) isFile() bool { return c != absent && c != directory }

// Lengths of files. Clients use few, so that a length proves nothing. The outsider's are unique: a listing tells which version it shows.
const (
	small   = 40         // goes to the masters with the call
	medium  = 64<<10 + 1 // goes to a worker
	large   = 1<<20 + 1  // needs an upload
	huge    = 18<<20 + 1 // is uploaded while it is written
	outside = 100        // plus the version's number
)

// version is what is known of the bytes with a number.
type version struct {
	length int
	stored bool // the store has had it
	pieces bool // the store may get its beginning first

	attributes attributes

	next    content // that took its place in the namespace
	removed bool    // from the namespace, with nothing in its place

	area  *area     // where the outsider has written it; nil: a client has
	seen  time.Time // when the store last described it to goosefs
	shown bool      // to a client
	given bool      // up: goosefs may remove it
}

var noise = sync.OnceValue(func() []byte {
	b := make([]byte, huge+1<<16)
	rand.NewChaCha8([32]byte{}).Read(b)
	return b
})

func bytesOf(c content, length int) []byte {
	if c == empty {
		return nil
	}
	if c.isLink() {
		return fmt.Appendf(nil, "../%d", int(c))
	}
	b := bytes.Clone(noise()[c:][:length])
	binary.BigEndian.PutUint32(b, uint32(c))
	return b
}

// newVersion numbers a file that is about to be written.
func (w *world) newVersion(length int) content {
	if length == 0 {
		return empty
	}
	c := content(len(w.versions) + 1)
	w.versions[c] = &version{length: length}
	return c
}

func (w *world) newLink() content {
	c := firstLink + content(len(w.versions)+1)
	w.versions[c] = &version{length: len(bytesOf(c, 0))}
	return c
}

// identifyLink says whose target this is.
func (w *world) identifyLink(target string) (c content) {
	if _, err := fmt.Sscanf(target, "../%d", (*int)(&c)); err != nil || !c.isLink() || w.versions[c] == nil {
		return garbage
	}
	return c
}

// identify says whose bytes these are.
func (w *world) identify(b []byte) content {
	if len(b) == 0 {
		return empty
	}
	if len(b) < 4 {
		return garbage
	}
	c := content(binary.BigEndian.Uint32(b))
	switch v := w.versions[c]; {
	case v == nil || len(b) > v.length || !bytes.Equal(b[4:], noise()[c:][4:len(b)]):
	case len(b) == v.length:
		return c
	case w.plan.Streams && v.length == huge:
		return partial
	}
	return garbage
}

// identifyStored is identify for an object, which is a part of a file only for a reason.
func (w *world) identifyStored(b []byte) content {
	c := w.identify(b)
	if c == partial && !w.versions[content(binary.BigEndian.Uint32(b))].pieces {
		w.complain("the store has the first %d bytes of a file that nobody has closed", len(b))
	}
	return c
}

// outsidersOf is the outsider's version of this length, or nil.
func (w *world) outsidersOf(length int64) *version {
	if v := w.versions[content(length-outside)]; v != nil && v.area != nil {
		return v
	}
	return nil
}
