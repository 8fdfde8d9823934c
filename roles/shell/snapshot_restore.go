package shell

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/roles/cmdline"
	"goosefs/ufs/frozen"

	"github.com/urfave/cli/v2"
)

func snapshotRestoreVerb() verb {
	return verb{
		name: "restore", args: "[--overwrite] [--delete [--force]] [--dry-run] [--to <path>] <name> <path>",
		summary: "bring back a file or a directory as a snapshot has it",
		about: "The path is the snapshot's directory, or one in it. Another directory gets a copy of the whole snapshot. " +
			"Files that differ, or that the snapshot does not have, are named and stay. Within one bucket, the store copies the bytes for a superuser.\n\n" +
			"Without a cluster, the path is in a mount of goosefs mount, or is the URI of the snapshot's directory.",
		examples: []string{
			"goosefs snapshot restore v3 /data/train/labels.csv", "goosefs snapshot restore --overwrite --delete v3 /data/train",
			"goosefs snapshot restore --to /data/old-labels.csv v3 /data/train/labels.csv",
		},
		flags: func() []cli.Flag {
			return []cli.Flag{
				toggle("overwrite", "replace files that differ"), toggle("delete", "remove what the snapshot does not have, once all else is restored"),
				toggle("force", "with --delete: also if a lifecycle rule may have removed versions that the snapshot should have"),
				toggle("dry-run", "say what would be done, and change nothing"), &cli.StringFlag{Name: "to", Usage: "write to this `path` instead"},
			}
		},
		min: 2, max: 2,
		run: func(ctx context.Context, s *session) error {
			return atSnapshotPath(ctx, s, "restore", 1, func(c cluster, p snapshotPath) error { return restoreSnapshot(ctx, s, c, p) })
		},
	}
}

func restoreSnapshot(ctx context.Context, s *session, c cluster, p snapshotPath) error {
	if p.source != "" {
		if err := importNearest(ctx, c.(clientCluster), p.path, s.arg(0)); err != nil {
			return err
		}
	}
	one, err := completeSnapshot(ctx, c, s.arg(0))
	if err != nil {
		return err
	}
	plan, err := planRestore(ctx, s, c, one, p.path)
	if err != nil {
		return err
	}
	if s.flags.Bool("delete") && len(plan.conflicts) == 0 {
		plan.conflicts = checkExtra(ctx, one, plan, s.flags.Bool("force"), c.(clientCluster).FindOmittedOrExpired)
	}
	for _, conflict := range plan.conflicts {
		s.report(conflict)
	}
	r := restoration{s: s, c: c.(clientCluster), dry: s.flags.Bool("dry-run"), failed: len(plan.conflicts) > 0}
	restored, err := r.run(ctx, plan)
	if err != nil {
		return err
	}
	did := "Restored"
	if r.dry {
		did = "Would restore"
	}
	s.printf("%s %d file(s) of %s to %s; %d were unchanged\n", did, restored, one.Name, s.name(p.shown(plan.to)), plan.unchanged)
	return s.result()
}

// restoration carries out a [restorePlan].
type restoration struct {
	s      *session
	c      clientCluster
	dry    bool
	failed bool // something is not restored, so nothing is deleted
}

func (r *restoration) run(ctx context.Context, plan restorePlan) (restored int, err error) {
	if err := r.makeDirectories(ctx, plan); err != nil {
		return 0, err
	}
	if restored, err = r.each(ctx, "restore", parallel, plan.files, r.file); err != nil {
		return 0, err
	}
	if err := r.settleExtra(ctx, plan.extra); err != nil {
		return 0, err
	}
	slices.Reverse(plan.dirs) // a directory may bar the way to those in it
	if _, err := r.each(ctx, "restore", 1, plan.dirs, r.giveRights); err != nil || r.dry {
		return restored, err
	}
	_, err = r.s.drain(ctx, r.c, plan.to, r.s.env.failingFor)
	return restored, err
}

