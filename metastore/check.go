package metastore

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"goosefs/metastore/metapb"

	"go.etcd.io/bbolt"
)

// checkLimit is how many violations are told at most.
const checkLimit = 20

// Check flushes and then verifies all that must hold, on the database: every
// entry has a directory for parent and is reached from the root or the trash, ids
// and entries lead to each other, mounts and mount points too, directories know
// how many children they have, what is in the UFS has parents that are, counters
// and hash are those of the records. Commands wait only for the flush.
func (s *Store) Check() error {
	var known opIndex
	var log map[uint64]*Record
	f, err := s.flushed(func() { known, log = s.ops.clone(), maps.Clone(s.log.records) })
	if err != nil {
		return err
	}
	defer f.tx.Rollback()
	c := &checker{tx: f.tx, patched: map[patchedVersion]int64{}, inline: map[int64]int64{}}
	c.shared()
	c.entries()
	c.reach()
	c.ids()
	c.mounts(f.mounts)
	c.ops(known)
	c.jobs(f.jobs)
	c.each(reserved, func(_ string, raw []byte) { unmarshal(raw, new(metapb.ReservedRecord)) })
	c.log(log, f)
	c.numbers()
	c.each(vanished, func(_ string, raw []byte) { unmarshal(raw, new(metapb.InodeRecord)) })
	c.each(recent, func(string, []byte) {})
	c.each(accessKeys, func(_ string, raw []byte) { unmarshal(raw, new(metapb.AccessKeyRecord)) })
	c.each(queues, func(_ string, raw []byte) { unmarshal(raw, new(metapb.QueueRecord)) })
	c.grants(f.state.grants)
	c.lists()
	c.contents()
	c.counters(f.state)
	return errors.Join(c.found...)
}

type checker struct {
	tx    *bbolt.Tx
	found []error

	state       state           // as the records make it
	children    int64           // as directories count them
	mountPoints map[int64]int64 // mount id → inode id
	sharedFiles map[int64]int64 // how many each directory has
	maxID       int64
	kept        int64                    // roots of trees that wait for their removal from the UFS
	open        int64                    // files that are retained
	numbered    int64                    // entries whose Number is set
	patched     map[patchedVersion]int64 // lengths of the versions that need a list
	inline      map[int64]int64          // lengths of the sources that need content, by id
	queued      []int64                  // complete files that are to be persisted
	puts        map[int64]int64          // lengths of the files that records put, by id
}

func (c *checker) bad(format string, args ...any) {
	if len(c.found) < checkLimit {
		c.found = append(c.found, fmt.Errorf("metastore: "+format, args...))
	}
}

// each goes through a space and adds its records to the sum.
func (c *checker) each(sp space, fn func(key string, value []byte)) {
	cursor := c.tx.Bucket(sp.bucket()).Cursor()
	for k, v := cursor.First(); k != nil; k, v = cursor.Next() {
		key := string(rune(sp)) + string(k)
		c.state.sum.add(key, v)
		fn(key, v)
	}
}

func (c *checker) get(key string) []byte {
	return c.tx.Bucket(space(key[0]).bucket()).Get([]byte(key[1:]))
}

// inode follows an id; nil if it leads nowhere.
func (c *checker) inode(id int64) *Inode {
	where := c.get(idKey(id))
	if len(where) < 8 {
		return nil
	}
	key := string(rune(entries)) + string(where)
	raw := c.get(key)
	if raw == nil {
		return nil
	}
	parent, name := splitEntryKey(key)
	return decodeInode(parent, name, raw, nil)
}

