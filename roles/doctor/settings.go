package doctor

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"strings"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/secrets"
	"goosefs/roles/cmdline"
)

// sameEverywhere are the properties that must have one value on all masters and, where it says so, on all workers, too.
func sameEverywhere() map[string]bool {
	return map[string]bool{
		mastersProperty:                                              false,
		"goosefs.master.mount.table.root.ufs":                        false,
		"goosefs.master.worker.timeout":                              false,
		"goosefs.security.authentication.type":                       true,
		permissionsProperty:                                          false,
		"goosefs.security.authorization.permission.supergroup":       true,
		"goosefs.user.block.size.bytes.default":                      false,
		"goosefs.master.consistent.hash.virtual.node.num.per.worker": false,
	}
}

// Configured is the value of a property in some processes.
type Configured struct {
	Value string   `json:"value"`
	At    []string `json:"at"`
}

const sameRemedy = "Write one value into the properties file of each host, and start those processes again, one after the other."

func (d *checkup) checkConfiguration(ctx context.Context) (healthy bool, err error) {
	list, err := d.examined(ctx)
	if err != nil {
		return false, err
	}
	values := make(map[Process]map[string]string)
	for _, p := range list {
		properties, failed := propertiesOf(ctx, d.Cluster, p)
		if failed != nil {
			err = errors.Join(err, failed)
			continue
		}
		values[p] = properties
	}
	differing := differences(values)
	if lists := differing[mastersProperty]; lists != nil {
		if state, _ := d.Cluster.Cluster(ctx); eachNamesMajority(lists, state.Masters) {
			delete(differing, mastersProperty)
		}
	}
	if len(differing) == 0 {
		d.allWell("No server-side configuration errors or warnings.")
		return true, err
	}
	d.printf("Server-side configuration errors (those properties are required to be identical): \n")
	for _, key := range slices.Sorted(maps.Keys(differing)) {
		d.found = append(d.found, Finding{Category: "configuration", Problem: key + " is not the same everywhere", Remedy: sameRemedy, Values: differing[key]})
		d.printf("key: %s\n", key)
		for _, v := range differing[key] {
			if d.ToTerminal {
				v.Value = cmdline.Shown(v.Value)
			}
			d.printf("    value: %s (%s)\n", v.Value, strings.Join(v.At, ", "))
		}
	}
	d.printf("    %s\n", sameRemedy)
	return false, err
}

// differences are the properties that have several values where they must have one. The order of a list's items does not
// count.
func differences(values map[Process]map[string]string) map[string][]Configured {
	found := make(map[string][]Configured)
	for key, workersToo := range sameEverywhere() {
		at := make(map[string][]string)
		for p, properties := range values {
			value, known := properties[key]
			if !known || p.Kind == "worker" && !workersToo {
				continue
			}
			items := strings.Split(value, ",")
			slices.Sort(items)
			value = strings.Join(items, ",")
			at[value] = append(at[value], p.Address)
		}
		if len(at) < 2 {
			continue
		}
		for _, value := range slices.Sorted(maps.Keys(at)) {
			slices.Sort(at[value])
			found[key] = append(found[key], Configured{value, at[value]})
		}
	}
	return found
}

const mastersProperty = "goosefs.master.embedded.journal.addresses"

// eachNamesMajority reports whether each list of masters has most of the members. Such lists may differ, as after a master was replaced: the journal
// says who is a member, and a list only has to lead there.
func eachNamesMajority(lists []Configured, members []client.Master) bool {
	return !slices.ContainsFunc(lists, func(list Configured) bool {
		missing := slices.DeleteFunc(slices.Clone(members), func(m client.Master) bool { return slices.Contains(strings.Split(list.Value, ","), m.JournalAddress) })
		return len(members)-len(missing) <= len(members)/2
	})
}

const (
	modeProperty        = "goosefs.security.tls.mode"
	permissionsProperty = "goosefs.security.authorization.permission.enabled"
)

// An opening is a way in that a configuration leaves.
type opening struct{ problem, remedy string }

