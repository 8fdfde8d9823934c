package metastore

import (
	"iter"
	"strings"

	"go.etcd.io/bbolt"
)

// records are the keys and values of a store during one read or one batch of commands: the overlays over one transaction of the database.
type records struct {
	db *database
	// frozen is the overlay that was being written when the tree was made. It
	// may be in the database meanwhile, which changes nothing: what is read is
	// the same. The active overlay is frozen only when no batch is under way.
	frozen  *overlay
	tx      *bbolt.Tx
	buckets [spaceCount]*bbolt.Bucket
}

// transaction opens the transaction when first it is needed: no earlier than frozen was
// looked at, for a flush that ended in between would hide its changes.
func (t *records) transaction() *bbolt.Tx {
	if t.tx == nil {
		tx, err := t.db.bolt.Begin(false)
		if err != nil {
			panic(&Damage{What: t.db.path, Err: err})
		}
		t.tx = tx
	}
	return t.tx
}

func (t *records) close() {
	if t.tx != nil {
		t.tx.Rollback() // of a read transaction: cannot fail
		*t = records{db: t.db, frozen: t.frozen}
	}
}

func (t *records) bucket(sp space) *bbolt.Bucket {
	b := &t.buckets[sp.index()]
	if *b == nil {
		*b = t.transaction().Bucket(sp.bucket())
	}
	return *b
}

// get returns the value of a key, or nil. It is valid until close.
func (t *records) get(key string) []byte {
	if v, ok := t.db.active.get(key); ok {
		return v
	}
	if t.frozen != nil {
		if v, ok := t.frozen.get(key); ok {
			return v
		}
	}
	return t.bucket(space(key[0])).Get([]byte(key[1:]))
}

// put writes one record; nil removes it. Every change of the state's records
// goes through here, so the sum is always right.
func (t *records) put(key string, value []byte) {
	sum := &t.db.state.sum
	if old := t.get(key); old != nil {
		sum.subtract(key, old)
	}
	if value != nil {
		sum.add(key, value)
	}
	t.db.active.set(key, value)
	t.db.watches.note(key)
}

// add writes a record of a key that has none.
func (t *records) add(key string, value []byte) {
	t.db.state.sum.add(key, value)
	t.db.active.set(key, value)
	t.db.watches.note(key)
}

// newID takes the next container.
func (t *records) newID() int64 {
	id := idOf(t.db.state.nextContainer)
	t.db.state.nextContainer++
	return id
}

// scan goes through the keys that begin with prefix and are greater than after,
// in order. Keys may be changed meanwhile only behind it.
func (t *records) scan(prefix, after string) iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		sources := t.sources(prefix, after)
		for {
			var newest *source
			for _, src := range sources {
				if src.key != "" && (newest == nil || src.key < newest.key) {
					newest = src
				}
			}
			if newest == nil {
				return
			}
			key, value := newest.key, newest.value
			for _, src := range sources {
				if src.key == key {
					src.advance()
				}
			}
			if value != nil && !yield(key, value) {
				return
			}
		}
	}
}

// first returns the first key that [records.scan] would; "" if there is none.
func (t *records) first(prefix, after string) (key string, value []byte) {
	for key, value = range t.scan(prefix, after) {
		break
	}
	return key, value
}

// source is one layer's part of a scan: where it is, and how it goes on. key is
// "" at its end.
type source struct {
	key   string
	value []byte
	next  func() (string, []byte)
	under string // the prefix
}

func (src *source) advance() {
	src.key, src.value = src.next()
	if !strings.HasPrefix(src.key, src.under) {
		src.key = ""
	}
}

// sources are positioned on the first key after the given one, newest first.
func (t *records) sources(prefix, after string) []*source {
	// The smallest key greater than after is after with a zero byte.
	from := max(prefix, after+"\x00")
	var list []*source
	for _, o := range []*overlay{t.db.active, t.frozen} {
		if o == nil {
			continue
		}
		at := o.seek(from)
		list = append(list, &source{under: prefix, next: func() (string, []byte) {
			if at == nil {
				return "", nil
			}
			n := at
			at = at.next[0]
			return n.key, n.value
		}})
	}
	sp := prefix[:1]
	cursor := t.bucket(space(sp[0])).Cursor()
	started := false
	list = append(list, &source{under: prefix, next: func() (string, []byte) {
		var k, v []byte
		if !started {
			started = true
			k, v = cursor.Seek([]byte(from[1:]))
		} else {
			k, v = cursor.Next()
		}
		if k == nil {
			return "", nil
		}
		return sp + string(k), v
	}})
	for _, src := range list {
		src.advance()
	}
	return list
}
