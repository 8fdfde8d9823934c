// Package rolestest runs a whole cluster in one process, for tests: real masters, real workers, real clients, over a
// network whose links can be cut. Only the sockets are not real.
package rolestest

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/blockcache"
	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/raftlog"
	"goosefs/roles/master"
	"goosefs/roles/worker"
	"goosefs/test/memnet"

	"google.golang.org/grpc"
)

// Patience is how long a test waits for what has to happen.
const Patience = slowness * 20 * time.Second

// election is the election timeout. With a shorter one, leaders change on a busy machine.
const election = min(slowness, 2) * time.Second

// Options of a cluster. The zero value is three masters and three workers.
type Options struct {
	Masters, Workers int
	Root             string        // folder that is mounted at /; an empty one by default
	NoRoot           bool          // nothing is mounted at /
	ReadOnly         bool          // Root is mounted read-only
	TrustDisks       bool          // workers lend their files to readers that do not verify
	OneHost          bool          // all workers are on one host, that of [Cluster.ClientOn] worker 0
	Quota            int64         // bytes of each worker's one tier; 64 MiB by default
	Memory           bool          // that tier counts as memory, and each worker has a spool
	ScrubEvery       time.Duration // between passes of the workers' scrubbers; by default there are none
	High, Low        float64
	BlockSize        int64
	StripeSize       int64
	SyncInterval     time.Duration  // -1: what is known is believed for ever, the default
	FollowInterval   time.Duration  // of the sources that are mounted; none by default
	EventsToken      string         // of the masters' endpoint for bucket events; none by default
	ChangesKept      int            // for watchers; as in production by default
	UFSWait          time.Duration  // of workers for a silent source; see [Cluster.timeout]
	AbandonedAfter   time.Duration  // as in production by default
	MultipartAfter   time.Duration  // the same
	ContentBytes     int64          // the same
	PersistEvery     time.Duration  // the same
	SweepEvery       time.Duration  // the same
	TTLEvery         time.Duration  // the same
	CopiesEvery      time.Duration  // the same
	DurableCopies    int            // of masters and clients; 1 by default
	NameLease        time.Duration  // has no effect
	WorkerTimeout    time.Duration  // a silent worker is lost; half of [Patience] by default
	ReadThroughRate  int64          // bytes a second that the leader reads for clients without a worker; none by default
	OpenUFS          master.OpenUFS // by the URI's scheme by default
	// How often masters cut their logs, and what they keep for followers; as in production by default.
	SnapshotEntries, CatchUpEntries uint64
	Log                             *slog.Logger

	// Simulated is for a cluster in a bubble of testing/synctest. Its workers have no sockets. Its processes say little while nothing
	// happens, because that is what simulated time costs.
	Simulated bool
	// WrapNetwork changes the network of each host, for example to delay it.
	WrapNetwork func(wire.Network) wire.Network
	// OpenUFSOn takes the place of OpenUFS where hosts reach their sources differently.
	OpenUFSOn func(host string) master.OpenUFS

	Auth        auth.Options // of masters and workers, which log in as who this process runs as
	Permissions bool
	Supergroup  string
	Limits      auth.Limits // of masters and workers; as in production by default
}

// Cluster is a running cluster. It ends with the test.
type Cluster struct {
	Net     *memnet.Network
	Masters []*master.Master // nil where one is stopped
	Workers []*worker.Worker // nil where one is stopped
	Root    string           // of masters that are started from now on; empty: none
	Restore string           // the backup that masters with empty folders start from; empty: none

	t       testing.TB
	options Options
	dir     string
	ids     *rand.Rand // of new workers
}

// Start brings a cluster up and returns when it serves.
func Start(t testing.TB, o Options) *Cluster {
	t.Helper()
	if o.Masters == 0 {
		o.Masters = 3
	}
	if o.Workers == 0 {
		o.Workers = 3
	}
	if o.Root == "" && !o.NoRoot {
		o.Root = t.TempDir()
	}
	if o.Quota == 0 {
		o.Quota = 64 << 20
	}
	if o.SyncInterval == 0 {
		o.SyncInterval = -1
	}
	c := &Cluster{Net: memnet.New(), Root: o.Root, t: t, options: o, dir: t.TempDir()}
	c.ids = workerIDs(t, c.dir)
	c.Masters = make([]*master.Master, o.Masters)
	c.Workers = make([]*worker.Worker, o.Workers)
	t.Cleanup(c.stop)
	for i := range c.Masters {
		c.StartMaster(i)
	}
	for i := range c.Workers {
		c.StartWorker(i)
	}
	c.WaitForVotes()
	c.WaitForWorkers(o.Workers)
	return c
}