// entries checks each inode by itself and with its parent. A directory's
// children come one after the other.
func (c *checker) entries() {
	c.mountPoints = map[int64]int64{}
	var parent *Inode
	var siblings int64
	endOfDir := func() {
		if parent != nil && parent.Children != siblings {
			c.bad("directory %d has %d children and counts %d", parent.ID, siblings, parent.Children)
		}
	}
	c.each(entries, func(key string, raw []byte) {
		dir, name := splitEntryKey(key)
		n := decodeInode(dir, name, raw, nil)
		c.inodeAlone(n)
		if dir == keptID {
			c.kept++
		}
		if dir == openID {
			c.open++
		}
		if nameless(dir) {
			return
		}
		if parent == nil || parent.ID != dir {
			endOfDir()
			parent, siblings = c.inode(dir), c.sharedFiles[dir]
			if parent == nil {
				c.bad("%q (%d) has no parent %d", name, n.ID, dir)
				return
			}
		}
		siblings++
		c.withParent(n, parent)
	})
	endOfDir()
	roots := c.state.trash + c.kept + c.open + 1
	if all := c.state.files + c.state.dirs - roots; c.children != all {
		c.bad("directories count %d children in all, there are %d", c.children, all)
	}
}

func (c *checker) inodeAlone(n *Inode) {
	c.state.account(n, 1)
	c.children += n.Children
	c.maxID = max(c.maxID, n.ID)
	c.numberedInode(n)
	if n.queued() && !n.Withheld {
		c.queued = append(c.queued, n.ID)
	}
	if at := c.inode(n.ID); at == nil || at.ParentID != n.ParentID || at.Name != n.Name {
		c.bad("id %d does not lead to %q in %d", n.ID, n.Name, n.ParentID)
	}
	switch {
	case n.ID != RootID && !validName(n.Name):
		c.bad("%d has the name %q", n.ID, n.Name)
	case n.ID&containerMask != containerMask || n.ID < RootID:
		c.bad("%q has the id %d", n.Name, n.ID)
	case n.Dir && (n.Length != 0 || n.BlockSize != 0 || !n.Completed):
		c.bad("directory %d has the fields of a file", n.ID)
	case !n.Dir && (n.Children != 0 || n.MountID != 0 || n.ChildrenLoaded):
		c.bad("file %d has the fields of a directory", n.ID)
	case !n.Dir && (n.Length < 0 || n.BlockSize <= 0 || !n.Completed && n.Length != 0):
		c.bad("file %d has length %d, block size %d", n.ID, n.Length, n.BlockSize)
	case n.Symlink != "" && (n.Dir || !n.Completed || n.Length != int64(len(n.Symlink)) || n.Persistence != NotPersisted && n.Version == ""):
		c.bad("link %d has the fields of a file or a directory", n.ID)
	case len(n.DefaultACL) > 0 && !n.Dir, len(n.ACL) > 0 && n.Symlink != "":
		c.bad("%d has an access control list that is not for its kind", n.ID)
	case !n.Completed && n.Persistence == Persisted:
		c.bad("file %d is persisted and incomplete", n.ID)
	}
	c.acl(n, n.FullACL(), false)
	if len(n.DefaultACL) > 0 {
		c.acl(n, n.DefaultACL, true)
	}
	if n.MountID != 0 && (n.ParentID != trashID || n.ID == RootID) {
		c.mountPoints[n.MountID] = n.ID
	}
}

// acl checks a list of an inode: it is in order, each entry is good and about another
// one, owner, group and others are there, and a mask if anybody is named.
func (c *checker) acl(n *Inode, list []ACLEntry, isDefault bool) {
	sorted := slices.Clone(list)
	sortACL(sorted)
	good := slices.Equal(sorted, list) && len(list) <= maxACL &&
		hasKind(list, ACLOwner) && hasKind(list, ACLOwningGroup) && hasKind(list, ACLOther) &&
		(hasKind(list, ACLMask) || !hasKind(list, ACLNamedUser) && !hasKind(list, ACLNamedGroup))
	for i, e := range list {
		good = good && checkACLEntry(e) == "" && e.Default == isDefault && (i == 0 || !sameSubject(list[i-1], e))
	}
	if !good {
		c.bad("%q (%d) has the access control list %v", n.Name, n.ID, list)
	}
}

func (c *checker) withParent(n, parent *Inode) {
	if !parent.Dir {
		c.bad("%q (%d) is in %d, which is a file", n.Name, n.ID, parent.ID)
	}
	if n.Persistence == Persisted && n.MountID == 0 && parent.Persistence != Persisted && parent.ID != RootID {
		c.bad("%q (%d) is persisted, its directory %d is not", n.Name, n.ID, parent.ID)
	}
}

