package conf

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const (
	tierLevels = "goosefs.worker.tieredstore.levels"
	tierLevel  = "goosefs.worker.tieredstore.level"
	maxTiers   = 16
)

// allMedia lists the media, the fastest first.
func allMedia() []string { return []string{"MEM", "SSD", "HDD"} }

// tierPrefix is how the names of a tier's properties start.
func tierPrefix(level int) string { return tierLevel + strconv.Itoa(level) }

// levelOf returns the tier that a property is about.
func levelOf(name string) (level int, ok bool) {
	rest, ok := strings.CutPrefix(name, tierLevel)
	number, _, _ := strings.Cut(rest, ".")
	level, err := strconv.Atoi(number)
	return level, ok && err == nil
}

// A Tier is one level of a worker's store.
type Tier struct {
	Alias     string // MEM, SSD or HDD, in capitals
	Dirs      []TierDir
	High, Low float64 // watermarks, shares of each folder's quota
}

// A TierDir is one folder of a tier.
type TierDir struct {
	Path   string
	Medium string // MEM, SSD or HDD, in capitals
	Quota  int64  // bytes
}

// Tiers returns the worker's tiers, the fastest first, from the properties
// goosefs.worker.tieredstore.*. A list of quotas or media that is shorter than
// that of the folders goes on with its last item, as in GooseFS.
func (c *Conf) Tiers() ([]Tier, error) {
	n := c.Int(tierLevels)
	if n < 1 || n > maxTiers {
		return nil, c.bad(tierLevels, "write a number from 1 to 16")
	}
	var tiers []Tier
	owner := map[string]string{} // path → property that names it
	for level := range n {
		t, err := c.tier(level, owner)
		if err != nil {
			return nil, err
		}
		tiers = append(tiers, t)
	}
	return tiers, nil
}

func (c *Conf) tier(level int, owner map[string]string) (Tier, error) {
	prefix := tierPrefix(level)
	paths := c.List(prefix + ".dirs.path")
	media := SplitWords(c.String(prefix + ".dirs.mediumtype"))
	quotas := c.Sizes(prefix + ".dirs.quota")
	t := Tier{
		Alias: strings.ToUpper(c.String(prefix + ".alias")),
		High:  c.Ratio(prefix + ".watermark.high.ratio"),
		Low:   c.Ratio(prefix + ".watermark.low.ratio"),
	}
	switch {
	case t.Alias == "":
		return t, c.bad(prefix+".alias", "tier without a name; write MEM, SSD or HDD")
	case len(paths) == 0:
		return t, c.bad(prefix+".dirs.path", "tier without a folder; write one or several, separated by commas, or lower goosefs.worker.tieredstore.levels")
	case len(quotas) == 0:
		return t, c.bad(prefix+".dirs.quota", "tier without a quota; write one for each folder, e.g. 2GB")
	case len(quotas) > len(paths):
		return t, c.bad(prefix+".dirs.quota", fmt.Sprintf("%d quotas for %d folders; write one for each folder", len(quotas), len(paths)))
	case len(media) > len(paths):
		return t, c.bad(prefix+".dirs.mediumtype", fmt.Sprintf("%d media for %d folders; write one for each folder", len(media), len(paths)))
	case t.Low > t.High:
		return t, c.badOrder(prefix+".watermark.low.ratio", prefix+".watermark.high.ratio")
	}
	for i, path := range paths {
		if other, ok := owner[path]; ok {
			return t, c.bad(prefix+".dirs.path", fmt.Sprintf("folder %s is already in %s; use each folder once", path, other))
		}
		owner[path] = prefix + ".dirs.path"
		d := TierDir{Path: path, Medium: t.Alias, Quota: quotas[min(i, len(quotas)-1)]}
		if len(media) > 0 {
			d.Medium = strings.ToUpper(media[min(i, len(media)-1)])
		}
		if !slices.Contains(allMedia(), d.Medium) {
			return t, c.bad(prefix+".dirs.mediumtype", "write MEM, SSD or HDD for each folder")
		}
		if d.Quota == 0 {
			return t, c.bad(prefix+".dirs.quota", "a quota of 0 keeps nothing; write e.g. 2GB, or remove the folder")
		}
		t.Dirs = append(t.Dirs, d)
	}
	return t, nil
}

// A TierProblem is a valid setting that gives a worker another cache than was probably meant. It is neither refused nor corrected: the
// worker may have run with it, and its folders may hold the only copy of a file.
type TierProblem struct {
	Warning
	Remedy string
	Hint   bool // it may well be intended
}

// TierProblems returns the problems of a worker's configuration, and none for other roles. Load returns them as warnings, too.
func (c *Conf) TierProblems() (found []TierProblem) {
	if c.role != RoleWorker {
		return nil
	}
	for _, name := range inOrder(c.set) {
		if _, known := c.schema.find(name); known {
			continue
		}
		if meant := c.schema.nearest(gooseName(name)); strings.HasPrefix(meant, tierLevel) {
			found = append(found, c.problem(name, "no such property", "write "+meant))
		}
	}
	return append(found, c.tierValueProblems()...)
}