func (c *Cluster) stop() {
	for i := range c.Workers {
		c.StopWorker(i)
	}
	for i := range c.Masters {
		c.StopMaster(i)
	}
}

// timeout replaces the product's timeouts, which a busy machine can exceed without any fault. A test of one of them sets it, or runs in
// simulated time, where the result is 0 and so the product's default applies.
func (c *Cluster) timeout() time.Duration {
	if c.options.Simulated {
		return 0
	}
	return 3 * Patience
}

// MasterName and WorkerName are the hosts that the processes run on.
func MasterName(i int) string { return fmt.Sprintf("master-%d", i) }

// WorkerName is the host of a worker.
func WorkerName(i int) string { return fmt.Sprintf("worker-%d", i) }

func (c *Cluster) members() (members []master.Member) {
	for i := range c.Masters {
		members = append(members, master.Member{Address: MasterName(i) + ":9200", Journal: MasterName(i) + ":9202"})
	}
	return members
}

// Dir is the folder that holds what masters and workers keep.
func (c *Cluster) Dir() string { return c.dir }

// Addresses are where clients reach the masters.
func (c *Cluster) Addresses() (addresses []string) {
	for _, m := range c.members() {
		addresses = append(addresses, m.Address)
	}
	return addresses
}

// StartMaster starts a master, with the state that it had when it was stopped.
func (c *Cluster) StartMaster(i int) {
	c.t.Helper()
	name := MasterName(i)
	o := master.Options{
		Auth: c.options.Auth, Permissions: c.options.Permissions, Supergroup: c.options.Supergroup, Limits: c.options.Limits,
		Name: name, Masters: c.members(), JournalDir: filepath.Join(c.dir, name, "journal"), MetaDir: filepath.Join(c.dir, name, "metastore"),
		RootUFS: c.Root, RootReadOnly: c.options.ReadOnly, Restore: c.Restore, BlockSize: c.options.BlockSize, StripeSize: c.options.StripeSize, SyncInterval: c.options.SyncInterval,
		Election: election, Heartbeat: election / 10, WorkerTimeout: cmp.Or(c.options.WorkerTimeout, Patience/2), UFSTimeout: c.timeout(),
		ContentBytes: c.options.ContentBytes, MultipartAfter: c.options.MultipartAfter, PersistEvery: c.options.PersistEvery,
		AbandonedAfter: c.options.AbandonedAfter, SweepEvery: c.options.SweepEvery, TTLEvery: c.options.TTLEvery, CopiesEvery: c.options.CopiesEvery, DurableCopies: max(1, c.options.DurableCopies), OpenUFS: c.openUFS(name), SnapshotEntries: c.options.SnapshotEntries, CatchUpEntries: c.options.CatchUpEntries,
		FollowInterval: c.options.FollowInterval, EventsToken: c.options.EventsToken, ChangesKept: c.options.ChangesKept,
		ReadThroughRate: c.options.ReadThroughRate, Version: "test", Network: c.network(name), Log: c.options.Log,
	}
	if c.options.Simulated {
		o.Election, o.Heartbeat, o.JournalBallast, o.FlushInterval = 2*time.Second, 500*time.Millisecond, 4096, 10*time.Second
	}
	m, err := master.Start(o)
	for end := time.Now().Add(Patience); isLocked(err) && time.Now().Before(end); {
		c.pause()
		m, err = master.Start(o)
	}
	if err != nil {
		c.t.Fatal(err)
	}
	c.Masters[i] = m
}

// isLocked reports whether a master failed to start because its journal is locked. A child process that a parallel test
// forks shares the open files of a stopped master, and so their locks, until it executes its program.
func isLocked(err error) bool {
	// The journal's library wraps its error as text.
	return err != nil && (errors.Is(err, syscall.EBUSY) || strings.Contains(err.Error(), "file already locked"))
}

// StopMaster stops a master; a leader hands over first.
func (c *Cluster) StopMaster(i int) {
	if c.Masters[i] != nil {
		if err := c.Masters[i].Close(); err != nil {
			c.t.Errorf("%s: %v", MasterName(i), err)
		}
		c.Masters[i] = nil
	}
}

