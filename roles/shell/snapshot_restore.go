package shell

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"path"
	"slices"
	"syscall"

	"goosefs/internal/client"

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
			return s.atSnapshotPath(ctx, "restore", 1, func(c cluster, p snapshotPath) error { return s.restoreSnapshot(ctx, c, p) })
		},
	}
}

func (s *session) restoreSnapshot(ctx context.Context, c cluster, p snapshotPath) error {
	if p.source != "" {
		if err := importNearest(ctx, c.(clientCluster), p.path, s.arg(0)); err != nil {
			return err
		}
	}
	one, err := completeSnapshot(ctx, c, s.arg(0))
	if err != nil {
		return err
	}
	plan, err := s.planRestore(ctx, c, one, p.path)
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