// tierValueProblems are the problems other than mistyped names, of which Load warns anyway.
func (c *Conf) tierValueProblems() (found []TierProblem) {
	tiers, err := c.Tiers()
	if err != nil || c.role != RoleWorker {
		return nil
	}
	for level, t := range tiers {
		found = append(found, c.pathProblems(tierPrefix(level), t)...)
		found = append(found, c.quotaProblems(tierPrefix(level), t)...)
	}
	return append(found, c.unusedLevels(len(tiers))...)
}

func (c *Conf) problem(name, text, remedy string) TierProblem {
	return TierProblem{Warning: Warning{c.set[name].origin, name, text}, Remedy: remedy}
}

func (p TierProblem) asHint() TierProblem {
	p.Hint = true
	return p
}

var (
	trailingComment = regexp.MustCompile(`#[^/]*$|\s(#|!|;|//)`)
	trailingQuota   = regexp.MustCompile(`(?i)[:=\s][\d.]+ ?[kmgtp]i?b?$`)
	variableName    = regexp.MustCompile(`\$\{(\w+)\}`)
	memoryFolder    = regexp.MustCompile(`(?i)shm|ram|mem|tmp|^/run/`)
)

func (c *Conf) pathProblems(prefix string, t Tier) (found []TierProblem) {
	name, first := prefix+".dirs.path", t.Dirs[0]
	if !c.Set(name) && first.Medium != "MEM" {
		return []TierProblem{c.problem(name, fmt.Sprintf("the %s tier has no folder, so it caches in memory, in %s", first.Medium, first.Path),
			"set this property to a folder on the disk")}
	}
	for _, m := range variableName.FindAllStringSubmatch(c.set[name].raw, -1) {
		if c.env(m[1]) == "" {
			found = append(found, c.problem(name, fmt.Sprintf("the variable %s is not set, so the cache is in %s", m[1], c.text(name)), "set it, or write the path in full"))
		}
	}
	for _, d := range t.Dirs {
		switch {
		case trailingComment.MatchString(d.Path) && strings.HasPrefix(c.Source(name), "SITE_PROPERTY"):
			return append(found, c.problem(name, fmt.Sprintf("the comment is part of the value, so the cache is in %q", d.Path), "move the comment to a line of its own"))
		case !filepath.IsAbs(d.Path):
			found = append(found, c.problem(name, fmt.Sprintf("the folder %q is relative to where the worker starts", d.Path), "write a path that starts with /, without quotes, ~ or $"))
		case trailingQuota.MatchString(d.Path):
			found = append(found, c.problem(name, fmt.Sprintf("the size is part of the name, so the cache is in %q", d.Path), "move the size to "+prefix+".dirs.quota"))
		}
	}
	if first.Medium == "MEM" && !c.Set(prefix+".alias") && !c.Set(prefix+".dirs.mediumtype") && !memoryFolder.MatchString(first.Path) {
		found = append(found, c.problem(prefix+".alias", "the tier in "+first.Path+" has no medium, so it counts as memory", "set this property to MEM, SSD or HDD").asHint())
	}
	return found
}

func (c *Conf) quotaProblems(prefix string, t Tier) (found []TierProblem) {
	const fallback = "goosefs.worker.ramdisk.size"
	name := prefix + ".dirs.quota"
	switch {
	case c.Set(name):
	case c.Set(fallback):
		name = fallback
	case t.Dirs[0].Medium != "MEM":
		text := fmt.Sprintf("the %s tier has no quota, so it caches only %s in each folder", t.Alias, c.text(name))
		return []TierProblem{c.problem(name, text, "set this property, e.g. to 200GB").asHint()}
	}
	for _, quota := range SplitSizes(c.text(name)) {
		if lacksUnit(quota) {
			found = append(found, c.problem(name, "the quota has no unit, so it is "+quota+" bytes", "write e.g. "+quota+"GB"))
		} else if must(ParseSize(quota)) < 1<<20 {
			found = append(found, c.problem(name, "a quota of "+quota+" holds next to nothing", "write it in MB, GB or TB"))
		}
	}
	return found
}

// lacksUnit reports whether a quota is a bare number that is too small to mean bytes.
func lacksUnit(quota string) bool {
	n, err := ParseSize(quota)
	return err == nil && isDecimal(quota) && n > 0 && n < 8<<20
}

// unusedLevels names each tier beyond the number of levels, unless that number overrides the place where the tier is described.
func (c *Conf) unusedLevels(levels int) (found []TierProblem) {
	count, named := c.set[tierLevels], map[int]bool{}
	for _, name := range inOrder(c.set) {
		w := c.set[name]
		level, ok := levelOf(name)
		overridden := count.order > w.order && count.source != w.source
		if !ok || level < levels || named[level] || overridden || strings.HasPrefix(w.origin, "--") {
			continue
		}
		named[level] = true
		remedy := fmt.Sprintf("set %s=%d", tierLevels, level+1)
		for between := levels; between <= min(level, maxTiers); between++ {
			if !c.Set(tierPrefix(between) + ".dirs.path") {
				remedy = "number the tiers from level0 without a gap, give each a dirs.path, and set " + tierLevels + " to their number"
			}
		}
		found = append(found, c.problem(name, fmt.Sprintf("level%d is ignored, because the number of tiers is %d", level, levels), remedy))
	}
	return found
}
