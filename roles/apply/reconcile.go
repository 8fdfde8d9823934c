package apply

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/manifest"
)

// Step is one change to the mount table, or the reason for none.
type Step struct {
	unmount, mount bool // in this order
	update         bool // its settings, while it is used
	changed        bool // these are others, as far as can be seen
	path, ufs      string
	options        client.MountOptions
	why            string // for the user
}

// masked is how masters show the value of a secret option.
const masked = "******"

// locked is the type of a mount whose secrets the masters cannot decrypt. Mounting it once more gives them again.
const locked = "locked"

// Decide decides what makes the mount table that is into the one that is wanted. As with Fluid, the manifest says
// what there should be: a mount of another source is made anew, one with other settings gets these, and one that an earlier
// manifest held (ours) and this one does not is taken away. Mounts made by hand stay.
func Decide(have []client.MountPoint, want []manifest.Mount, ours []Record) []Step {
	var steps []Step
	wanted := map[string]bool{}
	for _, m := range want {
		wanted[m.AlluxioPath()] = true
		steps = append(steps, stepFor(have, m, ours))
	}
	for _, p := range have {
		if old, found := RecordOf(p, ours); found && !wanted[p.Path] && p.Path != "/" { // the root is no mount to be taken away
			steps = append(steps, Step{unmount: true, path: old.Path, ufs: old.UFS, why: "no longer in the manifest: unmounted"})
		}
	}
	// A mount below another goes before it and comes after it.
	slices.SortStableFunc(steps, func(a, b Step) int { return strings.Compare(a.path, b.path) })
	for i, s := range steps {
		mounted := slices.ContainsFunc(have, func(p client.MountPoint) bool { return p.Path == s.path })
		inUnmounted := slices.ContainsFunc(steps[:i], func(outer Step) bool { return outer.unmount && IsBelow(s.path, outer.path) })
		if mounted && inUnmounted && !s.unmount { // the masters unmount nothing that contains a mount
			steps[i] = Step{unmount: true, mount: true, path: s.path, ufs: s.ufs, options: s.options, why: "the mount around it changed: mounted anew"}
		}
	}
	return steps
}

// stepFor decides the step for one wanted mount.
func stepFor(have []client.MountPoint, m manifest.Mount, ours []Record) Step {
	at := m.AlluxioPath()
	step := Step{path: at, ufs: m.MountPoint, options: client.MountOptions{ReadOnly: m.ReadOnly, Shared: m.Shared, Options: m.Options, Secrets: m.Secrets}}
	i := slices.IndexFunc(have, func(p client.MountPoint) bool { return p.Path == at })
	if i < 0 {
		step.mount, step.why = true, "mounted"
		return step
	}
	source, settings := SourceChange(have[i], m, ours), settingsChange(have[i], m, ours)
	switch {
	case source != "" && at == "/":
		step.why = source + "; the root of a cluster stays as it was first mounted: for another start a new cluster"
	case source != "":
		step.unmount, step.mount, step.why = true, true, source+": mounted anew, what was cached of it is dropped"
	case have[i].Type == locked:
		step.mount, step.update, step.why = true, settings != "", "the masters have lost the key of its credentials: given again"
	case settings != "":
		step.update, step.changed, step.why = true, true, settings+": taken over while it is used"
	default:
		// Secrets cannot be compared: the masters are told those of the manifest.
		step.why = "mounted already"
		step.update = len(m.Secrets) > 0 || slices.Contains(slices.Collect(maps.Values(have[i].Options)), masked)
	}
	return step
}

// settingsChange tells how the settings of a mount differ from the wanted ones, "" if they do not. Masters may show more than was asked
// for (a web directory is read-only in any case), so what is gone from the manifest is what an earlier one asked for.
func settingsChange(have client.MountPoint, want manifest.Mount, ours []Record) string {
	asked, _ := RecordOf(have, ours)
	switch {
	case want.ReadOnly != have.ReadOnly && (want.ReadOnly || asked.ReadOnly):
		return fmt.Sprintf("readOnly was %t", have.ReadOnly)
	case want.Shared != have.Shared && (want.Shared || asked.Shared):
		return fmt.Sprintf("shared was %t", have.Shared)
	}
	for _, name := range sortedKeys(want.Options) {
		if v, ok := have.Options[name]; !ok || v != want.Options[name] && v != masked {
			return "option " + name + " changed"
		}
	}
	if removed := removedOptions(have, want, ours); len(removed) > 0 {
		return "option " + removed[0] + " went"
	}
	return ""
}