// each takes steps, reports those that fail, and counts the others. A dry run only names them.
func (r *restoration) each(ctx context.Context, verb string, atOnce int, steps []restoreStep, do func(context.Context, restoreStep) error) (done int, err error) {
	if r.dry {
		for _, step := range steps {
			r.s.printf("would %s %s\n", verb, r.s.name(step.to))
		}
		return len(steps), nil
	}
	all := func(yield func(restoreStep, error) bool) {
		for _, step := range steps {
			if !yield(step, nil) {
				return
			}
		}
	}
	err = inParallelOf(ctx, atOnce, all, do, func(_ restoreStep, err error) error {
		switch {
		case err == nil:
			done++
		case stops(err):
			return err
		default:
			r.failed = true
			r.s.report(err)
		}
		return nil
	})
	return done, err
}

// makeDirectories makes those that are missing, for their owner alone until they get their rights. It waits for them, because the store
// copies only where nothing is pending.
func (r *restoration) makeDirectories(ctx context.Context, plan restorePlan) error {
	if r.dry {
		return nil
	}
	err := r.c.Mkdir(ctx, path.Dir(plan.to), client.MkdirOptions{Recursive: true, AllowExists: true})
	for _, dir := range plan.dirs {
		if err == nil && dir.old == nil {
			err = r.c.Mkdir(ctx, dir.to, client.MkdirOptions{Mode: 0o700})
		}
	}
	if err == nil {
		_, err = r.s.drain(ctx, r.c, plan.to, r.s.env.failingFor)
	}
	return err
}

// settleExtra deletes or names what the snapshot does not have.
func (r *restoration) settleExtra(ctx context.Context, extra []restoreStep) error {
	if len(extra) == 0 {
		return nil
	}
	if !r.s.flags.Bool("delete") || r.failed {
		for _, step := range extra {
			r.s.printf("stays %s\n", r.s.name(step.to))
		}
		return r.s.printf("%d path(s) are not in the snapshot, and stay: --delete removes them if all else is restored\n", len(extra))
	}
	var files, dirs []restoreStep
	for _, step := range slices.Backward(extra) {
		if step.old.Dir {
			dirs = append(dirs, step)
		} else {
			files = append(files, step)
		}
	}
	deleted, err := r.each(ctx, "delete", parallel, files, r.remove)
	if err == nil {
		_, err = r.each(ctx, "delete", 1, dirs, r.remove)
	}
	if err != nil || r.dry {
		return err
	}
	return r.s.printf("Deleted %d file(s) that are not in the snapshot\n", deleted)
}

// checkAsPlanned returns an error if somebody has written a step's path since the plan was made.
func (r *restoration) checkAsPlanned(ctx context.Context, step restoreStep) error {
	now, err := r.c.Stat(ctx, step.to, client.StatOptions{})
	if err == nil && (now.ID != step.old.ID || !now.Completed) {
		return faultf("restore", step.to, syscall.EBUSY, "%s has been written meanwhile, and stays", step.to)
	}
	return err
}

// remove removes a file or an empty directory.
func (r *restoration) remove(ctx context.Context, step restoreStep) error {
	err := r.checkAsPlanned(ctx, step)
	if err == nil {
		err = r.c.Remove(ctx, step.to, client.RemoveOptions{})
	}
	if isNotExist(err) {
		return nil
	}
	return err
}

// file restores a file or a link.
func (r *restoration) file(ctx context.Context, step restoreStep) error {
	if step.old != nil {
		if err := r.checkAsPlanned(ctx, step); isNotExist(err) {
			step.old = nil
		} else if err != nil {
			return err
		}
	}
	if step.old == nil || contentOf(*step.old) != contentOf(*step.want) {
		if err := r.content(ctx, step); err != nil {
			return faultf("restore", step.to, errnoOf(err), "%s was not restored: %v", step.to, err)
		}
	}
	return r.giveRights(ctx, step)
}

