package worker

import (
	"cmp"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"time"

	"goosefs/blockcache"
	"goosefs/internal/conf"
	"goosefs/internal/host/memory"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/pb"
	"goosefs/roles/daemon"
	"goosefs/ufs"
	"goosefs/ufs/scheme"
)

// Options of a worker. Where it says so, zero is a default; "its property's" is that of the table in conf.
type Options struct {
	Host    string // under which clients reach it
	Port    int
	Bind    string // address to listen on; the address of Host by default
	Node    string // the host that this process is on, by the name that clients there tell; empty: not told
	Masters []string
	Socket  string // path of a unix socket where descriptors are handed out to this host; empty: they are not
	Cache   blockcache.Options
	Report  time.Duration // between reports; 1 s by default

	UFSWait         time.Duration // how long a read waits for an under file system that makes no progress; its property's default
	FillRange       int64         // bytes that one request to an under file system asks for when a file is read in order; 8 MiB by default, less with little Memory
	FillConcurrency int           // the most requests at once; its property's default
	OpenUFS         OpenUFS       // scheme.Open by default

	Memory int64 // bytes that its buffers and index are sized for, without its tiers; the memory limit of the process by default

	Auth  auth.Options // how clients say who they are; nobody is asked by default
	Login auth.Login   // what masters are told of who this worker is

	Permissions bool // the masters say who may use a file, and only superusers take away what is cached: Login's user, and who is in the supergroup
	Supergroup  string
	// WithoutLeader is how long permissions to read outlast the last leader; 0: only as long as they hold anyway.
	WithoutLeader time.Duration

	Limits auth.Limits // of each user; if all are zero, their properties' defaults

	Network wire.Network
	Log     *slog.Logger
	Conf    *conf.Conf // what administrators are shown; nil in tests

	rosterDir string // where it remembers the masters; empty: it does not
}

// OpenUFS opens the under file system at uri and names its kind. What it returns may be an io.Closer.
type OpenUFS func(uri string, options map[string]string) (u ufs.UFS, kind string, err error)

// WithDefaults fills in what is zero.
func (o Options) WithDefaults() Options {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	o.Auth.Log, o.Auth.Superuser, o.Auth.Supergroup = o.Log, o.Login.User, o.Supergroup
	o.Cache.Pack = true
	if o.Memory <= 0 {
		o.Memory = int64(memory.Default())
	}
	o.Cache.IndexMemory = cmp.Or(max(o.Cache.IndexMemory, 0), o.budget().Index)
	if few := descriptorShare(8); few < 1024 { // the cache's defaults would leave too little for connections
		o.Cache.OpenFiles, o.Cache.SharedFiles = cmp.Or(o.Cache.OpenFiles, few), cmp.Or(o.Cache.SharedFiles, few)
	}
	d := fromProperties(conf.Defaults(), nil)
	o.Limits = cmp.Or(o.Limits, d.Limits)
	o.Report = cmp.Or(max(o.Report, 0), d.Report)
	o.UFSWait = cmp.Or(max(o.UFSWait, 0), d.UFSWait)
	o.FillRange = cmp.Or(max(o.FillRange, 0), o.budget().Range)
	o.FillConcurrency = cmp.Or(max(o.FillConcurrency, 0), d.FillConcurrency)
	if o.OpenUFS == nil {
		state := daemon.OwnState(o.Conf)
		o.OpenUFS = func(uri string, options map[string]string) (ufs.UFS, string, error) {
			return scheme.OpenHiding(uri, options, o.Log, state)
		}
	}
	return o
}

func (o Options) budget() memory.Worker { return memory.Share(o.Memory).Worker() }

// fromProperties are the options that each have a property.
func fromProperties(c *conf.Conf, log *slog.Logger) Options {
	return Options{
		Host: c.String("goosefs.worker.hostname"), Port: c.Int("goosefs.worker.rpc.port"), Bind: c.String("goosefs.worker.bind.host"),
		Masters: c.MasterAddresses(), Report: c.Duration("goosefs.worker.block.heartbeat.interval"),
		UFSWait:         c.Duration("goosefs.worker.ufs.timeout"),
		FillConcurrency: c.Int("goosefs.worker.fill.concurrency"),
		Socket:          c.String("goosefs.worker.data.server.domain.socket.address"),
		Permissions:     c.Bool("goosefs.security.authorization.permission.enabled"),
		Supergroup:      c.String("goosefs.security.authorization.permission.supergroup"),
		WithoutLeader:   c.Duration("goosefs.leaderless.reads.duration"),
		Network:         wire.TCP{Hosts: c.HostTable(), Log: log},
		Limits: auth.Limits{
			Calls: c.Int("goosefs.limits.user.calls"), Streams: c.Int("goosefs.limits.user.streams"), Sessions: c.Int("goosefs.limits.user.sessions"),
			Message: int(c.Bytes("goosefs.worker.limits.message.size")),
		},
	}
}

