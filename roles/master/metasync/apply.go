package metasync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"syscall"
	"time"

	"goosefs/metastore"
	"goosefs/roles/master/access"
	"goosefs/ufs"

	"golang.org/x/sync/errgroup"
)

const (
	commandsAtOnce = 128  // directories of one page that are proposed together, and so share a write of the journal
	clockSlack     = 1000 // milliseconds by which the times of listings may be ahead, see [Syncer.headAfter]
)

// listedDir is a directory that a pass is in.
type listedDir struct {
	at      metastore.Resolution
	pairs   *dirDiff
	omitted omittedEntries
	partial bool // the pass does not see all of it
}

func (p *pass) enter(r metastore.Resolution, after string) *listedDir {
	return &listedDir{at: r, pairs: newDirDiff(p.store, r, p.sorted, after), partial: after != ""}
}

func (p *pass) description(d *listedDir) description {
	return description{dir: d.at, began: p.began, knownOnly: p.background && !d.at.Inode.ChildrenLoaded}
}

func (p *pass) rules() diffRules {
	return diffRules{Mount: p.root.Mount, Began: p.header.Time, Now: p.now()}
}

// apply brings the differences of a page into the namespace. With the last one the directory is loaded.
func (p *pass) apply(ctx context.Context, d *listedDir, page ufs.ListPage) error {
	dir, err := p.store.Resolve(d.at.Path)
	if err != nil {
		return err
	}
	if dir.Inode == nil || dir.Inode.ID != d.at.Inode.ID {
		return replacedMeanwhile(d.at.Path)
	}
	d.at.Inode = dir.Inode
	wanted, superseded := p.description(d), p.superseded(dir.Inode)
	if err := p.describe(ctx, p.ufs, wanted, page.Entries); err != nil {
		return sourceError{err}
	}
	rules, command := p.rules(), metastore.LoadEntries{Header: p.header}
	for pair, err := range d.pairs.Pairs(page) {
		if err != nil {
			return err
		}
		if pair.Listed != nil && pair.Listed.Omitted != nil && (pair.Stored == nil || pair.Stored.Symlink == "") { // a link is shown wherever it leads
			d.omitted.add(*pair.Listed)
		}
		if superseded || wanted.knownOnly && pair.Stored == nil {
			continue
		}
		if err := p.add(ctx, &command, dir, pair, rules.Judge(pair)); err != nil {
			return err
		}
		if len(command.Entries)+len(command.Gone) >= 2*listPage {
			if err := p.LoadEntries(ctx, p.look, dir, command); err != nil {
				return err
			}
			command.Entries, command.Gone = nil, nil
		}
	}
	complete := page.Last && !d.partial && !superseded && !wanted.knownOnly
	if command.Final = complete && !p.background; command.Final || len(command.Entries)+len(command.Gone) > 0 {
		if err := p.LoadEntries(ctx, p.look, dir, command); err != nil {
			return err
		}
	}
	if !complete {
		return nil
	}
	p.names.drop(dir.Inode.ID)
	return p.recordOmitted(ctx, dir, &d.omitted)
}

// superseded reports whether a listing that began after this one has loaded a directory.
func (p *pass) superseded(dir *metastore.Inode) bool {
	since := p.header.Time
	if !p.background { // its callers rely on it
		since += clockSlack
	}
	return dir.ChildrenLoaded && dir.SyncTime > since && !inFuture(dir.SyncTime, p.now())
}

// add puts what a verdict calls for into a command.
func (p *pass) add(ctx context.Context, c *metastore.LoadEntries, dir metastore.Resolution, pair entryPair, verdict verdict) error {
	if verdict == entrySame && !p.marksOrigin(dir, pair) {
		return nil
	}
	at := metastore.ChildPath(dir.Path, pair.Name())
	if _, newer := p.lookedUp.Load(at); newer {
		return nil
	}
	if p.background { // the command would do nothing, in each round
		if r, err := p.store.Resolve(at); err != nil || r.Pending {
			return err
		}
	}
	if verdict == entryGone {
		c.Gone = append(c.Gone, metastore.Gone{Name: pair.Stored.Name, ID: pair.Stored.ID})
		return nil
	}
	c.Entries = append(c.Entries, EntryOf(*pair.Listed))
	if verdict == entryChanged {
		return p.keepUnchanged(ctx, p.look, p.ufs, dir, *pair.Listed, &p.asked)
	}
	return nil
}

// marksOrigin reports whether an unchanged file is to be loaded once more, since it is from before inodes had an origin. Without one it
// is never forgotten.
func (p *pass) marksOrigin(dir metastore.Resolution, pair entryPair) bool {
	n := pair.Stored
	if p.background || n == nil || n.Origin != 0 || n.Dir || pair.Listed == nil || pair.Listed.Omitted != nil || len(n.ACL) > 0 {
		return false
	}
	marked := *n
	marked.Origin = metastore.ListedWithRights
	return marked.Mirrors(dir.Inode)
}

// treeDir is the state of a folder of a flat listing. Without a directory, the folder is left out.
type treeDir struct {
	begun bool
	*listedDir
}

type treePart = flatPart[treeDir]