func (r *restoration) content(ctx context.Context, step restoreStep) (err error) {
	i, to, old, exists := *step.want, step.to, cmp.Or(step.old, &client.Info{}), step.old != nil
	if i.Symlink != "" {
		return viaHiddenName(ctx, r.c, to, exists, func(hidden string) error { return r.c.Symlink(ctx, i.Symlink, hidden, client.SymlinkOptions{}) })
	}
	if err = r.c.RestoreFile(ctx, i.Path, to, old.ID); errors.Is(err, errors.ErrUnsupported) || errors.Is(err, fs.ErrPermission) {
		from := r.c.OpenChecked(i)
		defer from.Close()
		err = writeWhole(ctx, r.c, to, client.CreateOptions{Default: client.AsyncThrough, Mode: i.Mode&0o700 | 0o600}, exists, func(w newFile) error {
			return copyRange(ctx, w, from, 0, i.Length, 1<<20)
		})
	}
	if errors.Is(err, fs.ErrExist) { // perhaps by a try whose answer was lost
		if now, failed := r.c.Stat(ctx, to, client.StatOptions{Sync: true}); failed == nil && contentOf(now) == contentOf(i) {
			err = nil
		}
	}
	return err
}

func (r *restoration) giveRights(ctx context.Context, step restoreStep) error {
	return giveRights(ctx, r.c, *step.want, step.to)
}

// writeWhole writes a file that appears at its path only when it is complete.
func writeWhole(ctx context.Context, c clientCluster, p string, o client.CreateOptions, replace bool, fill func(newFile) error) error {
	return viaHiddenName(ctx, c, p, replace, func(hidden string) error {
		w, err := c.Create(ctx, hidden, o)
		if err != nil {
			return err
		}
		if err := fill(w); err != nil {
			return errors.Join(err, w.Cancel())
		}
		return w.Close()
	})
}

// viaHiddenName has an entry made beside a path, and renames it to that path.
func viaHiddenName(ctx context.Context, c clientCluster, p string, replace bool, create func(hidden string) error) error {
	hidden := path.Join(path.Dir(p), ".goosefs-new-"+rand.Text())
	err := create(hidden)
	if err == nil {
		_, err = c.RenameFile(ctx, hidden, p, replace)
	}
	if err != nil {
		_ = c.Remove(context.WithoutCancel(ctx), hidden, client.RemoveOptions{}) // it may never have been made
	}
	return err
}

// restorePlan is what it takes to make a path equal to a part of a snapshot. Each list has directories before what is in them.
type restorePlan struct {
	from, to    string        // in the snapshot, and the target
	dirs, files []restoreStep // that are missing, or have other contents or rights
	extra       []restoreStep // that the snapshot does not have
	conflicts   []error
	unchanged   int // files
}

type restoreStep struct {
	to        string
	want, old *client.Info // in the snapshot, and at the path; nil: there is none
}

// entryMap has an entry and all below it, by relative paths. Its own is ".".
type entryMap map[string]*client.Info

func readEntries(ctx context.Context, c cluster, p string, o client.StatOptions) (entryMap, error) {
	top, err := c.Stat(ctx, p, o)
	if err != nil {
		return nil, err
	}
	all := entryMap{".": &top}
	if top.Dir {
		err = visit(ctx, c, p, o, func(i client.Info) {
			rel, _ := relativeTo(p, i.Path)
			all[rel] = &i
		})
	}
	return all, err
}

// paths returns them with each directory before its entries.
func (m entryMap) paths() []string {
	return slices.SortedFunc(maps.Keys(m), func(a, b string) int { return strings.Compare(m[a].Path, m[b].Path) })
}

func relativeTo(dir, p string) (rel string, inside bool) {
	rel, inside = strings.CutPrefix(strings.TrimSuffix(p, "/")+"/", strings.TrimSuffix(dir, "/")+"/")
	return path.Clean(rel), inside
}