// Union is the record for the time in which older mounts are turned into newer ones. It has all that either asks for, so that an attempt
// after a failure still knows what to take away.
func Union(older, newer []Record) []Record {
	all := slices.Clone(newer)
	for _, o := range older {
		i := slices.IndexFunc(all, func(n Record) bool { return n.Path == o.Path && sameURI(n.UFS, o.UFS) })
		if i < 0 {
			all = append(all, o)
			continue
		}
		n := &all[i]
		n.ReadOnly, n.Shared = n.ReadOnly || o.ReadOnly, n.Shared || o.Shared
		if len(o.Options) > 0 {
			options := maps.Clone(o.Options)
			maps.Copy(options, n.Options)
			n.Options = options
		}
	}
	return all
}

// Unchanged says whether the dataset consists of what it did before. The root is no step: a property mounts it.
func Unchanged(steps []Step, before, now []Record) bool {
	return !slices.ContainsFunc(steps, func(s Step) bool { return s.mount || s.unmount || s.changed }) &&
		slices.EqualFunc(before, now, func(a, b Record) bool { return a.Path == b.Path && sameURI(a.UFS, b.UFS) })
}

// Perform carries the steps out.
func Perform(ctx context.Context, c Cluster, steps []Step, say func(format string, args ...any)) error {
	for _, s := range slices.Backward(steps) {
		if s.unmount {
			if err := unmount(ctx, c, s.path, say); err != nil {
				return fmt.Errorf("unmount %s: %w", s.path, err)
			}
		}
	}
	for _, s := range steps {
		if s.mount {
			if err := mountAt(ctx, c, s); err != nil {
				return err
			}
		}
		if s.update {
			if err := c.UpdateMount(ctx, s.path, s.options); err != nil {
				return fmt.Errorf("update mount %s: %w", s.path, err)
			}
		}
		say("%s -> %s: %s", s.path, WithoutPassword(s.ufs), s.why)
	}
	return nil
}

// A drainer is a [Cluster] that can wait for pending changes, as a client can.
type drainer interface {
	Drain(ctx context.Context, path string, patience time.Duration, progress func(client.Backlog)) error
}

// failingFor is how long changes may fail before their mount is reported as stuck.
const failingFor = 10 * time.Second

// unmount takes a mount away when its pending changes are stored. A manifest never discards them.
func unmount(ctx context.Context, c Cluster, at string, say func(format string, args ...any)) error {
	if d, ok := c.(drainer); ok {
		err := d.Drain(ctx, at, failingFor, client.ProgressLines(say))
		if _, stuck := errors.AsType[*client.StuckError](err); stuck {
			return fmt.Errorf("%w; or, to remove the mount and lose these changes: goosefs fs unmount --discard %s", err, at)
		}
		if err != nil {
			return err
		}
	}
	return c.Unmount(ctx, at)
}