// StartWorker starts a worker, with the cache that it had when it was stopped.
func (c *Cluster) StartWorker(i int) {
	c.t.Helper()
	name := WorkerName(i)
	o := worker.Options{
		Node: c.nodeOf(i),
		Auth: c.options.Auth, Login: c.Login(""), Permissions: c.options.Permissions, Supergroup: c.options.Supergroup, Limits: c.options.Limits,
		Host: name, Port: 9203, Masters: c.Addresses(), Socket: filepath.Join(c.dir, name+".socket"), Report: 50 * time.Millisecond,
		Cache: c.cacheOf(name), UFSWait: cmp.Or(c.options.UFSWait, c.timeout()),
		OpenUFS: worker.OpenUFS(c.openUFS(name)), Network: c.network(name), Log: c.options.Log,
	}
	if c.options.Simulated {
		o.Socket, o.Report = "", 2*time.Second
	}
	c.seedWorker(o.Cache)
	w, err := worker.Start(o)
	if err != nil {
		c.t.Fatal(err)
	}
	c.Workers[i] = w
}

func (c *Cluster) cacheOf(worker string) blockcache.Options {
	path := filepath.Join(c.dir, worker)
	o := blockcache.Options{TrustDisks: c.options.TrustDisks, Tiers: []blockcache.Tier{{
		Alias: "SSD", High: c.options.High, Low: c.options.Low, Dirs: []blockcache.Dir{{Path: path, Quota: c.options.Quota}},
	}}}
	if c.options.Memory {
		o.Memory, o.Spool.Path = []string{path}, path+".spool"
	}
	if c.options.ScrubEvery > 0 {
		o.ScrubRate, o.ScrubInterval = 1<<30, c.options.ScrubEvery
	}
	return o
}

// StopWorker stops a worker.
func (c *Cluster) StopWorker(i int) {
	if c.Workers[i] != nil {
		if err := c.Workers[i].Close(); err != nil {
			c.t.Errorf("%s: %v", WorkerName(i), err)
		}
		c.Workers[i] = nil
	}
}

// Login is how a user logs in to this cluster; "" is the one that this process runs as.
func (c *Cluster) Login(user string) auth.Login {
	return auth.Login{Scheme: c.options.Auth.Scheme, User: cmp.Or(user, auth.ProcessUser())}
}

// Client makes a client on a host of its own. It is closed with the test.
func (c *Cluster) Client() *client.FS {
	c.t.Helper()
	return c.ClientOf("")
}

// ClientOf makes a client of a user.
func (c *Cluster) ClientOf(user string) *client.FS {
	c.t.Helper()
	return c.newClient(client.Config{Login: c.Login(user)})
}

// ClientConfig completes the configuration of a client of this cluster.
func (c *Cluster) ClientConfig(o client.Config) client.Config {
	o.Masters, o.Network, o.RetryFor, o.Log = c.Addresses(), cmp.Or(o.Network, c.network("client")), cmp.Or(o.RetryFor, Patience), c.options.Log
	if o.DurableCopies == 0 {
		o.DurableCopies, o.DurableCopiesMin = c.options.DurableCopies, 1
	}
	o.StreamTimeout, o.HedgeAfter = cmp.Or(o.StreamTimeout, c.timeout()), cmp.Or(o.HedgeAfter, c.timeout())
	return o
}

func (c *Cluster) newClient(o client.Config) *client.FS {
	c.t.Helper()
	f, err := client.New(c.ClientConfig(o))
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { f.Close() })
	return f
}

// nodeOf is the host that a worker is on, by the name that clients there tell.
func (c *Cluster) nodeOf(worker int) string {
	if c.options.OneHost {
		worker = 0
	}
	return WorkerName(worker)
}

// ClientOn makes a client on the host of a worker.
func (c *Cluster) ClientOn(worker int, changes ...func(*client.Config)) *client.FS {
	c.t.Helper()
	o := client.Config{Login: c.Login(""), Node: c.nodeOf(worker)}
	for _, change := range changes {
		change(&o)
	}
	return c.newClient(o)
}

// Leader is the number of the master that leads, once one does.
func (c *Cluster) Leader() int {
	c.t.Helper()
	leader, err := c.Client().Leader(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	for i, m := range c.members() {
		if m.Address == leader {
			return i
		}
	}
	c.t.Fatalf("%s leads, which is none of the masters", leader)
	return -1
}

// Conn is a connection to a master, for calls that no client makes.
func (c *Cluster) Conn(i int) *grpc.ClientConn {
	c.t.Helper()
	conn, err := c.Login("").Dial(c.Net.Host("client"), c.members()[i].Address)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { conn.Close() })
	return conn
}

