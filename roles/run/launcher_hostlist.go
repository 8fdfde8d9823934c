package run

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

var errHostList = errors.New("want a list of hosts such as gpu[01-03,07],cpu1")

// expandHostList expands a list in Slurm's notation, in order. The result is not empty.
func expandHostList(list string) (hosts []string, err error) {
	patterns := regexp.MustCompile(`(?:[^,\[\]]|\[[^\[\]]*\])+`).FindAllString(list, -1)
	if len(patterns) == 0 || strings.Join(patterns, ",") != list {
		return nil, errHostList
	}
	for _, pattern := range patterns {
		if hosts, err = appendHosts(hosts, pattern); err != nil {
			return nil, err
		}
	}
	return hosts, nil
}

// appendHosts expands the first brackets of a pattern, and then the others. Numbers are as wide as the first of their range.
func appendHosts(hosts []string, pattern string) ([]string, error) {
	prefix, rest, found := strings.Cut(pattern, "[")
	if len(hosts) == maxHosts {
		return nil, fmt.Errorf("it has more than %d hosts", maxHosts)
	}
	if !found {
		return append(hosts, pattern), nil
	}
	ranges, suffix, _ := strings.Cut(rest, "]")
	for r := range strings.SplitSeq(ranges, ",") {
		low, high, isRange := strings.Cut(r, "-")
		if !isRange {
			high = low
		}
		from, err := strconv.ParseUint(low, 10, 63)
		to, errTo := strconv.ParseUint(high, 10, 63)
		if err != nil || errTo != nil || to < from {
			return nil, errHostList
		}
		for n := from; n <= to; n++ {
			if hosts, err = appendHosts(hosts, fmt.Sprintf("%s%0*d%s", prefix, len(low), n, suffix)); err != nil {
				return nil, err
			}
		}
	}
	return hosts, nil
}
