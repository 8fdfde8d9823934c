package conf

import (
	"slices"
	"strconv"
	"strings"
)

// expandTiers makes one tier of all folders of a medium, and puts the fastest medium first.
func expandTiers(u flagUse) ([]Pair, error) {
	paths, quotas := map[string][]string{}, map[string][]string{}
	for _, text := range u.values {
		dirs, err := u.parseTier(text)
		if err != nil {
			return nil, invalidf("%s: %v", text, err)
		}
		for _, d := range dirs {
			paths[d.Medium], quotas[d.Medium] = append(paths[d.Medium], d.Path), append(quotas[d.Medium], FormatSize(d.Quota))
		}
	}
	pairs := []Pair{{Key: tierLevels, Value: strconv.Itoa(len(paths))}}
	for level, medium := range slices.DeleteFunc(allMedia(), func(m string) bool { return paths[m] == nil }) {
		prefix := tierPrefix(level)
		pairs = append(pairs, Pair{Key: prefix + ".alias", Value: medium}, Pair{Key: prefix + ".dirs.mediumtype", Value: medium},
			Pair{Key: prefix + ".dirs.path", Value: strings.Join(paths[medium], ",")},
			Pair{Key: prefix + ".dirs.quota", Value: strings.Join(quotas[medium], ",")})
	}
	return pairs, nil
}

// parseTier reads MEDIUM:DIR:QUOTA. DIR and QUOTA may be lists, as in the properties.
func (u flagUse) parseTier(text string) (dirs []TierDir, err error) {
	const form = invalid("write MEDIUM:DIR:QUOTA, e.g. HDD:/mnt/disk1:2G, and repeat the flag for more folders")
	parts := strings.Split(strings.ReplaceAll(text, "：", ":"), ":")
	if len(parts) != 3 {
		return nil, form
	}
	medium, paths, quotas := strings.ToUpper(strings.TrimSpace(parts[0])), SplitPaths(parts[1]), SplitSizes(parts[2])
	if !slices.Contains(allMedia(), medium) {
		return nil, invalidf("%q is not a medium; start with MEM, SSD or HDD, as in HDD:/mnt/disk1:2G", parts[0])
	}
	if len(quotas) == 0 || len(quotas) > len(paths) {
		return nil, form
	}
	for i, path := range paths {
		d, quota := TierDir{Medium: medium}, quotas[min(i, len(quotas)-1)]
		if d.Quota, err = ParseSize(quota); err != nil {
			return nil, err
		}
		if lacksUnit(quota) {
			return nil, invalidf("the quota has no unit; write e.g. %sG", quota)
		}
		if d.Path, err = u.absolute(path); err != nil {
			return nil, err
		}
		dirs = append(dirs, d)
	}
	return dirs, nil
}

// expandWatermark sets the high or the low watermark of every tier.
func expandWatermark(which string) func(flagUse) ([]Pair, error) {
	return func(u flagUse) (pairs []Pair, err error) {
		if len(slices.Compact(slices.Clone(u.values))) > 1 {
			return nil, invalidf("it applies to all tiers, so give it once; for one tier write e.g. -D%s.watermark.%s.ratio=%s", tierPrefix(1), which, u.last())
		}
		for level := range u.levels {
			pairs = append(pairs, Pair{Key: tierPrefix(level) + ".watermark." + which + ".ratio", Value: u.last()})
		}
		_, err = ParseRatio(u.last())
		return pairs, err
	}
}

// levelsMentioned returns the number of tiers up to the last one that a setting is about.
func levelsMentioned(settings []setting) int {
	levels := 1
	for _, w := range settings {
		if level, ok := levelOf(gooseName(w.key)); ok && level < maxTiers {
			levels = max(levels, level+1)
		}
	}
	return levels
}