// WorkerConn is a connection to a worker, for calls that no client makes.
func (c *Cluster) WorkerConn(i int) *grpc.ClientConn {
	c.t.Helper()
	conn, err := wire.Dial(c.Net.Host("client"), WorkerName(i)+":9203")
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { conn.Close() })
	return conn
}

// Isolate cuts a host off from all others, as if it had been unplugged. Join ends that.
func (c *Cluster) Isolate(host string) { c.links(host, c.Net.Cut) }

// SilenceMaster loses all that a master and the other masters say to each other, and tells nobody. Clients and workers
// still reach it. Join ends that.
func (c *Cluster) SilenceMaster(i int) {
	for other := range c.Masters {
		if other != i {
			c.Net.Silence(MasterName(i), MasterName(other))
			c.Net.Silence(MasterName(other), MasterName(i))
		}
	}
}

// Join connects an isolated host again.
func (c *Cluster) Join(host string) { c.links(host, c.Net.Heal) }

func (c *Cluster) links(host string, do func(a, b string)) {
	do(host, "client")
	for i := range c.Masters {
		do(host, MasterName(i))
	}
	for i := range c.Workers {
		do(host, WorkerName(i))
	}
}

// WaitForVotes returns when all masters have a vote: a new cluster serves before that, and then every one that has is
// needed.
func (c *Cluster) WaitForVotes() {
	c.t.Helper()
	f := c.Client()
	for end := time.Now().Add(3 * Patience); ; c.pause() {
		votes := 0
		s, err := f.Cluster(c.t.Context())
		for _, m := range s.Masters {
			if !m.Learner {
				votes++
			}
		}
		if err == nil && votes == len(c.Masters) {
			return
		}
		if time.Now().After(end) {
			c.t.Fatalf("%d of %d masters have a vote (%v)", votes, len(c.Masters), err)
		}
	}
}

// WaitForWorkers returns when so many workers report to the leader.
func (c *Cluster) WaitForWorkers(n int) {
	c.t.Helper()
	f := c.Client()
	for end := time.Now().Add(Patience); ; c.pause() {
		workers, err := f.Workers(c.t.Context())
		live := 0
		for _, w := range workers {
			if w.Live {
				live++
			}
		}
		if err == nil && live == n {
			return
		}
		if time.Now().After(end) {
			c.t.Fatalf("%d of %d workers are live (%v)", live, n, err)
		}
	}
}

// pause lies between two looks at the cluster.
func (c *Cluster) pause() {
	if c.options.Simulated {
		time.Sleep(500 * time.Millisecond)
	}
	time.Sleep(10 * time.Millisecond)
}

func (c *Cluster) openUFS(host string) master.OpenUFS {
	if c.options.OpenUFSOn == nil {
		return c.options.OpenUFS
	}
	return c.options.OpenUFSOn(host)
}

func (c *Cluster) network(host string) wire.Network {
	if c.options.WrapNetwork == nil {
		return c.Net.Host(host)
	}
	return c.options.WrapNetwork(c.Net.Host(host))
}

// UseSmallJournals makes masters start faster: each start reads a whole segment of the journal, even an empty one. The setting holds for
// the whole process, so call it in TestMain.
func UseSmallJournals() { raftlog.SetSegmentBytes(2 << 20) }

// seedVariable chooses other rings. Any text will do.
const seedVariable = "GOOSEFS_TEST_SEED"

// workerIDs returns the source of a cluster's worker ids, which decide the ring. A test gets the same ones in every run. The clusters of one
// test get different ones, since it numbers its temporary folders.
func workerIDs(t testing.TB, dir string) *rand.Rand {
	return rand.New(rand.NewChaCha8(sha256.Sum256(fmt.Appendln(nil, os.Getenv(seedVariable), t.Name(), filepath.Base(dir)))))
}

// seedWorker gives a cache whose folder does not exist yet the cluster's next id. The cache would choose a random one.
func (c *Cluster) seedWorker(cache blockcache.Options) {
	c.t.Helper()
	dir := cache.Tiers[0].Dirs[0].Path
	err := os.Mkdir(dir, 0o700)
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "goosefs-worker.json"), fmt.Appendf(nil, `{"storeId":%d}`, c.ids.Int64()|1), 0o600)
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		c.t.Fatal(err)
	}
}
