package metastore

import "bytes"

// A small file may come with its bytes ([PublishFile]). The store keeps them until the file is persisted, or is gone and no
// record of the write-back log and no list of extents needs them.

// MaxContent is the length of the longest such file.
const MaxContent = 64 << 10

// Content returns the bytes that the store has of a file; nil if it has none.
func (s *Store) Content(id int64) (content []byte) {
	_ = s.read(func(t *tree) error { // a closed store has none
		content = bytes.Clone(t.get(contentKey(id)))
		return nil
	})
	return content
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
		t.put(contentKey(n.ID), nil)
	}
}