// reach counts what can be reached from the root and the trash: a tree that hangs
// on nothing, or on itself, is not.
func (c *checker) reach() {
	var reached int64
	dirs := []int64{trashID, keptID, openID} // the first is the root's parent too
	cursor := c.tx.Bucket(entries.bucket()).Cursor()
	for len(dirs) > 0 && reached <= c.state.files+c.state.dirs {
		dir := dirs[len(dirs)-1]
		dirs = dirs[:len(dirs)-1]
		prefix := binary.BigEndian.AppendUint64(nil, uint64(dir))
		for k, v := cursor.Seek(prefix); len(k) >= 8 && string(k[:8]) == string(prefix); k, v = cursor.Next() {
			reached++
			if n := decodeInode(dir, string(k[8:]), v, nil); n.Dir {
				dirs = append(dirs, n.ID)
			}
		}
	}
	if all := c.state.files + c.state.dirs; reached != all {
		c.bad("%d of %d inodes are reached", reached, all)
	}
}

func (c *checker) ids() {
	var count int64
	c.each(ids, func(string, []byte) { count++ })
	if all := c.state.files + c.state.dirs; count != all {
		c.bad("%d ids, %d inodes", count, all)
	}
}

func (c *checker) mounts(table mountTable) {
	stored := mountTable{}
	c.each(mounts, func(key string, raw []byte) {
		var r metapb.MountRecord
		unmarshal(raw, &r)
		m := mountOf(&r)
		stored[m.Path] = m
		c.state.nextMount = max(c.state.nextMount, m.ID+1)
		if key != mountKey(m.Path) {
			c.bad("mount %d is not at %s", m.ID, m.Path)
		}
		point, ok := c.mountPoints[m.ID]
		if path := c.path(point); !ok || path != m.Path {
			c.bad("mount %d should be at %s and is at %q", m.ID, m.Path, path)
		}
	})
	if len(c.mountPoints) != len(stored) {
		c.bad("%d mounts, %d mount points", len(stored), len(c.mountPoints))
	}
	if !maps.EqualFunc(stored, table, func(a, b Mount) bool {
		return reflect.DeepEqual(mountRecord(a), mountRecord(b))
	}) {
		c.bad("the mounts in memory are not those of the database")
	}
}

// path is "" for an id that is not in the namespace.
func (c *checker) path(id int64) string {
	p := ""
	for n := c.inode(id); n != nil; n = c.inode(n.ParentID) {
		if n.ID == RootID {
			return max(p, "/")
		}
		p = "/" + n.Name + p
	}
	return ""
}

func (c *checker) ops(known opIndex) {
	var count, indexed int
	c.each(ops, func(key string, raw []byte) {
		count++
		ms, id := splitOpKey(key)
		if at, ok := known.find(id); !ok || at != ms {
			c.bad("operation %x of %d is not known", id, ms)
		}
		if ms < known.oldest {
			c.bad("operation %x of %d is older than the oldest, %d", id, ms, known.oldest)
		}
		unmarshal(raw, new(metapb.OpRecord))
	})
	for _, p := range known.periods {
		indexed += len(p)
	}
	if count != indexed {
		c.bad("%d operations, %d known", count, indexed)
	}
}

func (c *checker) jobs(table jobTable) {
	count := 0
	c.each(jobs, func(key string, raw []byte) {
		count++
		var r metapb.JobRecord
		unmarshal(raw, &r)
		if j, known := table[r.Id]; !known || key != jobKey(r.Id) || !reflect.DeepEqual(j, jobOf(&r)) {
			c.bad("job %d in memory is not that of the database", r.Id)
		}
	})
	if count != len(table) {
		c.bad("%d jobs, %d in memory", count, len(table))
	}
}

