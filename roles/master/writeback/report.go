package writeback

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/ufs/frozen"
)

// flushAnswer is how long a flush waits before it tells what is left.
const flushAnswer = time.Second

// pending is a record with what the leader knows of it.
type pending struct {
	*metastore.Record
	paths   []string
	park    metastore.Park // NotParked while it is tried again on request
	failure error
	earlier error // the failure before a try on request, which may take minutes if the store hangs
	tries   int
	began   time.Time
	done    int
}

func (p *pending) reason() string {
	switch {
	case p.park == metastore.BytesLost && p.Restored:
		return p.Reason + "; to drop it and release the changes that it holds back, run: " + DropCommand(p.paths[0])
	case p.park != metastore.NotParked:
		return p.Reason
	case p.failure != nil:
		return p.failure.Error()
	}
	return ""
}

// pendingAt lists the changes at and below a path, and those of directories above it, up to a number if that is not 0.
func (l *Log) pendingAt(path string, upTo uint64) (all []*pending) {
	var records []*metastore.Record
	for _, m := range l.Store.Mounts() {
		if metastore.PathWithin(m.Path, path) || metastore.PathWithin(path, m.Path) {
			records = append(records, l.Store.Records(m.ID)...)
		}
	}
	for _, r := range records {
		if !r.IsChange() || upTo != 0 && r.Since() > upTo {
			continue
		}
		paths := l.Store.PathsOf(r)
		if slices.ContainsFunc(paths, func(p string) bool { return metastore.PathWithin(p, path) || r.Dir && metastore.PathWithin(path, p) }) {
			all = append(all, &pending{Record: r, paths: paths, park: r.Park})
		}
	}
	l.annotate(all)
	return all
}

// annotate adds what the leader knows of the tries of records.
func (l *Log) annotate(all []*pending) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range all {
		e := l.mu.entries[p.Seq]
		if e == nil {
			continue
		}
		if p.began, p.done = e.began, e.done; e.retrying {
			p.park, p.earlier = metastore.NotParked, e.failure
		} else {
			p.failure, p.tries = e.failure, e.failures
		}
	}
}

// obstacles lists the other changes that some wait for, if those are parked or fail. A caller that waits for a path would not learn
// otherwise why it does not get on.
func (l *Log) obstacles(waiting []*pending) (others []*pending) {
	seen := make(map[uint64]bool, len(waiting))
	for _, p := range waiting {
		seen[p.Seq] = true
	}
	for _, p := range waiting {
		for _, next := l.Store.Record(p.Seq); next != 0 && !seen[next]; {
			seen[next] = true
			var r *metastore.Record
			if r, next = l.Store.Record(next); r == nil || !r.IsChange() {
				continue
			}
			if paths := l.Store.PathsOf(r); len(paths) > 0 {
				others = append(others, &pending{Record: r, paths: paths, park: r.Park})
			}
		}
	}
	l.annotate(others)
	return slices.DeleteFunc(others, func(p *pending) bool { return p.park == metastore.NotParked && p.failure == nil })
}

// Backlog tells what is pending, as the call of that name does.
func (l *Log) Backlog(ctx context.Context, req *clusterpb.BacklogRequest) (*clusterpb.BacklogReport, error) {
	if req.GetFlush() && req.GetUpTo() == 0 {
		if _, err := l.logOldLinks(ctx); err != nil {
			return nil, err
		}
	}
	if req.GetNeedsRoom() {
		if err := l.releaseForRoom(ctx); err != nil {
			return nil, err
		}
	}
	orphans, err := l.orphansAt(ctx, req.GetPath())
	if err != nil {
		return nil, err
	}
	upTo := cmp.Or(req.GetUpTo(), l.Store.LastRecord())
	all := l.pendingAt(req.GetPath(), upTo)
	if req.GetFlush() && len(all)+len(orphans) > 0 {
		if err := l.flush(ctx, slices.Concat(all, orphans), req.GetUpTo() == 0, req.GetAwaited()); err != nil {
			return nil, err
		}
		all = l.pendingAt(req.GetPath(), upTo)
	}
	if req.GetFlush() && len(all) == 0 && !req.GetNeedsRoom() {
		l.awaitAborts(ctx)
	}
	if l.Store.MountAt(req.GetPath()).Path != req.GetPath() { // changes wait only for those of their mount
		all = append(all, l.obstacles(all)...)
	}
	if len(orphans) > 0 && req.GetUpTo() == 0 { // their puts will get later numbers
		all, upTo = append(all, orphans...), 0
	}
	report := &clusterpb.BacklogReport{Mounts: l.summarize(all), UpTo: upTo}
	if req.GetFlush() && l.anyUnderWay(all) { // a flush gives up at parked changes, so it hears of them when the others have arrived
		for _, m := range report.Mounts {
			m.Parked = 0
		}
	}
	urgency := func(p *pending) int { return min(len(p.reason()), 1) + int(min(p.park, 1)) }
	slices.SortStableFunc(all, func(a, b *pending) int { return cmp.Compare(urgency(b), urgency(a)) })
	for _, p := range all[:min(len(all), int(max(req.GetMost(), 0)))] {
		report.Changes = append(report.Changes, p.described())
	}
	if req.GetUnstored() {
		report.Unstored, err = unstoredAt(ctx, l.Store, req.GetPath(), req.GetMost() > 0)
	}
	return report, err
}

