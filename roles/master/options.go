package master

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/paths"
	"goosefs/metastore"
	"goosefs/raftlog"
	"goosefs/roles/daemon"
	"goosefs/roles/master/access"
	"goosefs/roles/master/core"
	"goosefs/roles/master/membership"
	"goosefs/roles/master/offline"
	"goosefs/roles/master/sources"
	"goosefs/ufs"
	"goosefs/ufs/hidden"
	"goosefs/ufs/scheme"
)

// Options of a master. Where it says so, zero is a default; "its property's" is that of the table in conf.
type Options struct {
	Name        string   // this master's host, as it stands in the addresses below
	Masters     []Member // the first masters of a cluster, this one among them; later the log says who there is
	Bind        string   // address to listen on; the address of Name by default
	JournalBind string   // the same for other masters; Bind by default
	JournalDir  string
	MetaDir     string

	RootUFS      string            // mounted at / while that is empty; none: / is a directory of the namespace alone
	RootOptions  map[string]string // its mount options
	RootReadOnly bool
	RootShared   bool
	ReadOnly     bool // no call changes anything in any mount

	ExpectedMounts []string // clean paths: calls about them wait until sources are attached there

	UFSOptions   map[string]string // for all under file systems; a mount's own options go before
	UFSTimeout   time.Duration     // the longest silence of a request about one object; its property's default
	OutageWait   time.Duration     // how long a source may be out of reach before lookups no longer wait for it; 0: they do not wait
	UFSCalls     int               // at once, to one under file system; 0: as many as its link admits
	OpenUFS      OpenUFS           // by the URI's scheme by default
	SyncInterval time.Duration     // how old what is known of the under file system may be; negative: any age
	SyncAtStart  bool              // with a SyncInterval above 0, nothing from before the start is fresh

	// FollowInterval takes the place of SyncInterval in the sources that were mounted while it was not 0.
	FollowInterval time.Duration
	EventsToken    string // that senders of bucket events have to give; empty: none are taken over HTTP
	ChangesKept    int    // of the namespace, for watchers; its property's default

	// Names that only mirror a source are forgotten beyond this number, and when unused for so long; their properties' defaults, negative: never.
	NamesMax    int64
	NamesUnused time.Duration

	ReadThroughRate int64 // bytes a second that clients without a worker may read by way of this master; 0: none

	BlockSize     int64         // of files that are found or made; its property's default
	ContentBytes  int64         // of small files that the masters keep until they are persisted; 256 MiB by default, negative: none
	StripeSize    int64         // bytes of a file that one worker owns in a row; 1 GiB by default
	VirtualNodes  int           // places of a worker on the ring; 2,000 by default
	WorkerTimeout time.Duration // without a report a worker is lost; 5 min by default
	LostCheck     time.Duration // how often that is looked for; 1 s by default

	// SoleWorker says that the only worker runs in this process. What that one lacks is lost: no other is waited for after a start.
	SoleWorker bool

	// NewMountsOnly is for a single master whose mount has ended with its last process, so that no program still has a lock.
	NewMountsOnly bool

	AbandonedAfter time.Duration // a file that nobody writes any more and that is not complete is removed; 1 h by default
	MultipartAfter time.Duration // a multipart upload that gets no part is aborted; 24 h by default
	TTLEvery       time.Duration // between two looks for files of namespaces whose time is over; 1 h by default
	CopiesEvery    time.Duration // between two looks for blocks with too many or too few copies; 1 min by default
	DurableCopies  int           // hosts that are to hold each block of a file that waits to be persisted; 2 by default
	SweepEvery     time.Duration // between two looks for what writers left in under file systems, and how old that must be; 24 h by default
	BacklogChanges int64         // of one mount that its under file system has yet to follow, at which writers wait; 250,000 by default
	BacklogBytes   int64         // likewise; 256 GiB by default
	PersistEvery   time.Duration // between two looks at all files that are to be persisted; 1 s by default
	PersistTries   time.Duration // before a file that could not be persisted is tried again, at first; 1 s by default
	NameLease      time.Duration // has no effect: masters give no leases of names

	Election        time.Duration // raft; 1 s by default
	Heartbeat       time.Duration // raft; 100 ms by default
	SnapshotEntries uint64        // the log is cut after so many entries; raftlog's default
	SnapshotBytes   uint64        // ... or so many bytes; raftlog's default
	CatchUpEntries  uint64        // kept for slow followers; raftlog's default
	FlushInterval   time.Duration // from memory to the database; metastore's default

	SnapshotRate int64 // bytes a second of an image for another master; raftlog's default
	// CacheShares are those of the configuration. What a command has set for a path replaces that path's.
	CacheShares []paths.Share

	JournalReserve int64 // with less space free no changes are taken; raftlog's default
	JournalBallast int64 // kept for when there is no space at all; raftlog's default
	HashEvery      int   // commands between two comparisons of the masters' states; metastore's default

	KeyFile      string        // with the keys that seal the secrets of mounts; none: these are stored in clear
	SecretsEvery time.Duration // between two looks at that file and at the stored secrets; 1 s by default

	AuditFile  string // the audit log; none by default
	AuditBytes int64  // of that file and its older ones; its property's default

	Restore         string        // a backup that a new cluster begins with
	BackupDir       string        // where backups go by default
	BackUpDaily     bool          // whether the leader makes one every day
	DailyBackup     time.Duration // ... so long after midnight, UTC
	BackupsRetained int           // ... and keeps so many

	// Distort is for tests: it changes a command before this master applies it, as a fault would.
	Distort func(command []byte) []byte
	// FreeSpace is for tests: bytes free on the journal's disk.
	FreeSpace func() int64

	Auth        auth.Options // how callers say who they are; nobody is asked by default
	Permissions bool         // whether owner, group and mode are obeyed, and only superusers administrate

	OwnerOnly  bool   // the ports admit only this user and root, so the console needs no login
	Supergroup string // who is in it is a superuser
	User       string // a superuser, and the owner of what nobody in particular makes; who this process runs as by default

	Limits auth.Limits // of each user; if all are zero, their properties' defaults

	WebPort int
	Version string // of GooseFS, as clients see it
	Release string // of this program, and its commit: of two equal ones the states are the same to the last byte
	Network wire.Network
	Log     *slog.Logger
	Conf    *conf.Conf // what administrators are shown; nil in tests

	state *hidden.Set // what Conf has the servers of this host keep
}