// planRestore compares the part of a snapshot that a path names with its target, as the source has that now.
func planRestore(ctx context.Context, s *session, c cluster, one snapshot, named string) (plan restorePlan, err error) {
	rel, inside := relativeTo(one.Tree, named)
	to, err := cleanPath(cmp.Or(s.flags.String("to"), named))
	switch _, above := relativeTo(named, one.Tree); {
	case err != nil:
		return plan, err
	case s.flags.Bool("delete") && one.Flaws > 0:
		return plan, faultf("restore", to, syscall.EINVAL, "%s is inexact, so --delete could remove files that it should have", one.Name)
	case inside:
	case s.flags.IsSet("to"):
		return plan, usagef("%s is not in %s, which %s is of", named, one.Tree, one.Name)
	case above:
		return plan, errSlip(one, named, ".")
	default:
		rel = "."
	}
	want, err := readEntries(ctx, c, path.Join(one.At, rel), client.StatOptions{})
	if err == nil {
		err = takeOwnRights(want["."])
	}
	if err != nil {
		return plan, err
	}
	have, err := readEntries(ctx, c, to, client.StatOptions{Sync: true})
	if err != nil && !isNotExist(err) {
		return plan, err
	}
	if !inside && have["."] == nil {
		_, err := c.Stat(ctx, path.Dir(to), client.StatOptions{})
		if meant := meantPath(want, to, isNotExist(err)); meant != "" {
			return plan, errSlip(one, named, meant)
		}
	}
	plan = decideRestore(want, have, to, s.flags.Bool("overwrite"))
	plan.from = path.Join(one.At, rel)
	if !inside || to != named { // a directory that only receives a copy keeps its rights
		plan.dirs = slices.DeleteFunc(plan.dirs, func(dir restoreStep) bool { return dir.to == to && dir.old != nil })
	}
	return plan, nil
}

// meantPath returns the entry of a snapshot that a path outside of its tree was evidently meant for: a file of the same name or, if not even
// the path's parent exists, a directory. It is empty if there is none.
func meantPath(snapshot entryMap, typed string, orphan bool) (meant string) {
	for _, rel := range snapshot.paths() {
		if path.Base(rel) == path.Base(typed) && (orphan || !snapshot[rel].Dir) && (meant == "" || strings.HasSuffix(typed, "/"+rel)) {
			meant = rel
		}
	}
	return meant
}

func errSlip(one snapshot, typed, meant string) error {
	return faultf("restore", typed, syscall.EINVAL, "%[1]s is not in %[2]s, which %[3]s is of. Did you mean %[4]s? "+
		"To copy the whole snapshot there, run: goosefs snapshot restore --to %[1]s %[3]s %[2]s", typed, one.Tree, one.Name, path.Join(one.Tree, meant))
}

// decideRestore compares the entries of a snapshot with those at a path.
func decideRestore(want, have entryMap, to string, overwrite bool) restorePlan {
	plan, blocked := restorePlan{to: to}, map[string]bool{}
	for _, rel := range want.paths() {
		step := restoreStep{path.Join(to, rel), want[rel], have[rel]}
		conflict := func(errno syscall.Errno, text string) {
			plan.conflicts, blocked[rel] = append(plan.conflicts, faultf("restore", step.to, errno, "%s %s", step.to, text)), true
		}
		same := step.old != nil && contentOf(*step.old) == contentOf(*step.want)
		switch differs := step.old != nil && !same; {
		case blocked[path.Dir(rel)]:
			blocked[rel] = true
		case differs && step.want.Dir:
			conflict(syscall.ENOTDIR, "is a directory in the snapshot, and none now: remove or rename it")
		case differs && step.old.Dir:
			conflict(syscall.EISDIR, "is a directory now: remove or rename it")
		case differs && !overwrite:
			conflict(syscall.EEXIST, "is another version, and stays: --overwrite replaces it")
		case same && sameRights(step.old, step.want):
			if !step.want.Dir {
				plan.unchanged++
			}
		case step.want.Dir:
			plan.dirs = append(plan.dirs, step)
		default:
			plan.files = append(plan.files, step)
		}
	}
	if !blocked["."] {
		plan.extra = extraEntries(want, have)
	}
	return plan
}

