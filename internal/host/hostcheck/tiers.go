package hostcheck

import (
	"slices"

	"goosefs/internal/conf"
)

// tierFindings are the likely mistakes in the tiers of a worker's configuration.
func tierFindings(c *conf.Conf, host string) (found []Finding) {
	for _, p := range c.TierProblems() {
		found = append(found, Finding{Host: host, Check: CheckDisk, Problem: p.String(), Remedy: "On " + host + ", " + p.Remedy + ". Then restart the worker.", Hint: p.Hint})
	}
	return found
}

// OversizedQuotas finds the disks of this host that are smaller than the quotas of the tiers that are configured on them.
func OversizedQuotas(c *conf.Conf) []Finding {
	return Facts{Folders: slices.DeleteFunc(folders(c), func(f Folder) bool { return f.Error != "" || !c.Set(f.Property) })}.disks()
}
