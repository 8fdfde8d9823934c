package shell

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
)

const (
	modeProperty        = "goosefs.security.tls.mode"
	permissionsProperty = "goosefs.security.authorization.permission.enabled"
)

// An opening is a way in that a configuration leaves.
type opening struct{ problem, remedy string }

// openingsOf are those of a master or worker with these properties.
func openingsOf(p process, properties map[string]string) (found []opening) {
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

func onlyLocal(p process, properties map[string]string) bool {
	host, _, _ := net.SplitHostPort(p.address)
	host = cmp.Or(properties["goosefs."+p.kind+".bind.host"], host)
	for pair := range strings.SplitSeq(properties["goosefs.network.hosts"], ",") {
		if name, ip, _ := strings.Cut(strings.TrimSpace(pair), "="); name == host {
			host = ip
		}
	}
	return host == "localhost" || net.ParseIP(host).IsLoopback() || properties["goosefs.network.socket.folder"] != ""
}

// checkSecurity says what has been opened. These are hints: it may be meant so.
func checkSecurity(ctx context.Context, s *session, c cluster) (healthy bool, err error) {
	list, err := s.examined(ctx, c)
	if err != nil {
		return false, err
	}
	var found []opening
	var keyless []string        // masters
	state, _ := leading(ctx, c) // other checks say that no master answers
	at := make(map[opening][]string)
	for _, p := range list {
		properties, failed := propertiesOf(ctx, c, p)
		if failed != nil {
			err = errors.Join(err, failed)
			continue
		}
		if p.kind == "master" && properties[keyProperty] == "" {
			keyless = append(keyless, p.address)
		}
		if p.address == state.Leader && strings.HasPrefix(state.Release, "0.7") && !strings.EqualFold(properties[modeProperty], "REQUIRED") { // a later one says so itself
			state.Hints = append(state.Hints, "The cluster is open to every host, because its leader runs 0.7. It closes when the upgrade is complete: see docs/operate/upgrade.md.")
		}
		for _, o := range openingsOf(p, properties) {
			if at[o] == nil {
				found = append(found, o)
			}
			at[o] = append(at[o], p.address)
		}
	}
	for _, o := range found {
		if len(at[o]) < len(list) {
			o.problem += " (" + strings.Join(at[o], ", ") + ")"
		}
		s.finding("security", "", o.problem+".", o.remedy, true)
	}
	if len(keyless) > 0 {
		mounts, _ := c.Mounts(ctx) // other checks say that no master answers
		if paths := withCredentials(mounts); len(paths) > 0 {
			s.finding("security", "", "The credentials of "+strings.Join(paths, ", ")+" may be in clear in journals and backups, because a master has no key ("+strings.Join(keyless, ", ")+").",
				"Set "+keyProperty+" on all masters: see docs/operate/security.md.", true)
		}
	}
	for _, line := range state.Hints {
		f := findingOf("security", line)
		s.finding("security", "", f.Problem+".", f.Remedy, true)
	}
	if len(found)+len(state.Hints) == 0 && err == nil {
		err = s.allWell("Only verified callers get in.")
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

func propertiesOf(ctx context.Context, c cluster, p process) (map[string]string, error) {
	x, err := c.Process(ctx, p.address)
	properties := make(map[string]string)
	for _, property := range x.Properties {
		if property.Name == permissionsProperty && property.Source == "DEFAULT" {
			property.Value = "true" // also in a process of 0.7, once it is upgraded
		}
		properties[property.Name] = property.Value
	}
	return properties, err
}
