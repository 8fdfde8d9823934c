package metastore

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"slices"
)

// A small file may come with its bytes ([PublishFile]). The store keeps them until the file is persisted, or is gone and no
// record of the write-back log and no list of extents needs them.
//
// The database has no checksums, so from format 17 on such content has its CRC-32C under the next key. Damage is local to one member, so
// a command takes the same branches whatever it finds. Only readers are refused the bytes.

// MaxContent is the length of the longest such file.
const MaxContent = 64 << 10

// Content returns the bytes that the store has of a file; nil if it has none, or if they are damaged.
func (s *Store) Content(id int64) (content []byte) {
	_ = s.read(func(t *tree) error { // a closed store has none
		if !t.damaged(id) {
			content = bytes.Clone(t.get(contentKey(id)))
		}
		return nil
	})
	return content
}

// ContentDamaged reports whether some bytes that the store has of a version, plain or patched, differ from their checksum.
func (s *Store) ContentDamaged(id int64) (damaged bool) {
	_ = s.read(func(t *tree) error { // a closed store has none
		sources := []int64{id}
		if number, _ := t.patchedOf(id); number != 0 {
			sources = decodeList(t.get(listKey(number, id))).extents.Sources()
		}
		damaged = slices.ContainsFunc(sources, t.damaged)
		return nil
	})
	return damaged
}

func checksum(p []byte) uint32 { return crc32.Checksum(p, crc32.MakeTable(crc32.Castagnoli)) }

// damaged reports whether content differs from its checksum, if it has one.
func (t *tree) damaged(id int64) bool {
	sum := t.get(contentSumKey(id))
	return sum != nil && (len(sum) != crc32.Size || binary.BigEndian.Uint32(sum) != checksum(t.get(contentKey(id))))
}

// addContent stores the bytes of a new version or source. If they were made of damaged ones, they get a checksum that fails.
func (t *tree) addContent(id int64, content []byte, intact bool) {
	t.add(contentKey(id), content)
	if t.s.mu.state.format < contentSumFormat {
		return
	}
	sum := checksum(content)
	if !intact {
		sum = ^sum
	}
	t.add(contentSumKey(id), binary.BigEndian.AppendUint32(nil, sum))
}

func (t *tree) removeContent(id int64) {
	t.put(contentKey(id), nil)
	if t.get(contentSumKey(id)) != nil {
		t.put(contentSumKey(id), nil)
	}
}

// ContentBytes is the length of all small files that wait to be persisted, which is at least that of their content here. It is
// complete once [Store.Unfinished] has returned.
func (s *Store) ContentBytes() int64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return max(s.mu.unfinished.smallBytes, s.mu.log.smallBytes) + s.mu.state.patchBytes
}

func (n *Inode) mayHaveContent() bool {
	return n.Persistence != Persisted && 0 < n.Length && n.Length <= MaxContent
}

func (t *tree) dropContent(n *Inode) {
	if n.mayHaveContent() && t.log().putOf(n.ID) == nil && t.get(contentKey(n.ID)) != nil && t.source(n.ID) == nil {
		t.removeContent(n.ID)
	}
}
