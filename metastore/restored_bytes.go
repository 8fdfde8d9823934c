package metastore

import (
	"context"
	"slices"
)

// A backup has the bytes of small pending files only. The workers that have the others belong to the old cluster, and set them aside when
// they join the new one. So the puts of those files are parked at once, which shows them to the operator. They are tried like all parked
// puts, and only the operator drops them.

// parkWithoutBytes parks the puts that need bytes from a worker. An unclosed file gets its put first: its writer cannot go on.
func (s *Store) parkWithoutBytes() error {
	unclosed, err := s.Withheld(context.Background())
	if err != nil {
		return err
	}
	s.batch.Lock()
	defer s.batch.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.treeLocked()
	defer t.close()
	for _, f := range unclosed {
		if t.needsWorker(f.ID, f.Length) {
			t.begin(Header{Client: "unclosed " + f.Path})
			t.endWithholding(t.inode(f.ID))
		}
	}
	for _, m := range s.mu.mounts {
		for _, seq := range slices.Clone(t.log().of(m.ID).all) {
			if r := *t.log().records[seq]; r.Held == "" && r.Bytes() > 0 && t.needsWorker(r.File, r.Length) {
				r.Park, r.Reason = BytesLost, "a pending file's bytes are not in the backup, and no worker has them"
				t.setRecord(&r)
			}
		}
	}
	return nil
}

// needsWorker reports whether a pending version has bytes that are neither here nor in a UFS.
func (t *tree) needsWorker(id, length int64) bool {
	if number, _ := t.patchedOf(id); number != 0 {
		return slices.ContainsFunc(t.partsOf(id), func(p Part) bool { return !p.Stored })
	}
	return length > 0 && t.get(contentKey(id)) == nil
}
