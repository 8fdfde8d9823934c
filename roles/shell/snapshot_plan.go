package shell

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strings"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/ufs/frozen"
)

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
func (s *session) planRestore(ctx context.Context, c cluster, one snapshot, named string) (plan restorePlan, err error) {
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
// cannot be checked. findOmitted is [client.FS.FindOmittedOrExpired]. force accepts that versions may have expired.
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
			"and were rewritten since: see what --dry-run --force would delete, and add --force if that is right", oneLine(expiry), one.Name, conf.FormatInstant(one.Instant)))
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
