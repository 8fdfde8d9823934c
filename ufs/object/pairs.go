package object

import (
	"cmp"
	"context"
	"iter"
	"strings"
	"sync"

	"goosefs/ufs"
)

// pair is a key of a directory that is moved, and what is under the same key in the other one.
type pair struct {
	rest           string // the key below the directories
	source, target listed
	taken          bool // there is a target
}

func (p pair) marker() bool { return p.source.size == 0 && strings.HasSuffix(p.source.key, "/") }

// side is one of the two directories of a move.
type side int

const (
	sourceSide side = iota
	targetSide
)

// pairs yields each key below from, and lists both directories concurrently. At a store that lists late, HEADs confirm the keys of one side.
func (u *UFS) pairs(ctx context.Context, op, from, to string, confirmed side) iter.Seq2[pair, error] {
	return func(yield func(pair, error) bool) {
		old, fresh := u.folder(from), u.folder(to)
		ctx, cancel := context.WithCancel(ctx)
		targets := make(chan listed, mostKeys)
		var targetErr error // valid once targets is closed
		go func() {
			defer close(targets)
			for o, err := range u.confirmedKeys(ctx, op, to, fresh, confirmed == targetSide) {
				if targetErr = err; err == nil {
					targets <- listedOf(o)
				}
			}
		}()
		defer func() {
			cancel()
			for range targets {
			}
		}()
		target, more := listed{}, true
		for o, err := range u.confirmedKeys(ctx, op, from, old, confirmed == sourceSide) {
			p := pair{rest: strings.TrimPrefix(o.Key, old), source: listedOf(o)}
			for err == nil && more && target.key < fresh+p.rest {
				if target, more = <-targets; !more {
					err = targetErr
				}
			}
			if p.taken = target.key == fresh+p.rest; p.taken {
				p.target = target
			}
			if !yield(p, err) || err != nil {
				return
			}
		}
		if target.key == "" { // no request is canceled for an empty directory
			<-targets
		}
	}
}

// heldPairs keeps the pairs of one pass for the next, unless they are more than a listing holds in memory anyway.
type heldPairs struct {
	list     iter.Seq2[pair, error]
	held     []pair
	complete bool
}

func (h *heldPairs) all(yield func(pair, error) bool) {
	if h.complete {
		for _, p := range h.held {
			if !yield(p, nil) {
				break
			}
		}
		return
	}
	var held []pair
	for p, err := range h.list {
		if !yield(p, err) || err != nil {
			return
		}
		if len(held) <= trialKeys {
			held = append(held, p)
		}
	}
	if len(held) <= trialKeys {
		h.held, h.complete = held, true
	}
}

// eachPair calls f for as many pairs at a time as the link takes, until the first error. It reports the number of finished calls
// after each thousand, and at the end. A slow call holds up no other.
func (u *UFS) eachPair(ctx context.Context, pairs iter.Seq2[pair, error], f func(context.Context, pair) error, report ufs.Step) (count int, err error) {
	group, inner := u.Link().Group(ctx)
	var mu sync.Mutex // guards done, and serializes the reports
	done := 0
	for p, listErr := range pairs {
		if err = listErr; err == nil && inner.Err() != nil {
			err = ufs.Ended("rename", u.opt.URI, context.Cause(inner))
		}
		if err != nil {
			break
		}
		count++
		group.Go(func() error {
			if err := f(inner, p); err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			if done++; done%mostKeys != 0 {
				return nil
			}
			return report(done)
		})
	}
	if err = cmp.Or(group.Wait(), err); err != nil {
		return count, err
	}
	return count, report(count)
}

// inBatches yields pairs by the thousand.
func inBatches(pairs iter.Seq2[pair, error]) iter.Seq2[[]pair, error] {
	return func(yield func([]pair, error) bool) {
		var batch []pair
		for p, err := range pairs {
			if err != nil {
				yield(nil, err)
				return
			}
			if batch = append(batch, p); len(batch) == mostKeys {
				if !yield(batch, nil) {
					return
				}
				batch = nil
			}
		}
		if len(batch) > 0 {
			yield(batch, nil)
		}
	}
}