// WithDefaults fills in what is zero.
func (o Options) WithDefaults() Options {
	d := fromProperties(conf.Defaults(), nil)
	o.Limits = cmp.Or(o.Limits, d.Limits)
	o.UFSTimeout = cmp.Or(o.UFSTimeout, d.UFSTimeout)
	o.NamesMax = cmp.Or(o.NamesMax, d.NamesMax)
	o.NamesUnused = cmp.Or(o.NamesUnused, d.NamesUnused)
	o.BlockSize = cmp.Or(o.BlockSize, d.BlockSize)
	o.ContentBytes = cmp.Or(o.ContentBytes, d.ContentBytes)
	o.ChangesKept = cmp.Or(o.ChangesKept, d.ChangesKept)
	o.StripeSize = cmp.Or(o.StripeSize, d.StripeSize)
	o.VirtualNodes = cmp.Or(o.VirtualNodes, d.VirtualNodes)
	o.WorkerTimeout = cmp.Or(o.WorkerTimeout, d.WorkerTimeout)
	o.LostCheck = cmp.Or(o.LostCheck, d.LostCheck)
	o.AbandonedAfter = cmp.Or(o.AbandonedAfter, d.AbandonedAfter)
	o.MultipartAfter = cmp.Or(o.MultipartAfter, d.MultipartAfter)
	o.TTLEvery = cmp.Or(o.TTLEvery, d.TTLEvery)
	o.CopiesEvery = cmp.Or(o.CopiesEvery, d.CopiesEvery)
	o.DurableCopies = cmp.Or(o.DurableCopies, d.DurableCopies)
	o.Election = cmp.Or(o.Election, d.Election)
	o.Heartbeat = cmp.Or(o.Heartbeat, d.Heartbeat)
	o.SnapshotEntries = cmp.Or(o.SnapshotEntries, d.SnapshotEntries)
	o.SnapshotBytes = cmp.Or(o.SnapshotBytes, d.SnapshotBytes)
	o.FlushInterval = cmp.Or(o.FlushInterval, d.FlushInterval)
	o.SnapshotRate = cmp.Or(o.SnapshotRate, d.SnapshotRate)
	o.JournalReserve = cmp.Or(o.JournalReserve, d.JournalReserve)
	o.JournalBallast = cmp.Or(o.JournalBallast, d.JournalBallast)
	o.HashEvery = cmp.Or(o.HashEvery, d.HashEvery)
	o.SweepEvery = cmp.Or(o.SweepEvery, 24*time.Hour)
	o.BacklogChanges = cmp.Or(o.BacklogChanges, 250_000)
	o.BacklogBytes = cmp.Or(o.BacklogBytes, 256<<30)
	o.PersistEvery = cmp.Or(o.PersistEvery, time.Second)
	o.AuditBytes = cmp.Or(o.AuditBytes, d.AuditBytes)
	o.SecretsEvery = cmp.Or(o.SecretsEvery, time.Second)
	o.PersistTries = cmp.Or(o.PersistTries, time.Second)
	o.User = cmp.Or(o.User, auth.ProcessUser())
	o.Auth.Open = append(slices.Clone(o.Auth.Open), access.WithoutSession()...)
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	o.Auth.Log = o.Log
	if o.state == nil {
		o.state = daemon.OwnState(o.Conf)
	}
	if o.OpenUFS == nil {
		o.OpenUFS = func(uri string, options map[string]string) (ufs.UFS, string, error) {
			return scheme.OpenHiding(uri, options, o.Log, o.state)
		}
	}
	return o
}

