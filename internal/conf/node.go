package conf

import (
	"os"
	"strings"
)

// bootID has a random number that is the same for all processes on a host, in containers, too, until it is started again.
const bootID = "/proc/sys/kernel/random/boot_id"

// Node is the host that this process is on, by a name that all processes there have; empty if it cannot be told.
func (c *Conf) Node() string {
	if node := c.String("goosefs.locality.node"); node != "" {
		return node
	}
	id, _ := os.ReadFile(bootID)
	return strings.TrimSpace(string(id))
}