// applyTree calls apply for the parts of a page of a flat listing, level by level. It leaves out the folders that the namespace does not
// have in that place, and those in which the listing has begun.
func (p *pass) applyTree(ctx context.Context, parts []treePart, apply func(context.Context, *listedDir, treePart) error) error {
	for len(parts) > 0 {
		group, ctx := errgroup.WithContext(ctx)
		group.SetLimit(commandsAtOnce)
		for depth := parts[0].Folder.Depth; len(parts) > 0 && parts[0].Folder.Depth == depth; parts = parts[1:] {
			part := parts[0]
			group.Go(func() (err error) {
				state := &part.Folder.State
				if !state.begun {
					state.begun = true
					if state.listedDir, err = p.enterFolder(part.Folder.Rel); err != nil {
						return err
					}
				}
				if state.listedDir != nil {
					err = apply(ctx, state.listedDir, part)
				}
				if state.listedDir == nil || Outdated(err) { // its next listing finds out what it has become
					p.gaps.Store(true)
					state.listedDir, err = nil, nil
				}
				return err
			})
		}
		if err := group.Wait(); err != nil {
			return err
		}
	}
	return nil
}

func (p *pass) enterFolder(rel string) (*listedDir, error) {
	if p.after != "" && (rel == "" || rel+"/" <= p.after) {
		return nil, nil
	}
	r, err := p.store.Resolve(path.Join(p.path, rel))
	if err != nil || !inSource(r) || r.Mount.ID != p.root.Mount.ID || rel != "" && r.Rel != path.Join(p.root.Rel, rel) {
		return nil, err
	}
	return p.enter(r, ""), nil
}

// directoriesOf returns the subdirectories among some entries.
func directoriesOf(entries []ufs.Info) (dirs []ufs.Info) {
	for _, info := range entries {
		if info.Dir && info.Omitted == nil {
			dirs = append(dirs, info)
		}
	}
	return dirs
}

// replacedMeanwhile is the error of a listing whose path leads to another directory by now.
func replacedMeanwhile(p string) error {
	return &metastore.Error{Text: p + " was moved or replaced while it was listed", Err: metastore.PathError("list", p, syscall.ESTALE)}
}

// description is a request for the attributes that a bucket keeps of some entries of a directory. Each may cost a request.
type description struct {
	dir       metastore.Resolution
	began     time.Time // of the listing or lookup that the entries are from
	lookup    bool      // a listing shows no time of a directory, so only a lookup reads a known one again
	knownOnly bool
}

// describe adds the attributes to entries, unless the namespace has them already.
func (l *Syncer) describe(ctx context.Context, u ufs.UFS, d description, infos []ufs.Info) error {
	keeper := ufs.KeeperOf(u)
	if keeper == nil {
		return nil
	}
	return keeper.Describe(ctx, d.dir.Rel, infos, d.began, func(info ufs.Info) bool { return l.lacksDescription(d, info) })
}

// countDescriptions returns for how many files describe would make a request.
func (l *Syncer) countDescriptions(ctx context.Context, u ufs.UFS, d description, infos []ufs.Info) (files int, err error) {
	if keeper := ufs.KeeperOf(u); keeper != nil {
		err = keeper.Describe(ctx, d.dir.Rel, infos, d.began, func(info ufs.Info) bool {
			if !info.Dir && l.lacksDescription(d, info) {
				files++
			}
			return false
		})
	}
	return files, err
}

func (l *Syncer) lacksDescription(d description, info ufs.Info) bool {
	r, err := l.store.Resolve(metastore.ChildPath(d.dir.Path, info.Name))
	if err != nil || r.Pending {
		return false
	}
	return r.Inode == nil && !d.knownOnly || r.Inode != nil && needsDescription(r.Inode, info, d.lookup)
}

// omittedXattr is the extended attribute by which a directory says which of its entries in the under file system are not shown,
// and why. While it has one, a name that is not known may be one of them: then the source is asked, whose answer is the reason.
const omittedXattr = access.OmittedXattr

// omittedEntries sums up what a listing could not show.
type omittedEntries struct {
	count    int
	examples []string
}

// maxExamples is how many are told by name; a directory may have a million.
const maxExamples = 3

func (o *omittedEntries) add(info ufs.Info) {
	o.count++
	if len(o.examples) == maxExamples {
		return
	}
	if metastore.ErrnoOf(info.Omitted) == syscall.EILSEQ { // the reason names it
		o.examples = append(o.examples, reasonOf(info.Omitted))
		return
	}
	o.examples = append(o.examples, cmp.Or(info.Name, "(unprintable name)")+": "+reasonOf(info.Omitted))
}

// reasonOf is an error without the path that it is about.
func reasonOf(err error) string {
	var reason *ufs.Reason
	if errors.As(err, &reason) && reason.Text != "" {
		return reason.Text
	}
	return metastore.ErrnoOf(err).Error()
}

// String is "" if all is shown.
func (o *omittedEntries) String() string {
	if o.count == 0 {
		return ""
	}
	entries := "entries are"
	if o.count == 1 {
		entries = "entry is"
	}
	text := fmt.Sprintf("%d %s not shown: %s", o.count, entries, strings.Join(o.examples, "; "))
	if more := o.count - len(o.examples); more > 0 {
		text += fmt.Sprintf("; and %d more", more)
	}
	return text
}

// recordOmitted notes at the directory what of it is not shown.
func (l *Syncer) recordOmitted(ctx context.Context, r metastore.Resolution, o *omittedEntries) error {
	text := o.String()
	if text == string(r.Inode.Xattr[omittedXattr]) {
		return nil
	}
	set := metastore.SetAttribute{Header: l.leader.Header(), Path: r.Path, IfID: r.Inode.ID, FromSource: true}
	if text == "" {
		set.RemoveXattr = []string{omittedXattr}
	} else {
		l.log.Warn("entries of a directory are not shown", "path", r.Path, "summary", text)
		set.SetXattr = map[string][]byte{omittedXattr: []byte(text)}
	}
	if l.leader.CheckDiskSpace() != nil {
		return nil // the log has said it
	}
	_, err := l.leader.Propose(ctx, set, r.Path)
	return err
}
