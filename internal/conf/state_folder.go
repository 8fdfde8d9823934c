package conf

import (
	"os"
	"path/filepath"
	"strings"
)

// All roles and commands of a host keep their state in stateDir, unless they are told otherwise.
const (
	stateDir = "/var/lib/goosefs"

	workDirProperty   = "goosefs.work.dir"
	tlsFolderProperty = "goosefs.security.tls.folder"
	tlsModeProperty   = "goosefs.security.tls.mode"
	tokenFileProperty = "goosefs.security.token.file"
)

// folderDefaults returns the defaults that differ from the table's, because of what is set and which folders exist. work is the work
// folder that is set; empty if none is. getsOwn says that the process gets a certificate by itself.
func folderDefaults(work string, role Role, getsOwn bool, exists func(path string) bool) map[string]string {
	defaults := formerFolders(work, exists)
	// A process with a work folder of its own uses the host's certificate, unless it can get its own.
	if isHostWide(work) || role != RoleUser && role != "" && !getsOwn && !exists(work+"/tls") {
		for _, dir := range []string{formerTLSDir, stateDir + "/tls"} { // the last one wins
			if exists(dir) {
				defaults[tlsFolderProperty] = dir
			}
		}
	}
	return defaults
}

// isHostWide reports whether a work folder is that of the whole host.
func isHostWide(work string) bool { return work == "" || work == stateDir }

const durableProperty = "goosefs.user.file.replication.durable"

// adaptDefaults changes the defaults that depend on other settings, or on the host. It runs before values are expanded.
func (c *Conf) adaptDefaults() {
	setDefault := func(name, value string) {
		p := c.schema.byName[name]
		p.Default = value
		c.schema.byName[name] = p
	}
	_, hasToken := c.set[tokenFileProperty]
	if _, chosen := c.set[tlsModeProperty]; hasToken && !chosen {
		mode := c.set[tokenFileProperty]
		mode.key, mode.raw = tlsModeProperty, "REQUIRED"
		c.set[tlsModeProperty] = mode
	}
	if copies, chosen := c.set[durableProperty]; chosen && copies.raw != "" {
		setDefault(durableProperty+".min", "${"+durableProperty+"}")
	}
	_, hasHome := c.set["goosefs.home"]
	if hasHome {
		setDefault(workDirProperty, "${goosefs.home}")
	}
	work := ""
	if _, hasWork := c.set[workDirProperty]; hasWork || hasHome {
		probe := *c
		probe.values, probe.broken = map[string]string{}, map[string]error{}
		text, _ := probe.expandProperty(workDirProperty, nil) // Load reports the error
		work = filepath.Clean(text)
	}
	exists := func(path string) bool {
		_, err := os.Stat(path)
		return err == nil
	}
	mode := c.set[tlsModeProperty].raw
	getsOwn := hasToken || c.role == RoleMaster && (mode == "" || strings.EqualFold(mode, "OFF"))
	for name, dir := range folderDefaults(work, c.role, getsOwn, exists) {
		setDefault(name, dir)
	}
}
