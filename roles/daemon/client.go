package daemon

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
)

// NewClient returns a client with the options of the configuration. Its log goes to w.
func NewClient(c *conf.Conf, w io.Writer) (*client.FS, error) {
	o, err := ClientConfig(c, Logger(c, w))
	if err != nil {
		return nil, err
	}
	return client.New(o)
}

// ClientConfig reads the options of a client from the configuration.
func ClientConfig(c *conf.Conf, log *slog.Logger) (client.Config, error) {
	n, err := ClientNetwork(c, log)
	if err != nil {
		return client.Config{}, err
	}
	login, err := auth.LoginOf(c)
	host := c.String("goosefs.user.hostname")
	if host == "" {
		host, _ = os.Hostname()
	}
	return client.Config{
		Masters: c.MasterAddresses(), Source: c.MastersSource(), Network: n, Host: host, Node: c.Node(), Log: log, Login: login,
		Umask:            uint32(c.Mode("goosefs.security.authorization.permission.umask")),
		ConnectTimeout:   c.Duration("goosefs.network.connect.timeout"),
		RetryFor:         max(1, c.Duration("goosefs.user.rpc.retry.max.duration")), // 0 would be the default
		RetryPause:       c.Duration("goosefs.user.rpc.retry.base.sleep"),
		RetryPauseMax:    c.Duration("goosefs.user.rpc.retry.max.sleep"),
		ReadRetryFor:     max(1, c.Duration("goosefs.user.block.read.retry.max.duration")),
		StreamTimeout:    c.Duration("goosefs.user.streaming.data.timeout"),
		HedgeAfter:       OrNone(c.Duration("goosefs.user.streaming.hedge.delay")),
		SlowFactor:       c.Int("goosefs.user.worker.slow.factor"),
		WorkersFor:       c.Duration("goosefs.user.worker.list.refresh.interval"),
		ReadAhead:        OrNone(c.Bytes("goosefs.user.streaming.readahead.bytes.max")),
		NoShortCircuit:   !c.Bool("goosefs.user.short.circuit.enabled"),
		NoFill:           !c.Bool("goosefs.user.fill.enabled"),
		NoNear:           !c.Bool("goosefs.user.file.passive.cache.enabled"),
		Reads:            namedReads(c),
		Writes:           chosenWrites(c),
		NoCache:          c.String(readTypeProperty) == client.NoCache.String(),
		DurableCopies:    c.Int("goosefs.user.file.replication.durable"),
		DurableCopiesMin: c.Int("goosefs.user.file.replication.durable.min"),
	}, err
}

// WriteTypeProperty is the write type of new files.
const WriteTypeProperty = "goosefs.user.file.writetype.default"

// chosenWrites is the write type given on the command line, which takes precedence over those of namespaces; 0 if none is.
func chosenWrites(c *conf.Conf) client.WriteType {
	if !c.FromCommandLine(WriteTypeProperty) {
		return 0
	}
	return ConfiguredWrites(c)
}

// ConfiguredWrites is the write type that the user has set in any way; 0 if none is.
func ConfiguredWrites(c *conf.Conf) client.WriteType {
	for kind := client.MustCache; kind <= client.None && c.Set(WriteTypeProperty); kind++ {
		if strings.EqualFold(kind.String(), c.String(WriteTypeProperty)) {
			return kind
		}
	}
	return 0
}

const readTypeProperty = "goosefs.user.file.readtype.default"

// namedReads is the read policy given on the command line, which takes precedence over those of namespaces; 0 if none is.
func namedReads(c *conf.Conf) client.ReadPolicy {
	switch {
	case !c.FromCommandLine(readTypeProperty):
		return 0
	case c.String(readTypeProperty) == client.NoCache.String():
		return client.NoCache
	}
	return client.Cache
}

// OrNone turns 0, which means none in a property, into -1, which means none in an option.
func OrNone[T ~int64](v T) T {
	if v == 0 {
		return -1
	}
	return v
}

const (
	TLSModeProperty   = "goosefs.security.tls.mode"
	TLSFolderProperty = "goosefs.security.tls.folder"
)

// Publish lets the commands on this host find the cluster of this process, until stop is called.
func Publish(role conf.Role, c *conf.Conf, log *slog.Logger) (stop func()) {
	if c.String(SocketsProperty) != "" { // a private cluster, as that of goosefs mount
		return func() {}
	}
	stop, err := HostRegistry.Publish(RecordOf(role, c))
	if err != nil {
		log.Warn("commands on this host cannot find this process; give them --masters", "err", err)
		return func() {}
	}
	return stop
}

// RecordOf returns what a process with a configuration tells the commands of its host.
func RecordOf(role conf.Role, c *conf.Conf) Record {
	r := Record{Role: string(role), Masters: c.MasterAddresses(), Hosts: c.HostTable(), Properties: map[string]string{}, OwnerOnly: c.Bool(auth.OwnerOnlyProperty)}
	switch role {
	case conf.RoleMaster:
		r.Folder, _ = filepath.Abs(c.String("goosefs.master.journal.folder"))
	case conf.RoleWorker:
		r.Folder, _ = filepath.Abs(c.String("goosefs.worker.data.folder"))
	}
	if r.Folder != "" {
		r.State = OwnPlaces(c)
	}
	if c.File() != "" {
		r.File = RealPath(c.File())
	}
	for _, name := range []string{"goosefs.security.authentication.type", TLSModeProperty} {
		if c.Set(name) {
			r.Properties[name] = c.String(name)
		}
	}
	if !strings.EqualFold(c.String(TLSModeProperty), "OFF") || NeedsAuthority(c) {
		r.Properties[TLSFolderProperty], _ = filepath.Abs(c.String(TLSFolderProperty))
	}
	return r
}

// findCluster returns the properties of the cluster that runs on this host, for a command whose configuration c names none.
func findCluster(c *conf.Conf) (conf.Detected, error) {
	records, incomplete := HostRegistry.List(Trusted)
	cwd, _ := syscall.Getwd()
	clusters := Clusters(records, cwd, LookupHost)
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

func atDefaultAddress(r Record) bool {
	return len(r.Masters) == 1 && (r.Masters[0] == "localhost:9200" || r.Masters[0] == "127.0.0.1:9200")
}

// clientProperties returns what a command with the configuration c takes from a record.
func clientProperties(r Record, c *conf.Conf) (conf.Detected, error) {
	found := conf.Detected{Origin: "goosefs " + r.Role + " on this host", Properties: map[string]string{
		"goosefs.master.rpc.addresses": strings.Join(r.Masters, ","),
		"goosefs.network.hosts":        wire.FormatHosts(r.Hosts),
	}}
	maps.Copy(found.Properties, r.Properties)
	if c.Set("goosefs.work.dir") || c.Set("goosefs.home") { // the caller's own certificates are there
		delete(found.Properties, TLSFolderProperty)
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
func severalClusters(clusters []Record) error {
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
