package object

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// MoveDir implements [ufs.Changer]. It looks at all objects before it copies one, so that a move that cannot end does not begin.
func (cp *copier) MoveDir(ctx context.Context, from, to string, step ufs.Step) error {
	const op = "rename"
	from, to, err := cp.enterBoth(ctx, op, from, to)
	if err == nil {
		err = step.Report(0)
	}
	if err != nil {
		return err
	}
	there, taken, err := cp.lister.find(ctx, op, to)
	if err != nil {
		return err
	}
	if err := cp.checkObstacles(ctx, op, from, to); err != nil {
		return err
	}
	check := func(ctx context.Context, p pair) error { return cp.checkPair(ctx, op, from, to, p) }
	pairs := &heldPairs{list: cp.pairs(ctx, op, from, to, targetSide)}
	count, err := cp.eachPair(ctx, pairs.all, check, func(int) error { return step.Report(0) })
	var marker store.Object
	if err == nil && count == 0 {
		marker, err = cp.lister.folderMarker(ctx, op, from)
	}
	switch {
	case err != nil || count == 0 && there.Dir:
		return err
	case count == 0 && marker.Key == "":
		return cp.failed(op, from, syscall.ENOENT, "")
	case taken && !there.Dir:
		return cp.failed(op, to, syscall.EEXIST, "")
	case count == 0:
		return cp.markers.mark(ctx, to)
	case there.Dir:
		if err := cp.markers.dropAttributes(ctx, to); err != nil { // of the directory that is replaced
			return err
		}
	}
	var mu sync.Mutex
	last := map[int][]pair{} // the files called ufs.Marker, by their depth
	_, err = cp.eachPair(ctx, pairs.all, func(ctx context.Context, p pair) error {
		if ufs.Base(p.rest) != ufs.Marker {
			return cp.copyPair(ctx, op, from, to, p)
		}
		mu.Lock()
		defer mu.Unlock()
		depth := strings.Count(p.rest, "/")
		last[depth] = append(last[depth], p)
		return nil
	}, step.Report)
	for _, depth := range slices.Backward(slices.Sorted(maps.Keys(last))) {
		if err == nil {
			err = step.Report(count)
		}
		if err == nil {
			err = inParallel(ctx, cp.Link(), last[depth], func(ctx context.Context, p pair) error { return cp.copyPair(ctx, op, from, to, p) })
		}
	}
	return err
}

// checkObstacles is nil unless the store shows that an object of a directory could not be removed, or its copy could not get its tags.
func (cp *copier) checkObstacles(ctx context.Context, op, from, to string) error {
	lister, able := cp.store.(store.ObstacleLister)
	if !able {
		return nil
	}
	tested := false
	for o, err := range cp.entries(ctx, op, from, func(ctx context.Context, token string) (store.Page, error) {
		return lister.ListObstacles(ctx, cp.folder(from), token)
	}) {
		name := strings.TrimPrefix(o.Key, cp.prefix)
		if err == nil && o.Held != "" {
			err = cp.failed(op, name, syscall.EPERM, "it has "+o.Held+", so the store would not remove it")
		}
		if err == nil && !tested {
			var tags map[string]string
			if tags, err = cp.describer.allTags(ctx, op, name); err == nil {
				tested, err = true, cp.uploader.checkTags(ctx, op, to, tags)
			}
		}
		if err != nil && ufs.Errno(err) != syscall.ENOENT {
			return err
		}
	}
	return nil
}

// checkPair is nil if the source of a pair can be copied, or has been.
func (cp *copier) checkPair(ctx context.Context, op, from, to string, p pair) error {
	if err := cp.CheckName(op, to+"/"+p.rest); err != nil {
		return err
	}
	switch {
	case p.marker() || ufs.IsStaged(ufs.Base(p.rest)):
	case p.taken:
		twins, err := cp.proveTwins(ctx, op, from, to, p)
		if err == nil && !twins {
			return cp.failed(op, to+"/"+p.rest, syscall.EEXIST, "another program has written the object")
		} else if ufs.Errno(err) != syscall.ENOENT {
			return err
		}
	case archived(p.source.object()) || tiered(p.source.object()):
		o, err := cp.head(ctx, op, from+"/"+p.rest)
		o.StorageClass = cmp.Or(o.StorageClass, p.source.class)
		if err == nil && (archived(o) || tiered(o)) && needsRestore(o) {
			return cp.failed(op, from+"/"+p.rest, syscall.EACCES, store.Archived)
		} else if ufs.Errno(err) != syscall.ENOENT {
			return err
		}
	}
	return nil
}