// storeOptions are those of the metastore.
func (o Options) storeOptions() metastore.Options {
	return metastore.Options{BlockSize: o.BlockSize, FlushInterval: o.FlushInterval, HashEvery: o.HashEvery, ChangesKept: o.ChangesKept, Program: o.Release, Log: o.Log}
}

// stateMachine is the store, or, in tests, one that gets other commands than the others'.
func (o Options) stateMachine(store *metastore.Store) raftlog.StateMachine {
	if o.Distort == nil {
		return store
	}
	return distorted{store, o.Distort}
}

type distorted struct {
	*metastore.Store
	distort func([]byte) []byte
}

func (d distorted) Apply(last uint64, commands [][]byte) []any {
	changed := make([][]byte, len(commands))
	for i, c := range commands {
		changed[i] = d.distort(c)
	}
	return d.Store.Apply(last, changed)
}

// Member is a master: where clients and where other masters reach it.
type Member struct {
	Address string // host:port for clients and workers
	Journal string // host:port for raft
}

// self is the member that this process is.
func (o Options) self() (Member, error) {
	var hosts []string
	for _, m := range o.Masters {
		host, _, err := net.SplitHostPort(m.Journal)
		if err != nil {
			return Member{}, fmt.Errorf("goosefs.master.embedded.journal.addresses: %q: want host:port", m.Journal)
		}
		if host == o.Name {
			return m, nil
		}
		hosts = append(hosts, host)
	}
	return Member{}, fmt.Errorf("goosefs.master.hostname=%s is not in goosefs.master.embedded.journal.addresses (%v); set it to this host's name in that list", o.Name, hosts)
}