// log checks the write-back log: it is the one in memory, each kept tree has its record, and so has each file that is to be persisted.
func (c *checker) log(known map[uint64]*Record, f flushedState) {
	c.puts = map[int64]int64{}
	var count int
	var trees int64
	c.each(pending, func(key string, raw []byte) {
		count++
		seq, _ := splitNumber(key)
		r := decodeRecord(seq, raw)
		if k := known[seq]; k != nil {
			r.written = k.written // which is not stored
		}
		if !reflect.DeepEqual(r, known[seq]) || seq > f.state.log.last {
			c.bad("record %d in memory is not that of the database", seq)
		}
		if !slices.ContainsFunc(slices.Collect(maps.Values(f.mounts)), func(m Mount) bool { return m.ID == r.Mount }) {
			c.bad("record %d is of mount %d, which is gone", seq, r.Mount)
		}
		if r.Kind == Put {
			c.puts[r.File] = r.Length
		}
		if r.Patched != 0 {
			c.patched[patchedVersion{r.Patched, r.File}] = r.Length
		}
		if n := c.inode(r.File); r.Kind == RemoveTree && n != nil && n.ParentID == keptID {
			trees++
		}
	})
	if count != len(known) || trees != c.kept {
		c.bad("%d records, %d in memory; %d kept trees, %d with a record", count, len(known), c.kept, trees)
	}
	for _, id := range c.queued {
		p := c.path(id)
		if _, logged := c.puts[id]; f.state.log.open && !logged && p != "" && f.mounts.nearest(p).ID != 0 {
			c.bad("%s is to be persisted, and has no record", p)
		}
	}
}

func (c *checker) contents() {
	c.each(contents, func(key string, raw []byte) {
		id, _ := splitNumber(key)
		if key == contentSumKey(int64(id)) {
			if content := c.get(contentKey(int64(id))); content == nil || !bytes.Equal(raw, binary.BigEndian.AppendUint32(nil, checksum(content))) {
				c.bad("the content of file %d is missing, or differs from its checksum", id)
			}
			return
		}
		if c.puts[int64(id)] == int64(len(raw)) || c.inline[int64(id)] == int64(len(raw)) {
			return
		}
		if n := c.inode(int64(id)); n == nil || !n.mayHaveContent() || n.Length != int64(len(raw)) {
			c.bad("%d bytes of content for file %d, which needs none or others", len(raw), id)
		}
	})
}

func (c *checker) counters(st state) {
	want := c.state
	if st.nextContainer <= containerOf(c.maxID) || st.nextMount < want.nextMount {
		c.bad("the next container %d or mount %d is in use", st.nextContainer, st.nextMount)
	}
	want.format, want.applied, want.commands, want.log = st.format, st.applied, st.commands, st.log
	want.nextContainer, want.nextMount, want.sessions, want.secrets, want.grants = st.nextContainer, st.nextMount, st.sessions, st.secrets, st.grants
	want.lockLeases = st.lockLeases
	if st != want {
		c.bad("state %+v, its records make %+v", st, want)
	}
}

func (c *checker) numberedInode(n *Inode) {
	if n.Number != 0 {
		if c.numbered++; c.get(nameKey(n)) == nil {
			c.bad("number %d does not lead to %q in %d", n.Number, n.Name, n.ParentID)
		}
	}
	if n.Patched {
		c.patched[patchedVersion{n.Number, n.ID}] = n.Length
	}
	if (n.Patched || n.Linked) && n.Number == 0 || n.Patched && n.Persistence == Persisted {
		c.bad("file %d has number %d, is patched: %t, is linked: %t, and is %s", n.ID, n.Number, n.Patched, n.Linked, n.Persistence)
	}
}

func (c *checker) numbers() {
	var count int64
	c.each(numbers, func(string, []byte) { count++ })
	if count != c.numbered {
		c.bad("%d numbers, %d inodes with one", count, c.numbered)
	}
}