// flush starts changes now, and waits a moment for them. With retry, those that have failed are tried again. Awaited ones pass the backlog.
func (l *Log) flush(ctx context.Context, all []*pending, retry, awaited bool) error {
	l.mu.Lock()
	for _, p := range slices.Backward(all) {
		l.hurryLocked(p.Mount, p.Seq)
		if retry {
			l.retryLocked(p.Seq)
		}
		if awaited {
			_ = l.urgeLocked(p.Seq, 0, false) // the report has the failure
		}
	}
	l.mu.Unlock()
	moment, cancel := context.WithTimeout(ctx, flushAnswer)
	defer cancel()
	err := l.until(moment, func(uint64) (bool, error) {
		for ; len(all) > 0; all = all[1:] {
			if all[0].Seq == 0 { // the file is withheld
				if n, _, err := l.Store.Get(all[0].File); err == nil && n.Persistence == metastore.ToBePersisted {
					return false, nil
				}
			} else if r, _ := l.Store.Record(all[0].Seq); r != nil && (r.Park == metastore.NotParked || l.mu.entry(r).retrying) {
				return false, nil
			}
		}
		return true, nil
	})
	if errors.Is(err, context.DeadlineExceeded) {
		return ctx.Err()
	}
	return err
}

// retryLocked has a record that failed tried again now, and says whether it is such a one.
func (l *Log) retryLocked(seq uint64) bool {
	r, blocker := l.Store.Record(seq)
	if r == nil || blocker != 0 || !l.wanted(r) || stopped(l.mountOf(r.Mount)) != nil {
		return false
	}
	e := l.mu.entry(r)
	if e.failures == 0 && r.Park == metastore.NotParked {
		return false
	}
	e.next, e.retrying = time.Time{}, true
	l.mu.queue(r.Mount).rest = time.Time{}
	l.mu.again = append(l.mu.again, seq)
	l.wake()
	return true
}

// RetryNow has all that failed tried again at once, and says whether anything did.
func (l *Log) RetryNow() (failed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for seq := range l.mu.entries {
		failed = l.retryLocked(seq) || failed
	}
	return failed
}

func (l *Log) summarize(all []*pending) []*clusterpb.MountBacklog {
	mounts, now := map[int64]*clusterpb.MountBacklog{}, time.Now().UnixMilli()
	for _, p := range all {
		b := mounts[p.Mount]
		if b == nil {
			m := l.mountOf(p.Mount)
			b = &clusterpb.MountBacklog{Path: m.Path}
			if err := stopped(m); err != nil {
				b.Stopped, b.Reason = true, err.Error()
			}
			mounts[p.Mount] = b
		}
		b.Changes, b.Bytes = b.Changes+1, b.Bytes+p.Bytes()
		if p.Time != 0 {
			b.OldestAgeMs = max(b.OldestAgeMs, now-p.Time)
		}
		switch {
		case p.park != metastore.NotParked:
			if b.Parked++; b.Parked == 1 && !b.Stopped {
				b.Reason = p.reason()
			}
		case p.failure != nil && !b.Stopped:
			b.Failing, b.Reason = b.Failing+1, cmp.Or(b.Reason, p.reason())
		}
	}
	for _, p := range all {
		if b := mounts[p.Mount]; b.Reason == "" && p.earlier != nil {
			b.Reason = p.earlier.Error()
		}
	}
	return slices.SortedFunc(maps.Values(mounts), func(a, b *clusterpb.MountBacklog) int { return strings.Compare(a.Path, b.Path) })
}

func (p *pending) described() *clusterpb.LoggedChange {
	c := &clusterpb.LoggedChange{Kind: kindName(p.Record), Path: p.paths[0], Bytes: p.Bytes(), Parked: p.park.String(), Reason: p.reason()}
	if p.Time != 0 {
		c.AgeMs = max(0, time.Now().UnixMilli()-p.Time)
	}
	if p.Copied {
		c.Path = p.paths[1]
	} else if p.Kind == metastore.Move {
		c.From = p.paths[1]
	}
	return c
}

func kindName(r *metastore.Record) string {
	switch {
	case r.Kind == metastore.Put:
		return "put"
	case r.Kind == metastore.Mkdir:
		return "mkdir"
	case r.Kind == metastore.Attributes:
		return "attributes"
	case r.Kind == metastore.Move && !r.Copied:
		return "move"
	}
	return "remove"
}