// fromProperties are the options that each have a property.
func fromProperties(c *conf.Conf, log *slog.Logger) Options {
	return Options{
		Name:            c.String("goosefs.master.hostname"),
		Bind:            c.String("goosefs.master.bind.host"),
		JournalBind:     c.String("goosefs.master.embedded.journal.bind.host"),
		JournalDir:      c.String("goosefs.master.journal.folder"),
		MetaDir:         c.String("goosefs.master.metastore.dir"),
		RootUFS:         c.String("goosefs.master.mount.table.root.ufs"),
		RootReadOnly:    c.Bool("goosefs.master.mount.table.root.readonly"),
		ExpectedMounts:  expectedPaths(c.List(expectedProperty)),
		ReadOnly:        c.Bool("goosefs.master.readonly"),
		RootShared:      c.Bool("goosefs.master.mount.table.root.shared"),
		RootOptions:     trimmed(c, "goosefs.master.mount.table.root.option."),
		UFSOptions:      UFSOptions(c),
		UFSTimeout:      c.Duration("goosefs.master.ufs.timeout"),
		ReadThroughRate: c.Bytes("goosefs.master.read.through.rate"),
		OutageWait:      c.Duration("goosefs.master.ufs.outage.wait"),
		UFSCalls:        c.Int("goosefs.master.metadata.sync.ufs.prefetch.pool.size"),
		BlockSize:       c.Bytes("goosefs.user.block.size.bytes.default"),
		BacklogChanges:  int64(c.Int("goosefs.master.writeback.changes.max")),
		BacklogBytes:    c.Bytes("goosefs.master.writeback.bytes.max"),
		ContentBytes:    cmp.Or(c.Bytes("goosefs.master.small.files.bytes.max"), -1),
		StripeSize:      c.Bytes("goosefs.user.file.stripe.size"),
		SyncInterval:    c.Duration("goosefs.user.file.metadata.sync.interval"),
		FollowInterval:  followInterval(c),
		NamesMax:        cmp.Or(int64(c.Int("goosefs.master.names.max")), -1),
		NamesUnused:     cmp.Or(c.Duration("goosefs.master.names.unused.timeout"), -1),
		EventsToken:     c.String("goosefs.master.events.token"),
		ChangesKept:     c.Int("goosefs.master.watch.changes.max"),
		VirtualNodes:    c.Int("goosefs.master.consistent.hash.virtual.node.num.per.worker"),
		WorkerTimeout:   c.Duration("goosefs.master.worker.timeout"),
		LostCheck:       c.Duration("goosefs.master.lost.worker.detection.interval"),
		AbandonedAfter:  c.Duration("goosefs.master.file.abandoned.timeout"),
		MultipartAfter:  c.Duration("goosefs.master.multipart.abandoned.timeout"),
		TTLEvery:        c.Duration("goosefs.master.ttl.checker.interval"),
		CopiesEvery:     c.Duration("goosefs.master.replication.check.interval"),
		DurableCopies:   c.Int("goosefs.user.file.replication.durable"),
		Election:        c.Duration("goosefs.master.embedded.journal.election.timeout"),
		Heartbeat:       c.Duration("goosefs.master.embedded.journal.heartbeat.interval"),
		SnapshotEntries: uint64(c.Int("goosefs.master.journal.checkpoint.period.entries")),
		SnapshotBytes:   uint64(c.Bytes("goosefs.master.journal.log.size.bytes.max")),
		FlushInterval:   c.Duration("goosefs.master.metastore.flush.interval"),
		SnapshotRate:    c.Bytes("goosefs.master.embedded.journal.snapshot.rate"),
		JournalReserve:  c.Bytes("goosefs.master.journal.space.reserved"),
		JournalBallast:  c.Bytes("goosefs.master.journal.space.reserved") / 2,
		HashEvery:       c.Int("goosefs.master.journal.hash.entries"),
		KeyFile:         c.String("goosefs.master.secrets.key.file"),
		AuditBytes:      c.Bytes("goosefs.master.audit.logging.size.max"),
		Restore:         c.String("goosefs.master.journal.init.from.backup"),
		BackupDir:       c.String("goosefs.master.backup.directory"),
		BackUpDaily:     c.Bool("goosefs.master.daily.backup.enabled"),
		BackupsRetained: c.Int("goosefs.master.daily.backup.files.retained"),
		Permissions:     c.Bool(permissionsProperty),
		OwnerOnly:       c.Bool("goosefs.security.owner.only"),
		Supergroup:      c.String("goosefs.security.authorization.permission.supergroup"),
		WebPort:         c.Int("goosefs.master.web.port"),
		Network:         wire.TCP{Hosts: c.HostTable(), Timeout: c.Duration("goosefs.network.connect.timeout"), Log: log},
		Limits: auth.Limits{
			Calls: c.Int("goosefs.limits.user.calls"), Streams: c.Int("goosefs.limits.user.streams"), Sessions: c.Int("goosefs.limits.user.sessions"),
			Rate: c.Int("goosefs.master.limits.user.calls.per.second"), Message: int(c.Bytes("goosefs.master.limits.message.size")),
		},
	}
}

// FromConf reads a master's options from its configuration.
func FromConf(c *conf.Conf, version string, log *slog.Logger) (Options, error) {
	o := fromProperties(c, log)
	o.Version, o.Log, o.Conf = version, log, c
	if c.Bool("goosefs.master.audit.logging.enabled") {
		o.AuditFile = c.String("goosefs.master.audit.logging.file")
	}
	login, err := auth.LoginOf(c)
	if err != nil {
		return o, err
	}
	o.User = login.User
	if o.Auth, err = auth.OptionsOf(c); err != nil {
		return o, err
	}
	if o.CacheShares, err = configuredShares(c); err != nil {
		return o, err
	}
	clock := c.String("goosefs.master.daily.backup.time")
	at, err := time.Parse("15:04", clock)
	if err != nil {
		return o, fmt.Errorf("goosefs.master.daily.backup.time: %q: want HH:MM, such as 05:00", clock)
	}
	o.DailyBackup = time.Duration(at.Hour())*time.Hour + time.Duration(at.Minute())*time.Minute
	for _, dir := range []*string{&o.JournalDir, &o.MetaDir} {
		abs, err := filepath.Abs(*dir)
		if err != nil {
			return o, err
		}
		*dir = abs
	}
	rpc := c.MasterAddresses()
	for _, journal := range c.JournalAddresses() {
		host, _, err := net.SplitHostPort(journal)
		if err != nil {
			return o, fmt.Errorf("goosefs.master.embedded.journal.addresses: %q: want host:port", journal)
		}
		m := Member{Journal: journal, Address: wire.HostPort(host, c.Int("goosefs.master.rpc.port"))}
		for _, a := range rpc {
			if h, _, _ := net.SplitHostPort(a); h == host {
				m.Address = a
			}
		}
		o.Masters = append(o.Masters, m)
	}
	_, err = o.self()
	return o, err
}