// lists checks that the versions which need a list have one, and no others; and the same of lists and their sources.
func (c *checker) lists() {
	known, used := map[int64]*metapb.SourceRecord{}, map[int64]bool{}
	c.each(sources, func(key string, raw []byte) {
		id, _ := splitNumber(key)
		s := new(metapb.SourceRecord)
		unmarshal(raw, s)
		if known[int64(id)] = s; s.Inline {
			c.inline[int64(id)] = s.Length
			c.state.patchBytes += s.Length
		}
		if s.Inline != (c.get(contentKey(int64(id))) != nil) {
			c.bad("source %d is inline: %t, but its content says otherwise", id, s.Inline)
		}
	})
	count := 0
	c.each(lists, func(key string, raw []byte) {
		number, _ := splitNumber(key)
		id, _ := splitNumber(key[8:])
		length, needed := c.patched[patchedVersion{int64(number), int64(id)}]
		if count++; !needed {
			c.bad("nothing needs the list of version %d", id)
		}
		l := decodeList(raw)
		for _, e := range l.extents {
			s := known[e.Source]
			if used[e.Source] = true; s.GetNumber() != int64(number) || e.End() > length || e.At+e.Length > s.Length || s.Inline == slices.Contains(l.parts, e.Source) {
				c.bad("version %d has the extent %+v of the source %v", id, e, s)
			}
		}
	})
	c.multiparts(known, used)
	if count != len(c.patched) || len(used) != len(known) {
		c.bad("%d lists, %d are needed; %d sources, %d are used", count, len(c.patched), len(known), len(used))
	}
}

// multiparts checks that each part belongs to an upload, and that a cached one is a source of that, which it marks as used.
func (c *checker) multiparts(known map[int64]*metapb.SourceRecord, used map[int64]bool) {
	open := map[int64]bool{}
	c.each(multiparts, func(key string, _ []byte) {
		_, id := splitMultipartKey(key)
		open[id], c.maxID = true, max(c.maxID, id)
	})
	c.each(uploaded, func(key string, raw []byte) {
		upload, _ := splitNumber(key)
		p := decodePart(raw)
		s := known[p.ID]
		if !open[int64(upload)] || s != nil && (s.GetNumber() != int64(upload) || s.Length != p.Length) {
			c.bad("upload %d is open: %t, and has the part %+v with the source %v", upload, open[int64(upload)], p, s)
		}
		if s != nil {
			used[p.ID] = true
		}
	})
}

// StateHash is a hash of the whole state after so many commands. Members that
// applied the same log have equal hashes, however their batches and flushes fell.
type StateHash struct {
	Commands uint64
	Sum      [16]byte
}

const (
	hashEvery  = 1024 // commands between two kept hashes, if Options do not say otherwise
	hashesKept = 64
)

// Hash is the hash of the state now.
func (c *core) Hash() StateHash {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.state.hash()
}

// Hashes are the hashes taken after every Options.HashEvery-th command, the 64 most recent,
// oldest first. Those of two members with the same Commands must be equal, if their programs
// are. It is empty after a restart, until the remembered results of what another program
// may have applied are forgotten: the texts of errors are among them.
func (c *core) Hashes() []StateHash {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return append([]StateHash(nil), c.hashes...)
}

func (c *core) keepHashLocked(now int64) {
	if c.state.commands%uint64(c.options.HashEvery) != 0 || now-c.inherited <= OpWindow.Milliseconds() {
		return
	}
	if len(c.hashes) == hashesKept {
		c.hashes = append(c.hashes[:0], c.hashes[1:]...)
	}
	c.hashes = append(c.hashes, c.state.hash())
}

// hash covers the records by their sum, and the counters; not the applied
// index, which empty log entries move.
func (st *state) hash() StateHash {
	b := make([]byte, 0, 40)
	for _, n := range []uint64{
		st.commands, uint64(st.nextContainer), uint64(st.nextMount), st.sum.low, st.sum.high,
	} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	full := sha256.Sum256(b)
	h := StateHash{Commands: st.commands}
	copy(h.Sum[:], full[:])
	return h
}

// sum is the sum of the hashes of all records. It does not depend on their
// order, so a change costs the record's old and new hash and no more.
type sum struct{ low, high uint64 }

func (s *sum) add(key string, value []byte) {
	low, high := recordHash(key, value)
	s.low += low
	s.high += high
}

func (s *sum) subtract(key string, value []byte) {
	low, high := recordHash(key, value)
	s.low -= low
	s.high -= high
}

func recordHash(key string, value []byte) (low, high uint64) {
	var stack [512]byte
	b := binary.BigEndian.AppendUint32(stack[:0], uint32(len(key)))
	b = append(append(b, key...), value...)
	h := sha256.Sum256(b)
	return binary.BigEndian.Uint64(h[:8]), binary.BigEndian.Uint64(h[8:16])
}