// Directories lists the renames and removals of whole directories that stores have yet to follow, and how far they are.
func (l *Log) Directories() (changes []*clusterpb.PendingChange) {
	for _, p := range l.pendingAt("/", 0) {
		if !p.Copies && p.Kind != metastore.RemoveTree {
			continue
		}
		c := &clusterpb.PendingChange{From: p.paths[len(p.paths)-1], Done: int64(p.done), Failure: p.reason()}
		if p.Kind == metastore.Move && !p.Copied {
			c.To = p.paths[0]
		}
		if !p.began.IsZero() {
			c.BeganMs = p.began.UnixMilli()
		}
		changes = append(changes, c)
	}
	return changes
}

// FailedFiles lists the files whose last try failed, or that wait for such a change, by rising id.
func (l *Log) FailedFiles() (failed []int64) {
	stuck := map[uint64]bool{}
	for _, p := range l.pendingAt("/", 0) {
		_, blocker := l.Store.Record(p.Seq)
		fails := p.tries > 0 || p.Park != metastore.NotParked || blocker != 0 && stuck[blocker]
		if stuck[p.Seq] = fails; fails && p.Kind == metastore.Put {
			failed = append(failed, p.File)
		}
	}
	slices.Sort(failed)
	return failed
}

// Tries tells how the tries to persist a file went, or those of the change that it waits for.
func (l *Log) Tries(file int64) *clusterpb.PersistenceTries {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := cmp.Or(l.Store.RecordOf(file, metastore.Put), l.Store.RecordOf(file, metastore.Move))
	if r == nil {
		return &clusterpb.PersistenceTries{}
	}
	if err := stopped(l.mountOf(r.Mount)); err != nil {
		return triesOf(r, 1, err)
	}
	for blocker := r.Seq; blocker != 0; {
		if r, blocker = l.Store.Record(blocker); r == nil {
			return &clusterpb.PersistenceTries{}
		}
	}
	switch e := l.mu.entry(r); {
	case !l.wanted(r):
		return triesOf(r, 1, l.urgeLocked(r.Seq, 0, false))
	case e.failures > 0:
		return triesOf(r, e.failures, e.failure)
	}
	return &clusterpb.PersistenceTries{}
}

func triesOf(r *metastore.Record, failures int, err error) *clusterpb.PersistenceTries {
	if err == nil {
		return &clusterpb.PersistenceTries{}
	}
	v := judge(r, err)
	stuck := v == conflict || v == refused || r.Park != metastore.NotParked
	return &clusterpb.PersistenceTries{Failed: int64(failures), Reason: err.Error(), Stuck: stuck, Errno: int32(ufs.Errno(err))}
}

// mostUnstored is how many names a report counts.
const mostUnstored = 1000

// unstoredAt counts what only the namespace has at and below a path. With named it gives the first path, too.
func unstoredAt(ctx context.Context, ns *metastore.Store, dir string, named bool) (*clusterpb.Unstored, error) {
	found := &clusterpb.Unstored{}
	err := ns.Unstored(ctx, func(n *metastore.Inode, path string) bool {
		switch {
		case !metastore.PathWithin(path, dir):
			return true
		case wire.IsSpecial(n.Symlink):
			found.Specials++
		case n.Symlink != "" && n.Version == "":
			found.Links++
		default:
			found.Attributes++
		}
		if named && found.Example == "" {
			found.Example = path
		}
		found.More = found.Links+found.Specials+found.Attributes == mostUnstored
		return !found.More
	})
	if err != nil {
		return nil, err
	}
	return found, countUnstoredFiles(ctx, ns, dir, named, found)
}

// countUnstoredFiles adds the files that are not pending, although only the cache has them.
func countUnstoredFiles(ctx context.Context, ns *metastore.Store, dir string, named bool, found *clusterpb.Unstored) error {
	found.Sourceless, found.CacheOnly, found.Unclosed = &clusterpb.FileTotal{}, &clusterpb.FileTotal{}, &clusterpb.FileTotal{}
	add := func(to *clusterpb.FileTotal, files, bytes int64, path string) {
		if to.Files, to.Bytes = to.Files+files, to.Bytes+bytes; named && to.Example == "" {
			to.Example = path
		}
	}
	unclosed, err := withheldAt(ctx, ns, dir)
	if err != nil {
		return err
	}
	for _, f := range unclosed {
		add(found.Unclosed, 1, f.Length, f.Path)
	}
	return ns.CacheOnly(ctx, dir, func(d metastore.CacheOnlyDir) {
		switch {
		case metastore.PathWithin(d.Example, frozen.Dir): // it can be made again
		case ns.MountAt(d.Example).ID == 0:
			add(found.Sourceless, d.Files, d.Bytes, d.Example)
		default:
			add(found.CacheOnly, d.Files, d.Bytes, d.Example)
		}
	})
}