// copyPair copies the source of a pair, as it is now, unless that has been done.
func (cp *copier) copyPair(ctx context.Context, op, from, to string, p pair) error {
	switch {
	case p.marker():
		return cp.markers.copyMarker(ctx, strings.TrimSuffix(from+"/"+p.rest, "/"), strings.TrimSuffix(to+"/"+p.rest, "/"), p.taken)
	case p.taken:
		return cp.checkPair(ctx, op, from, to, p)
	case ufs.IsStaged(ufs.Base(p.rest)):
		return nil
	}
	return cp.copyAny(ctx, op, from+"/"+p.rest, ufs.Object{Name: to + "/" + p.rest})
}

// copyAny copies an object of whatever version, if it is there. A listing does not tell how it is encrypted, so this takes a HEAD.
func (cp *copier) copyAny(ctx context.Context, op, from string, to ufs.Object) error {
	for range 3 {
		source, err := cp.head(ctx, op, from)
		if err == nil {
			var made store.Object
			if made, err = cp.copyOver(ctx, op, from, to, source); err == nil {
				cp.copies.add(cp.key(to.Name), source, made)
			}
		}
		if errno := ufs.Errno(err); errno == syscall.ENOENT {
			return nil
		} else if errno != syscall.ESTALE {
			return err
		}
	}
	return cp.unsettled(change{op: op, name: from})
}

// RemoveMoved implements [ufs.Changer].
func (cp *copier) RemoveMoved(ctx context.Context, from, to string, step ufs.Step) (kept int, err error) {
	const op = "remove"
	if from, to, err = cp.enterBoth(ctx, op, from, to); err == nil {
		err = step.Report(0)
	}
	if err != nil {
		return 0, err
	}
	defer cp.lister.markings.forget(func(folder string) bool { return strings.HasPrefix(folder, cp.folder(from)) })
	shared, leave := cp.remover.removing.enter(ufs.Parent(from))
	defer leave()
	keepParent := sync.OnceValue(func() error {
		return cp.remover.keepDir(ctx, op, ufs.Parent(from), []string{cp.folder(from), cp.folderKey(from)}, shared)
	})
	count := 0
	for batch, err := range inBatches(cp.pairs(ctx, op, from, to, sourceSide)) {
		if err == nil {
			err = keepParent()
		}
		if err == nil {
			err = cp.removeCopied(ctx, op, from, to, batch)
		}
		if count += len(batch); err == nil {
			err = step.Report(count)
		}
		if err != nil {
			return 0, err
		}
	}
	marker, err := cp.lister.folderMarker(ctx, op, from)
	if marker.Key != "" {
		if err = keepParent(); err == nil {
			err = cp.remover.removeKeys(ctx, op, []store.Object{marker})
		}
	}
	if err != nil || count == 0 {
		return 0, err
	}
	r := &removals{remover: cp.remover, ctx: ctx, op: op, dir: from, next: func(int) error { return step.Report(count) }}
	if kept, err = cp.remover.removeMarkers(ctx, op, from, r, false); kept == 0 && err == nil {
		cp.remover.removeLeftover(ctx, op, from)
	}
	return kept, err
}

// removeCopied removes, in one request, the sources whose targets have the same bytes. One that has changed since it was listed stays.
func (cp *copier) removeCopied(ctx context.Context, op, from, to string, batch []pair) error {
	var mu sync.Mutex
	var proved []store.Object
	err := inParallel(ctx, cp.Link(), slices.DeleteFunc(batch, pair.marker), func(ctx context.Context, p pair) error {
		twins, err := cp.proveTwins(ctx, op, from, to, p)
		if twins {
			mu.Lock()
			defer mu.Unlock()
			proved = append(proved, p.source.object())
		}
		if ufs.Errno(err) == syscall.ENOENT {
			return nil
		}
		return err
	})
	if err != nil {
		return err
	}
	cp.lister.noteVacated(from, proved...)
	for _, err := range cp.remover.removeBatch(ctx, op, proved) {
		if err != nil && ufs.Errno(err) != syscall.ESTALE {
			return err
		}
	}
	return nil
}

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
func (cp *copier) pairs(ctx context.Context, op, from, to string, confirmed side) iter.Seq2[pair, error] {
	return func(yield func(pair, error) bool) {
		old, fresh := cp.folder(from), cp.folder(to)
		ctx, cancel := context.WithCancel(ctx)
		targets := make(chan listed, mostKeys)
		var targetErr error // valid once targets is closed
		go func() {
			defer close(targets)
			for o, err := range cp.lister.confirmedKeys(ctx, op, to, fresh, confirmed == targetSide) {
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
		for o, err := range cp.lister.confirmedKeys(ctx, op, from, old, confirmed == sourceSide) {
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
func (cp *copier) eachPair(ctx context.Context, pairs iter.Seq2[pair, error], f func(context.Context, pair) error, report ufs.Step) (count int, err error) {
	group, inner := cp.Link().Group(ctx)
	var mu sync.Mutex // guards done, and serializes the reports
	done := 0
	for p, listErr := range pairs {
		if err = listErr; err == nil && inner.Err() != nil {
			err = ufs.Ended("rename", cp.opt.URI, context.Cause(inner))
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
