package metastore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"path"
	"slices"
	"syscall"

	"goosefs/metastore/metapb"
)

// Apply applies a batch of commands; last is the log's index of the batch's last
// entry. The results are, in the commands' order, a *Result or an error (an
// *Error, which wraps an *fs.PathError).
//
// The same log gives the same state and results on every member, however it is
// cut into batches. A command that cannot be decoded, or an index that was
// applied before, is a [Damage] panic: skipping it would let members drift apart. But
// one that says that a newer program is needed ends the store, see [Store.Failed].
func (s *Store) Apply(last uint64, cmds [][]byte) []any {
	s.waitForFlush()
	s.batch.Lock()
	defer s.batch.Unlock()
	s.mu.RLock()
	applied, closed, newer := s.state.applied, s.closed, s.newer
	s.mu.RUnlock()
	if closed {
		panic(&Damage{What: fmt.Sprintf("log entry %d comes after Close", last)})
	}
	if last <= applied && len(cmds) > 0 {
		panic(&Damage{What: fmt.Sprintf("log entry %d comes after %d", last, applied)})
	}
	results := make([]any, len(cmds))
	var decoded []command
	if newer == nil {
		decoded, newer = decodeAll(last, cmds)
	}
	if newer != nil {
		s.refuse(newer)
		for i := range results {
			results[i] = newer
		}
		return results
	}
	s.mu.RLock()
	t := s.treeLocked()
	s.mu.RUnlock()
	defer t.close()
	for i, c := range decoded {
		if result, err := s.applyOne(&t, c); err != nil {
			results[i] = err
		} else {
			results[i] = result
		}
	}
	s.mu.Lock()
	s.state.applied = max(last, applied)
	s.feed.wake()
	enough := s.active.len() >= s.options.FlushChanges
	s.mu.Unlock()
	if enough {
		select {
		case s.database.wake <- struct{}{}:
		default: // it is awake
		}
	}
	return results
}

// decodeAll decodes the commands up to log entry last, unless one says that only a newer program can go on.
func decodeAll(last uint64, cmds [][]byte) ([]command, *NewerError) {
	decoded := make([]command, len(cmds))
	for i, b := range cmds {
		c, err := decode(b)
		if newer, ok := errors.AsType[*NewerError](err); ok {
			return nil, newer
		}
		if err != nil {
			panic(&Damage{What: fmt.Sprintf("command %d of %d up to log entry %d", i+1, len(cmds), last), Err: err})
		}
		decoded[i] = c
	}
	return decoded, nil
}

// refuse ends the store: a newer program has to go on.
func (s *Store) refuse(newer *NewerError) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.newer = newer
	if s.err == nil {
		s.err = newer
		close(s.failed)
	}
}

// LastApplied is the index of the last log entry whose changes can be seen.
func (c *core) LastApplied() uint64 {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.state.applied
}

func (s *Store) applyOne(t *tree, c command) (*Result, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t.begin(c.head())
	defer s.keepHashLocked(c.head().Time)
	s.state.commands++
	if _, forgets := c.(Forget); !forgets {
		s.feed.begin(s.state.commands, c)
	}
	defer s.feed.end()
	if result, err, known := s.ops.recall(&t.records, &t.header, c); known {
		return result, err
	}
	if grants := t.grantsAgainst(c); len(grants) > 0 {
		return nil, &GrantedError{grants}
	}
	if result, err := t.hold(c); result != nil || err != nil {
		return result, err // the operation is yet to happen: it is not remembered
	}
	result, err := c.apply(t)
	if err == nil {
		t.reap()
		result.Removed = t.takeReaped()
		result.Surviving = t.surviving
		result.Files, result.Touched = t.files, append(result.Touched, t.otherNames...)
		result.Unreaped = s.state.trash > 0
	}
	t.s.ops.remember(&t.records, &t.header, c, result, err)
	return result, err
}

// ApplyList applies changes of the queue [Header.Queue] in order, up to the first that fails. Its Result names that one. If none fails,
// the queue holds those of Trees afterwards that it can have, and no others.
//
// It is ESTALE unless its number follows that of the queue. So a list is applied once, however often and however late it arrives.
type ApplyList struct {
	Header
	Number  uint64
	Changes []ListedChange
	Trees   []string // clean paths of directories
	Session uint64   // of the mount that holds them
}

// ListedChange is one change of an [ApplyList].
type ListedChange struct {
	Sequence uint64 // rises
	// Command is a [CreateDirectory] or [CreateSymlink] without parents, a [PublishFile], [SetWithholding], [SetAttribute], [Rename] or [Delete].
	Command  interface{ Encode() []byte }
	ID       int64 // reserved, of a new directory or link
	Time     int64 `pb:"TimeMs"` // that its inodes get, in place of the command's
	Expected []Expectation
}

// Expectation is what a mount has seen at a path. A change that finds something else fails.
type Expectation struct {
	Path      string // clean
	Directory int64  // id of its parent
	File      int64  // number; 0: nothing
	// Version is the id of that file; 0: any. It counts only if the queue has lost the tree. Otherwise a later version is the mount's own.
	Version int64
	// Mode, if not nil, is that of the entry, and then Owner and Group are, too. They count when Version does.
	Mode         *uint32
	Owner, Group string
}

// Encode is the command as the log holds it.
func (c ApplyList) Encode() []byte { return encode(c) }

func (c ApplyList) name() string { return "list" }