// UFSOptions are the properties that count for all under file systems: GooseFS's own, and those of Hadoop and Amazon for buckets.
func UFSOptions(c *conf.Conf) map[string]string {
	all := make(map[string]string)
	for _, prefix := range []string{"goosefs.underfs.", "fs.cosn.", "fs.s3a.", "aws.", "fs.oss.", "fs.gs.", "fs.gcs."} {
		maps.Copy(all, c.Prefix(prefix))
	}
	return all
}

// trimmed gives the properties below prefix without it.
func trimmed(c *conf.Conf, prefix string) map[string]string {
	out := make(map[string]string)
	for name, value := range c.Prefix(prefix) {
		out[name[len(prefix):]] = value
	}
	return out
}

// hasTLS reports whether the operator has asked for TLS.
func (o Options) hasTLS() bool {
	n, has := o.Network.(*wire.TLS)
	return has && n.Mode != wire.Automatic
}

// OpenUFS opens the under file system at uri and names its kind. What it returns may be an io.Closer.
type OpenUFS func(uri string, options map[string]string) (u ufs.UFS, kind string, err error)

// coreOptions are those that the core and the services read.
func (o Options) coreOptions(self Member) core.Options {
	return core.Options{
		Address: self.Address, Log: o.Log, State: o.state, NamesMax: o.NamesMax, NamesUnused: o.NamesUnused,
		Sources: sources.Options{
			OpenUFS: o.OpenUFS, UFSOptions: o.UFSOptions, UFSCalls: o.UFSCalls, UFSTimeout: o.UFSTimeout, OutageWait: o.OutageWait, KeyFile: o.KeyFile,
		},
		ReadOnly: o.ReadOnly, SyncInterval: o.SyncInterval, SyncAtStart: o.SyncAtStart, FollowInterval: o.FollowInterval,
		ReadThroughRate: o.ReadThroughRate, BlockSize: o.BlockSize, ContentBytes: o.ContentBytes, StripeSize: o.StripeSize,
		VirtualNodes: o.VirtualNodes, WorkerTimeout: o.WorkerTimeout, NewMountsOnly: o.NewMountsOnly, AbandonedAfter: o.AbandonedAfter,
		TTLEvery: o.TTLEvery, CopiesEvery: o.CopiesEvery, BacklogChanges: o.BacklogChanges, BacklogBytes: o.BacklogBytes,
		PersistEvery: o.PersistEvery, PersistTries: o.PersistTries, Election: o.Election,
		Heartbeat: o.Heartbeat, CacheShares: o.CacheShares, Auth: o.Auth,
		Supergroup: o.Supergroup, User: o.User, SoleWorker: o.SoleWorker,
	}
}

// Check returns the error with which [Start] would refuse the folders, and what they hold. It changes nothing: a master may be at work there.
func Check(o Options) (j offline.Journal, err error) {
	self, err := o.self()
	if err != nil || offline.AsideOrdered(o.JournalDir) {
		return j, err
	}
	id, born, err := raftlog.Inspect(o.JournalDir)
	if errors.Is(err, fs.ErrNotExist) || !born && err == nil {
		j.Stranded = !errors.Is(metastore.CheckFormat(o.MetaDir), fs.ErrNotExist)
		return j, nil
	}
	if err != nil {
		return j, err
	}
	j.Cluster = membership.ClusterName(id.ClusterID)
	j.Unused = func(users ...string) bool {
		return offline.Small(o.JournalDir, o.MetaDir, func(store *metastore.Store) (unused bool) {
			for _, user := range append(users, o.User) {
				unused = unused || offline.Unused(store, user, o.RootUFS)
			}
			return unused
		})
	}
	members, err := raftlog.Check(o.JournalDir, self.Journal)
	for _, m := range members {
		j.Members = append(j.Members, m.Address)
		j.Moved = j.Moved || err != nil && m.ID == id.ID && m.Address != self.Journal
	}
	if err != nil {
		return j, err
	}
	if err := metastore.CheckFormat(o.MetaDir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return j, err
	}
	return j, checkInService(o.JournalDir)
}
