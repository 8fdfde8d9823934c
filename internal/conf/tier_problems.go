package conf

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
)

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
