package metastore

import (
	"encoding/binary"
	"slices"
	"strconv"
)

// space is one of the database's buckets. A key carries its space as its first
// byte, so that one overlay holds the changes of all; the bucket's key is the
// rest.
type space byte

const (
	entries space = 'e' // parent id (8, big endian) + name → InodeRecord
	ids     space = 'i' // id (8) → parent id (8) + name
	mounts  space = 'm' // path → MountRecord
	ops     space = 'o' // time (8) + operation id (16) → OpRecord: the order in which to forget
	jobs    space = 'j' // id (8) → JobRecord
	// reserved ids, by groups: number of the group (8) → ReservedRecord
	reserved space = 'r'
	contents space = 'c' // id (8) → the bytes of a small file that is not persisted yet; id (8) + "s" → their CRC-32C
	pending  space = 'p' // number (8) → LogRecord: the write-back log
	numbers  space = 'n' // number of a file (8) + parent id (8) + name → 1: the entries whose Number is set
	lists    space = 'x' // number of a file (8) + id of a patched version (8) → ListRecord
	sources  space = 's' // id (8) → SourceRecord

	multiparts space = 'u' // path + 0 + id (8) → MultipartRecord
	uploaded   space = 'q' // id of a multipart upload (8) + number (4) → PartRecord
	accessKeys space = 'k' // id → AccessKeyRecord
	recent     space = 'v' // time (8) + id of a mount (8) + name → 1: see [RecentKey]
	vanished   space = 'g' // parent id (8) + name → InodeRecord: see [vanishedTable]
	sharing    space = 'f' // the files of snapshots: see shared.go
	queues     space = 'l' // id (8) → QueueRecord: see apply.go
)

func spaces() []space {
	return []space{entries, ids, mounts, ops, jobs, reserved, contents, pending, numbers, lists, sources, multiparts, uploaded, accessKeys, recent, vanished, sharing, queues}
}

const spaceCount = 18

// index numbers the spaces from 0.
func (s space) index() int { return slices.Index(spaces(), s) }

// bucket is the name of the space's bucket.
func (s space) bucket() []byte {
	switch s {
	case entries:
		return []byte("entries")
	case ids:
		return []byte("ids")
	case mounts:
		return []byte("mounts")
	case ops:
		return []byte("ops")
	case jobs:
		return []byte("jobs")
	case reserved:
		return []byte("reserved")
	case contents:
		return []byte("contents")
	case pending:
		return []byte("pending")
	case numbers:
		return []byte("numbers")
	case lists:
		return []byte("lists")
	case sources:
		return []byte("sources")
	case multiparts:
		return []byte("multiparts")
	case uploaded:
		return []byte("uploaded")
	case accessKeys:
		return []byte("access keys")
	case recent:
		return []byte("recent keys")
	case vanished:
		return []byte("vanished")
	case sharing:
		return []byte("shared")
	case queues:
		return []byte("queues")
	}
	panic("metastore: no such space: " + strconv.Itoa(int(s)))
}

// fill is how full a page is made when one is split. Ids rise, and so do the times
// of operations: nothing comes in between later.
func (s space) fill() float64 {
	if s == ids || s == ops || s == pending || s == sharing {
		return 0.95
	}
	return 0.75
}

// The bucket "meta" holds one record, metapb.State, under the key "state".
const (
	metaBucket = "meta"
	stateKey   = "state"
)

func numberKey(s space, n uint64, rest string) string {
	b := make([]byte, 9, 9+len(rest))
	b[0] = byte(s)
	binary.BigEndian.PutUint64(b[1:], n)
	return string(append(b, rest...))
}

func splitNumber(key string) (n uint64, rest string) {
	return binary.BigEndian.Uint64([]byte(key[1:9])), key[9:]
}

func entryKey(parent int64, name string) string { return numberKey(entries, uint64(parent), name) }

func splitEntryKey(key string) (parent int64, name string) {
	n, name := splitNumber(key)
	return int64(n), name
}

func idKey(id int64) string { return numberKey(ids, uint64(id), "") }

// idValue is where an inode's entry is: its key without the space.
func idValue(parent int64, name string) []byte { return []byte(entryKey(parent, name)[1:]) }

func mountKey(path string) string { return string(rune(mounts)) + path }

func jobKey(id int64) string { return numberKey(jobs, uint64(id), "") }

func reservedKey(group int64) string { return numberKey(reserved, uint64(group), "") }

func contentKey(id int64) string { return numberKey(contents, uint64(id), "") }

func contentSumKey(id int64) string { return numberKey(contents, uint64(id), "s") }

func pendingKey(seq uint64) string { return numberKey(pending, seq, "") }

func nameKey(n *Inode) string {
	return numberKey(numbers, uint64(n.Number), entryKey(n.ParentID, n.Name)[1:])
}

func listKey(number, id int64) string { return numberKey(lists, uint64(number), idKey(id)[1:]) }

func sourceKey(id int64) string { return numberKey(sources, uint64(id), "") }

func multipartKey(path string, id int64) string {
	return string(rune(multiparts)) + path + "\x00" + idKey(id)[1:]
}

func splitMultipartKey(key string) (path string, id int64) {
	n, _ := splitNumber(key[len(key)-9:])
	return key[1 : len(key)-9], int64(n)
}

func partKey(upload int64, number int32) string {
	return numberKey(uploaded, uint64(upload), string(binary.BigEndian.AppendUint32(nil, uint32(number))))
}

func accessKeyKey(id string) string { return string(rune(accessKeys)) + id }

// signBit puts times before 1970 before the others.
const signBit = 1 << 63

func opKey(ms int64, id OpID) string {
	return numberKey(ops, uint64(ms)^signBit, string(id[:]))
}

// opsFrom is before the keys of operations of that time, and behind all earlier ones.
func opsFrom(ms int64) string { return numberKey(ops, uint64(ms)^signBit, "") }

func splitOpKey(key string) (ms int64, id OpID) {
	n, rest := splitNumber(key)
	copy(id[:], rest)
	return int64(n ^ signBit), id
}

// opOfBucketKey is splitOpKey of a key as the bucket has it, without its space.
func opOfBucketKey(key []byte) (ms int64, id OpID) {
	copy(id[:], key[8:])
	return int64(binary.BigEndian.Uint64(key) ^ signBit), id
}