// extraEntries returns what a snapshot lacks, except what none has: stored lists, other mounts, special files, and the directories that lead to those.
func extraEntries(want, have entryMap) (extra []restoreStep) {
	kept := map[string]bool{}
	for rel, i := range have {
		if frozen.IsList(rel) || i.MountID != have["."].MountID || strings.HasPrefix(i.Symlink, client.SpecialTarget) {
			for ; !kept[rel]; rel = path.Dir(rel) {
				kept[rel] = true
			}
		}
	}
	for _, rel := range have.paths() {
		if want[rel] == nil && !kept[rel] {
			extra = append(extra, restoreStep{to: have[rel].Path, old: have[rel]})
		}
	}
	return extra
}

// checkExtra returns the reasons not to delete the extra files of a plan: an error for each that the snapshot should have, or one if that
// cannot be checked. findOmitted is [client.Admin.FindOmittedOrExpired]. force accepts that versions may have expired.
func checkExtra(ctx context.Context, one snapshot, plan restorePlan, force bool, findOmitted func(context.Context, string, []string) ([]string, string, error)) (conflicts []error) {
	var names []string
	for _, step := range plan.extra {
		if rel, _ := relativeTo(plan.to, step.to); !step.old.Dir {
			names = append(names, rel)
		}
	}
	omitted, expiry, err := findOmitted(ctx, plan.from, names)
	if err != nil {
		return []error{faultf("restore", plan.to, errnoOf(err), "nothing is deleted, because %s cannot be compared with its source: %v", one.Name, err)}
	}
	if expiry != "" && !force {
		conflicts = append(conflicts, faultf("restore", plan.to, syscall.ESTALE, "nothing is deleted, because %s. So %s may lack files that existed at %s "+
			"and were rewritten since: see what --dry-run --force would delete, and add --force if that is right", cmdline.OneLine(expiry), one.Name, conf.FormatInstant(one.Instant)))
	}
	for _, rel := range omitted {
		p := path.Join(plan.to, rel)
		conflicts = append(conflicts, faultf("restore", p, syscall.EEXIST, "%s existed at the time of %s, which lacks it, so nothing is deleted: "+
			"remove it yourself, or make a new snapshot with --at %s", p, one.Name, conf.FormatInstant(cmp.Or(one.Instant, one.Created))))
	}
	return conflicts
}

func sameRights(a, b *client.Info) bool {
	return a.Owner == b.Owner && a.Group == b.Group && (a.Symlink != "" || a.Mode == b.Mode && sameACLs(a, b))
}

func sameACLs(a, b *client.Info) bool {
	return slices.Equal(a.ACL, b.ACL) && slices.Equal(a.DefaultACL, b.DefaultACL)
}

// takeOwnRights gives the root of a snapshot the rights that its directory had: see [frozen.RightsXattr].
func takeOwnRights(root *client.Info) error {
	stored := root.Xattr[frozen.RightsXattr]
	if stored == nil {
		return nil
	}
	type entries []struct {
		Kind, Name string
		Rights     uint32
	}
	var own struct {
		Mode            uint32
		Owner, Group    string
		ACL, DefaultACL entries
	}
	if err := json.Unmarshal(stored, &own); err != nil {
		return err
	}
	kinds := map[string]client.ACLKind{
		"owner": client.ACLOwner, "user": client.ACLNamedUser, "owningGroup": client.ACLOwningGroup, "group": client.ACLNamedGroup,
		"mask": client.ACLMask, "other": client.ACLOther,
	}
	convert := func(from entries, isDefault bool) (list []client.ACLEntry) {
		for _, e := range from {
			list = append(list, client.ACLEntry{Kind: kinds[e.Kind], Name: e.Name, Rights: e.Rights, Default: isDefault})
		}
		return list
	}
	root.Mode, root.Owner, root.Group, root.ACL, root.DefaultACL = own.Mode, own.Owner, own.Group, convert(own.ACL, false), convert(own.DefaultACL, true)
	return nil
}
