package shell

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"strings"

	"goosefs/client"
	"goosefs/conf"
	"goosefs/secrets"
)

// An opening is a way in that a configuration leaves.
type opening struct{ problem, remedy string }

// openingsOf are those of a master or worker with these properties.
func openingsOf(p process, properties map[string]string) (found []opening) {
	if strings.EqualFold(properties["goosefs.security.authentication.kernel.enabled"], "false") {
		found = append(found, opening{"Users of a server's own host are not verified, so they can do what callers on other hosts can",
			"Unless a proxy on that host passes calls on, set goosefs.security.authentication.kernel.enabled=true."})
	}
	if onlyLocal(p, properties) {
		return found
	}
	switch networks := properties["goosefs.security.unverified.networks"]; strings.ToUpper(properties["goosefs.security.tls.mode"]) {
	case "REQUIRED":
		if networks != "" {
			found = append(found, opening{"Callers from " + networks + " need no certificate, and their names are not verified",
				"If no client without TLS is left, empty goosefs.security.unverified.networks."})
		}
	case "OPTIONAL":
		found = append(found, opening{"TLS is optional, so callers on other hosts can still act as any user, worker or master",
			"When all hosts have certificates, set goosefs.security.tls.mode=REQUIRED."})
	default:
		found = append(found, opening{"There is no TLS, so callers on other hosts can act as any user, worker or master",
			"docs/operate/security.md shows how a running cluster moves to TLS."})
	}
	switch {
	case strings.EqualFold(properties["goosefs.security.authorization.permission.enabled"], "true"):
	case properties["goosefs.security.token.file"] != "":
		found = append(found, opening{"Permissions are off, so any user of a joined host can read, change and remove all files with goosefs fs",
			"Run goosefs join on each master again, with its flags and -Dgoosefs.security.authorization.permission.enabled=true; in the foreground, add that to goosefs master."})
	default:
		found = append(found, opening{"Permissions are off, so each user who gets in can read and change all files",
			"Set goosefs.security.authorization.permission.enabled=true on masters and workers."})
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

// checkSecurity says what is open to other hosts. These are hints: a cluster in a closed network may be meant so.
func checkSecurity(ctx context.Context, s *session, c cluster) (healthy bool, err error) {
	list, err := s.examined(ctx, c)
	if err != nil {
		return false, err
	}
	var found []opening
	var keyless []string // masters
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
	state, _ := leading(ctx, c) // other checks say that no master answers
	for _, line := range state.Hints {
		f := findingOf("security", line)
		s.finding("security", "", f.Problem+".", f.Remedy, true)
	}
	if len(found) == 0 && err == nil {
		err = s.allWell("No caller on another host gets in without a certificate.")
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
		properties[property.Name] = property.Value
	}
	return properties, err
}
