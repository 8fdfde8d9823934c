package metastore

import (
	"errors"
	"fmt"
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