// FromConf reads a worker's options from its configuration.
func FromConf(c *conf.Conf, log *slog.Logger) (Options, error) {
	tiers, err := c.Tiers()
	if err != nil {
		return Options{}, err
	}
	o := fromProperties(c, log)
	o.Log, o.Conf, o.Node = log, c, c.Node()
	if name := "goosefs.worker.fill.range.bytes"; c.Set(name) {
		o.FillRange = c.Bytes(name)
	}
	if o.Login, err = auth.LoginOf(c); err != nil {
		return o, err
	}
	if o.Auth, err = auth.OptionsOf(c); err != nil {
		return o, err
	}
	if c.Bool("goosefs.worker.security.lost.sessions.accepted") {
		o.Auth.Lost = []string{pb.BlockWorker_WriteBlock_FullMethodName}
	}
	if err := o.chooseHost(wire.TCP{Hosts: c.HostTable()}, c.String("goosefs.master.bind.host")); err != nil {
		return o, err
	}
	o.rosterDir = c.String("goosefs.worker.data.folder")
	o.Cache = blockcache.Options{Policy: policy(c.String("goosefs.worker.block.annotator.class")), Log: log,
		Notes: filepath.Join(c.String("goosefs.worker.data.folder"), "disks"), Spool: Spool(c), Neighbor: journal(c),
		ScrubRate: c.Bytes("goosefs.worker.scrub.rate"), ScrubInterval: c.Duration("goosefs.worker.scrub.interval"),
		HangAfter: c.Duration("goosefs.worker.disk.timeout"), TrustDisks: c.Bool("goosefs.worker.unverified.reads.enabled")}
	for _, t := range tiers {
		tier := blockcache.Tier{Alias: t.Alias, High: t.High, Low: t.Low}
		for _, d := range t.Dirs {
			tier.Dirs = append(tier.Dirs, blockcache.Dir{Path: d.Path, Quota: d.Quota})
			if d.Medium == "MEM" {
				o.Cache.Memory = append(o.Cache.Memory, d.Path)
			}
		}
		o.Cache.Tiers = append(o.Cache.Tiers, tier)
	}
	return o, nil
}

// journal is the room that a master on this host needs, if there is one. It takes changes while it has its reserve free, and half
// as much again after it has deleted its reserve file.
func journal(c *conf.Conf) blockcache.Neighbor {
	reserve := c.Bytes("goosefs.master.journal.space.reserved")
	return blockcache.Neighbor{Path: c.String("goosefs.master.journal.folder"), Needs: reserve + reserve/2 + reserve/16}
}

// policy reads the configured eviction policy: a name in any case, or a class of GooseFS or Alluxio. The nearest to their
// LRFU, recency and frequency in one figure, is TINYLFU.
func policy(annotator string) string {
	name := annotator[strings.LastIndex(annotator, ".")+1:]
	switch name = strings.ToUpper(name); strings.TrimSuffix(name, "ANNOTATOR") {
	case "LRU":
		return blockcache.LRU
	case "LRFU":
		return blockcache.TINYLFU
	}
	return name
}

// chooseHost sets the host that the worker advertises, unless a usable one is configured. masterBind is where this host's master listens.
func (o *Options) chooseHost(network wire.TCP, masterBind string) (err error) {
	if isWildcard(o.Host) {
		o.Host, o.Bind = "", cmp.Or(o.Bind, o.Host)
	}
	switch {
	case o.Host != "":
	case o.Bind != "" && !isWildcard(o.Bind):
		o.Host = o.Bind
	default:
		o.Host, err = daemon.OwnAddress(network, o.Masters)
		if net.ParseIP(o.Host).IsLoopback() && isWildcard(masterBind) { // the master has clients on other hosts
			o.Host = cmp.Or(interfaceAddress(), o.Host)
		}
	}
	return err
}

func isWildcard(host string) bool { return net.ParseIP(host).IsUnspecified() }

// interfaceAddress returns this host's first address that is neither loopback nor link-local, or "".
func interfaceAddress() string {
	addrs, _ := net.InterfaceAddrs()
	for _, addr := range addrs {
		if n, ok := addr.(*net.IPNet); ok && n.IP.IsGlobalUnicast() {
			return n.IP.String()
		}
	}
	return ""
}