// valid reports whether a list has only what its description allows.
func (c ApplyList) valid() bool {
	paths := slices.Clone(c.Trees)
	for _, change := range c.Changes {
		if !listable(change.Command.(command)) {
			return false
		}
		for _, e := range change.Expected {
			paths = append(paths, e.Path)
		}
	}
	return c.Queue != 0 && !slices.ContainsFunc(paths, func(p string) bool {
		clean, err := CleanPath(c.name(), p)
		return err != nil || clean != p
	})
}

func listable(c command) bool {
	switch c := c.(type) {
	case CreateDirectory:
		return !c.Recursive && !c.Wait
	case CreateSymlink:
		return !c.Recursive
	case PublishFile, SetWithholding, SetAttribute, Rename, Delete:
		return !c.head().Wait
	}
	return false
}

func (c ApplyList) apply(t *tree) (*Result, error) {
	record := t.queue(c.Queue)
	switch {
	case !c.valid():
		return nil, errorf(c.name(), "", syscall.EINVAL, "Invalid list of changes")
	case record.Number > 0 && record.User != c.User:
		return nil, errorf(c.name(), "", syscall.EACCES, "The queue is another user's")
	case c.Number != record.Number+1:
		return nil, errorf(c.name(), "", syscall.ESTALE, "List %d does not follow list %d of its queue", c.Number, record.Number)
	case record.Number == 0:
		t.forgetQueues(c.Queue)
	}
	result := &Result{}
	for i := range c.Changes {
		change := &c.Changes[i]
		if change.Sequence <= record.Applied {
			continue
		}
		if err := t.applyListed(change); err != nil {
			result.Refused, result.Refusal = change.Sequence, err
			break
		}
		record.Applied = change.Sequence
	}
	if result.Refusal == nil {
		t.setGrants(c.Queue, c.Session, c.Trees)
	}
	record.Number, record.User, record.TimeMs = c.Number, c.User, c.Time
	t.put(queueKey(c.Queue), marshal(record))
	return result, nil
}

// applyListed applies one change of the list that is the present command, or changes nothing.
func (t *tree) applyListed(change *ListedChange) error {
	c, list := change.Command.(command), t.header
	held := true
	for _, e := range change.Expected {
		holds := t.s.state.grants.holds(list.Queue, path.Dir(e.Path))
		if err := t.expect(c.name(), e, !holds); err != nil {
			return err
		}
		held = held && holds
	}
	switch inner := c.(type) {
	case CreateDirectory, CreateSymlink:
		if !t.reserved().has(change.ID) {
			return errNotReserved(c.name(), "a new name", change.ID)
		}
	case Delete:
		inner.Retain = inner.Retain || !held // other mounts may have opened the file since
		c = inner
	case Rename:
		inner.Retain = inner.Retain || !held
		c = inner
	}
	t.header, t.listed = c.head(), change
	defer func() { t.header, t.listed = list, nil }()
	if _, err := t.hold(c); err != nil {
		return err
	}
	result, err := c.apply(t)
	if err == nil {
		t.otherNames = append(t.otherNames, result.Touched...)
	}
	return err
}

// expect fails unless a path has what a mount has seen there.
func (t *tree) expect(op string, e Expectation, exact bool) error {
	dir := t.walk(path.Dir(e.Path)).inode
	if dir == nil || dir.ID != e.Directory {
		return errorf(op, e.Path, syscall.ESTALE, "The directory of %s has been moved or removed", e.Path)
	}
	switch n := t.child(dir.ID, path.Base(e.Path)); {
	case n == nil && e.File == 0:
	case n == nil:
		return errNotExist(op, e.Path)
	case e.File == 0:
		return errExists(op, e.Path)
	case n.FileNumber() != e.File, exact && e.Version != 0 && n.ID != e.Version:
		return errorf(op, e.Path, syscall.ESTALE, "%s has been changed or replaced", e.Path)
	case exact && e.Mode != nil && (n.Mode != *e.Mode || n.Owner != e.Owner || n.Group != e.Group):
		return errorf(op, e.Path, syscall.ESTALE, "%s has got another mode or owner", e.Path)
	}
	return nil
}

// Queue is what the store knows of a mount's queue.
type Queue struct {
	Number  uint64 // of its last list; 0: it has sent none
	Applied uint64 // sequence of its last change
	User    string
	Trees   []string // that it holds
}

// Queue returns the state of a queue.
func (s *Store) Queue(id uint64) (q Queue, err error) {
	err = s.read(func(t *tree) error {
		r := t.queue(id)
		q = Queue{Number: r.Number, Applied: r.Applied, User: r.User}
		for _, g := range s.state.grants.all() {
			if g.Queue == id {
				q.Trees = append(q.Trees, g.Tree)
			}
		}
		return nil
	})
	return q, err
}

func queueKey(id uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte{byte(queues)}, id))
}

func (t *tree) queue(id uint64) *metapb.QueueRecord {
	var r metapb.QueueRecord
	unmarshal(t.get(queueKey(id)), &r)
	return &r
}

const (
	// queueKept is for how many ms of command time a queue is remembered. The changes of one that returns later fail, as their ids have expired.
	queueKept = 30 * 24 * 60 * 60 * 1000
	// queuesSampled is how many records a new queue examines. Ids are random, so old ones are found in the end.
	queuesSampled = 4
)

// forgetQueues forgets the old queues among those that follow an id.
func (t *tree) forgetQueues(after uint64) {
	left := queuesSampled
	for key, raw := range t.scan(string(rune(queues)), queueKey(after)) {
		var r metapb.QueueRecord
		unmarshal(raw, &r)
		if id, _ := splitNumber(key); t.header.Time-r.TimeMs > queueKept && !t.s.state.grants.holdsAny(id) {
			t.put(key, nil)
		}
		if left--; left == 0 {
			return
		}
	}
}