// openingsOf are those of a master or worker with these properties.
func openingsOf(p Process, properties map[string]string) (found []opening) {
	if networks := properties["goosefs.security.unverified.networks"]; networks != "" && !onlyLocal(p, properties) {
		found = append(found, opening{"Callers from " + networks + " need no certificate, and their names are not verified",
			"If no client there needs that any more, empty goosefs.security.unverified.networks."})
	}
	if strings.EqualFold(properties[modeProperty], "OPTIONAL") {
		found = append(found, opening{"TLS is optional, so servers without a certificate are trusted",
			"When all hosts have certificates, set " + modeProperty + "=REQUIRED, or run goosefs join with the host's flags."})
	}
	if strings.EqualFold(properties[permissionsProperty], "false") {
		found = append(found, opening{"Permissions are off, so each user who gets in can read and change all files",
			"Unless that is meant, remove " + permissionsProperty + "=false."})
	}
	return found
}

func onlyLocal(p Process, properties map[string]string) bool {
	host, _, _ := net.SplitHostPort(p.Address)
	host = cmp.Or(properties["goosefs."+p.Kind+".bind.host"], host)
	for pair := range strings.SplitSeq(properties["goosefs.network.hosts"], ",") {
		if name, ip, _ := strings.Cut(strings.TrimSpace(pair), "="); name == host {
			host = ip
		}
	}
	return host == "localhost" || net.ParseIP(host).IsLoopback() || properties["goosefs.network.socket.folder"] != ""
}

// checkSecurity says what has been opened. These are hints: it may be meant so.
func (d *checkup) checkSecurity(ctx context.Context) (healthy bool, err error) {
	list, err := d.examined(ctx)
	if err != nil {
		return false, err
	}
	var found []opening
	var keyless []string                // masters
	state, _ := Leading(ctx, d.Cluster) // other checks say that no master answers
	at := make(map[opening][]string)
	for _, p := range list {
		properties, failed := propertiesOf(ctx, d.Cluster, p)
		if failed != nil {
			err = errors.Join(err, failed)
			continue
		}
		if p.Kind == "master" && properties[keyProperty] == "" {
			keyless = append(keyless, p.Address)
		}
		if p.Address == state.Leader && strings.HasPrefix(state.Release, "0.7") && !strings.EqualFold(properties[modeProperty], "REQUIRED") { // a later one says so itself
			state.Hints = append(state.Hints, "The cluster is open to every host, because its leader runs 0.7. It closes when the upgrade is complete: see docs/operate/upgrade.md.")
		}
		for _, o := range openingsOf(p, properties) {
			if at[o] == nil {
				found = append(found, o)
			}
			at[o] = append(at[o], p.Address)
		}
	}
	for _, o := range found {
		if len(at[o]) < len(list) {
			o.problem += " (" + strings.Join(at[o], ", ") + ")"
		}
		d.finding("security", "", o.problem+".", o.remedy, true)
	}
	if len(keyless) > 0 {
		mounts, _ := d.Cluster.Mounts(ctx) // other checks say that no master answers
		if paths := withCredentials(mounts); len(paths) > 0 {
			d.finding("security", "", "The credentials of "+strings.Join(paths, ", ")+" may be in clear in journals and backups, because a master has no key ("+strings.Join(keyless, ", ")+").",
				"Set "+keyProperty+" on all masters: see docs/operate/security.md.", true)
		}
	}
	for _, line := range state.Hints {
		f := findingOf("security", line)
		d.finding("security", "", f.Problem+".", f.Remedy, true)
	}
	if len(found)+len(state.Hints) == 0 && err == nil {
		d.allWell("Only verified callers get in.")
	}
	return true, err
}

const keyProperty = "goosefs.master.secrets.key.file"

// withCredentials are the paths of the mounts with a password or a secret option.
func withCredentials(mounts []client.MountPoint) (paths []string) {
	for _, m := range mounts {
		hidden := func(text string) bool { return strings.Contains(secrets.MaskURI(text), "******") }
		if hidden(m.UFS) || slices.ContainsFunc(slices.Collect(maps.Keys(m.Options)), func(name string) bool { return conf.IsSecret(name) || hidden(m.Options[name]) }) {
			paths = append(paths, m.Path)
		}
	}
	return paths
}

func propertiesOf(ctx context.Context, c Cluster, p Process) (map[string]string, error) {
	x, err := c.Process(ctx, p.Address)
	properties := make(map[string]string)
	for _, property := range x.GetProperties() {
		if property.Name == permissionsProperty && property.Source == "DEFAULT" {
			property.Value = "true" // also in a process of 0.7, once it is upgraded
		}
		properties[property.Name] = property.Value
	}
	return properties, err
}
