package roles

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"goosefs/internal/conf"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/roles/certs"
	"goosefs/roles/daemon"
)

const (
	tlsModeProperty   = "goosefs.security.tls.mode"
	tlsFolderProperty = "goosefs.security.tls.folder"
)

// publish lets the commands on this host find the cluster of this process, until stop is called.
func publish(role conf.Role, c *conf.Conf, log *slog.Logger) (stop func()) {
	if c.String(socketsProperty) != "" { // a private cluster, as that of goosefs mount
		return func() {}
	}
	stop, err := daemon.HostRegistry.Publish(recordOf(role, c))
	if err != nil {
		log.Warn("commands on this host cannot find this process; give them --masters", "err", err)
		return func() {}
	}
	return stop
}

func recordOf(role conf.Role, c *conf.Conf) daemon.Record {
	r := daemon.Record{Role: string(role), Masters: c.MasterAddresses(), Hosts: c.HostTable(), Properties: map[string]string{}, OwnerOnly: c.Bool(auth.OwnerOnlyProperty)}
	switch role {
	case conf.RoleMaster:
		r.Folder, _ = filepath.Abs(c.String("goosefs.master.journal.folder"))
	case conf.RoleWorker:
		r.Folder, _ = filepath.Abs(c.String("goosefs.worker.data.folder"))
	}
	if r.Folder != "" {
		r.State = daemon.OwnPlaces(c)
	}
	if c.File() != "" {
		r.File = daemon.RealPath(c.File())
	}
	for _, name := range []string{"goosefs.security.authentication.type", tlsModeProperty} {
		if c.Set(name) {
			r.Properties[name] = c.String(name)
		}
	}
	if !strings.EqualFold(c.String(tlsModeProperty), "OFF") || certs.NeedsAuthority(c) {
		r.Properties[tlsFolderProperty], _ = filepath.Abs(c.String(tlsFolderProperty))
	}
	return r
}

// findCluster returns the properties of the cluster that runs on this host, for a command whose configuration c names none.
func findCluster(c *conf.Conf) (conf.Detected, error) {
	records, incomplete := daemon.HostRegistry.List(daemon.Trusted)
	cwd, _ := syscall.Getwd()
	clusters := daemon.Clusters(records, cwd, lookupHost)
	switch {
	case slices.ContainsFunc(clusters, atDefaultAddress): // which such a command has always meant
		return conf.Detected{}, nil
	case len(clusters) > 1:
		return conf.Detected{}, severalClusters(clusters)
	case len(clusters) == 0 || incomplete != nil:
		return conf.Detected{}, incomplete
	}
	return clientProperties(clusters[0], c)
}

func atDefaultAddress(r daemon.Record) bool {
	return len(r.Masters) == 1 && (r.Masters[0] == "localhost:9200" || r.Masters[0] == "127.0.0.1:9200")
}

// clientProperties returns what a command with the configuration c takes from a record.
func clientProperties(r daemon.Record, c *conf.Conf) (conf.Detected, error) {
	found := conf.Detected{Origin: "goosefs " + r.Role + " on this host", Properties: map[string]string{
		"goosefs.master.rpc.addresses": strings.Join(r.Masters, ","),
		"goosefs.network.hosts":        wire.FormatHosts(r.Hosts),
	}}
	maps.Copy(found.Properties, r.Properties)
	if c.Set("goosefs.work.dir") || c.Set("goosefs.home") { // the caller's own certificates are there
		delete(found.Properties, tlsFolderProperty)
	}
	if r.StateDir == "" {
		return found, nil
	}
	text, err := os.ReadFile(r.File)
	if err != nil {
		return conf.Detected{}, err
	}
	pairs, err := conf.ParseProperties(r.File, text)
	for _, p := range pairs {
		found.Properties[p.Key] = p.Value
	}
	return found, err
}

// severalClusters names the arguments that choose each cluster.
func severalClusters(clusters []daemon.Record) error {
	var choices []string
	for _, r := range clusters {
		words := []string{"--masters", strings.Join(r.Masters, ",")}
		if len(r.Hosts) > 0 {
			words = append(words, "-Dgoosefs.network.hosts="+wire.FormatHosts(r.Hosts))
		}
		for _, name := range slices.Sorted(maps.Keys(r.Properties)) {
			words = append(words, "-D"+name+"="+r.Properties[name])
		}
		if r.StateDir != "" {
			words = []string{"--config", r.File}
		}
		choices = append(choices, fmt.Sprintf("%s (goosefs %s)", strings.Join(words, " "), r.Role))
	}
	return errors.New("several clusters run on this host; choose one with " + strings.Join(choices, " or "))
}
