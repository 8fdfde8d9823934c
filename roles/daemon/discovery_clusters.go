package daemon

import (
	"cmp"
	"net"
	"path/filepath"
	"slices"
	"strings"
)

// Clusters returns one record for each cluster that a command in the folder cwd may mean. A goosefs up counts only in its own folder, and its
// child processes never do. Records with a master in common are of one cluster. lookup is called only if names do not show that.
func Clusters(records []Record, cwd string, lookup func(host string) []string) []Record {
	records = slices.DeleteFunc(slices.Clone(records), func(r Record) bool {
		if r.StateDir != "" {
			return cwd != r.WorkDir && filepath.Join(cwd, ".goosefs") != r.StateDir && !within(cwd, r.StateDir)
		}
		return slices.ContainsFunc(records, func(up Record) bool { return up.StateDir != "" && within(r.File, up.StateDir) })
	})
	slices.SortStableFunc(records, func(a, b Record) int { return cmp.Or(len(b.Masters)-len(a.Masters), cmp.Compare(a.rank(), b.rank())) })
	if records = distinct(records, func(string) []string { return nil }); len(records) > 1 {
		records = distinct(records, lookup)
	}
	return records
}

func within(path, dir string) bool { return path == dir || strings.HasPrefix(path, dir+"/") }

// rank orders equally complete records: a master's comes first.
func (r Record) rank() string {
	if r.Role == "master" {
		return ""
	}
	return r.Role
}

// SameCluster reports whether two records have a master in common. lookup is called only if names do not show that.
func SameCluster(a, b Record, lookup func(host string) []string) bool {
	return len(distinct([]Record{a, b}, func(string) []string { return nil })) == 1 || len(distinct([]Record{a, b}, lookup)) == 1
}

// distinct drops each record that has a master in common with an earlier one.
func distinct(records []Record, lookup func(string) []string) (kept []Record) {
	seen := map[string]bool{}
	for _, r := range records {
		var endpoints []string
		for _, master := range r.Masters {
			host, port, _ := net.SplitHostPort(master)
			host = strings.ToLower(cmp.Or(r.Hosts[host], host))
			for _, name := range append(lookup(host), host) {
				endpoints = append(endpoints, net.JoinHostPort(name, port))
			}
		}
		if !slices.ContainsFunc(endpoints, func(e string) bool { return seen[e] }) {
			kept = append(kept, r)
		}
		for _, e := range endpoints {
			seen[e] = true
		}
	}
	return kept
}

// RealPath returns a path as records hold it: absolute and, if it exists, without symbolic links.
func RealPath(path string) string {
	path, _ = filepath.Abs(path)
	resolved, _ := filepath.EvalSymlinks(path)
	return cmp.Or(resolved, path)
}