// mountAt mounts, in a folder that it makes if need be. That it exists already means that an attempt whose answer was lost has done it.
func mountAt(ctx context.Context, c Cluster, s Step) error {
	noFolder := c.Mkdir(ctx, path.Dir(s.path), client.MkdirOptions{Recursive: true, AllowExists: true})
	if noFolder != nil && !errors.Is(noFolder, syscall.EROFS) { // read-only masters make it themselves
		return fmt.Errorf("make the folder of mount %s: %w", s.path, noFolder)
	}
	err := c.Mount(ctx, s.path, s.ufs, s.options)
	if err == nil {
		return nil
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok && errno == syscall.EEXIST {
		have, listErr := c.Mounts(ctx)
		if listErr == nil && slices.ContainsFunc(have, func(p client.MountPoint) bool { return p.Path == s.path && sameURI(p.UFS, s.ufs) }) {
			return nil
		}
	}
	if noFolder != nil {
		return fmt.Errorf("mount %s: %w; make its folder: %w", s.path, err, noFolder)
	}
	return fmt.Errorf("mount %s: %w", s.path, err)
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// SourceOption is a mount option that identifies a source where the URI does not, such as the Kubernetes volume behind a folder.
// The masters only store it.
const SourceOption = "goosefs.mount.source"

// SelectsSource reports whether a mount option decides which data a URI refers to, as the address of an S3 store does.
func SelectsSource(option string) bool {
	hasSuffix := func(suffix string) bool { return strings.HasSuffix(option, suffix) }
	if slices.ContainsFunc([]string{".sts.endpoint", ".credentials.endpoint"}, hasSuffix) {
		return false
	}
	return option == SourceOption || option == "fs.defaultFS" || strings.HasPrefix(option, "dfs.namenode.rpc-address") ||
		slices.ContainsFunc([]string{".endpoint", ".endpoint_suffix", ".userinfo.appid", ".storage.root.url"}, hasSuffix)
}

// SourceChange describes how the source of a mount differs from the wanted one, and is empty if they are the same. Everything that is
// cached of a mount belongs to its source, so such a mount cannot be updated in place. ours are the records of earlier manifests.
func SourceChange(have client.MountPoint, want manifest.Mount, ours []Record) string {
	if !sameURI(have.UFS, want.MountPoint) {
		return "was " + WithoutPassword(have.UFS)
	}
	for _, name := range sortedKeys(want.Options) {
		value, had := have.Options[name]
		switch {
		case !SelectsSource(name), value == masked, name == SourceOption && !had: // a mount stored by an earlier release lacks it
		case !sameURI(value, want.Options[name]):
			return "option " + name + " changed"
		}
	}
	for _, name := range removedOptions(have, want, ours) {
		if SelectsSource(name) {
			return "option " + name + " went"
		}
	}
	return ""
}

// removedOptions are the options that an earlier manifest gave to a mount, and that it should no longer have.
func removedOptions(have client.MountPoint, want manifest.Mount, ours []Record) (names []string) {
	asked, _ := RecordOf(have, ours)
	for _, name := range sortedKeys(asked.Options) {
		_, had := have.Options[name]
		if _, wanted := want.Options[name]; had && !wanted {
			names = append(names, name)
		}
	}
	return names
}

// RecordOf finds the record of a mount. A mount that was made by hand has none.
func RecordOf(have client.MountPoint, ours []Record) (Record, bool) {
	i := slices.IndexFunc(ours, func(r Record) bool { return r.Path == have.Path && sameURI(r.UFS, have.UFS) })
	if i < 0 {
		return Record{}, false
	}
	return ours[i], true
}

// sameURI compares URIs without their passwords, which the masters do not show, and without slashes at the end.
func sameURI(a, b string) bool {
	return strings.TrimRight(WithoutPassword(a), "/") == strings.TrimRight(WithoutPassword(b), "/")
}

// IsBelow reports whether a clean path lies strictly below a directory.
func IsBelow(p, dir string) bool {
	return p != dir && strings.HasPrefix(p, strings.TrimSuffix(dir, "/")+"/")
}

// Record is a mount as a manifest asked for it; it is taken away again when it is no longer there.
type Record struct {
	Path     string `json:"path"`
	UFS      string `json:"ufs"`
	ReadOnly bool   `json:"readOnly"`
	Shared   bool   `json:"shared"`

	Options map[string]string `json:"options,omitempty"` // secrets masked
}

// Records are the dataset's mounts, the root too if it is one of them.
func Records(d []manifest.Mount) []Record {
	var records []Record
	for _, m := range d {
		records = append(records, Record{Path: m.AlluxioPath(), UFS: WithoutPassword(m.MountPoint), ReadOnly: m.ReadOnly, Shared: m.Shared, Options: m.ShownOptions()})
	}
	return records
}

// WithoutPassword hides what may stand between // and @ of a URI.
func WithoutPassword(uri string) string {
	parsed, err := url.Parse(uri)
	if err != nil || parsed.User == nil {
		return uri
	}
	return parsed.Redacted()
}
