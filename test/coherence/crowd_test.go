package coherence

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/fuse/draft"
	"goosefs/internal/client"
	"goosefs/internal/wire"
	"goosefs/roles/daemon/metrics"
	"goosefs/test/rolestest"
)

const crowdSize = 500

// counted is a network that counts the messages of gRPC in both directions.
type counted struct {
	wire.Network
	messages *atomic.Int64
}

func (c counted) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := c.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return &countedConn{conn, frames{messages: c.messages}, frames{messages: c.messages, skip: len("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")}}, nil
}

type countedConn struct {
	net.Conn
	in, out frames
}

func (c *countedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.in.count(b[:n])
	return n, err
}

func (c *countedConn) Write(b []byte) (int, error) {
	c.out.count(b)
	return c.Conn.Write(b)
}

// frames counts the data frames of HTTP/2 in one direction. A small message is one of them.
type frames struct {
	messages *atomic.Int64
	skip     int // bytes until the next header
	header   []byte
}

func (f *frames) count(b []byte) {
	const headerSize, dataFrame = 9, 0
	for _, next := range b {
		if f.skip > 0 {
			f.skip--
			continue
		}
		f.header = append(f.header, next)
		if len(f.header) < headerSize {
			continue
		}
		f.skip = int(binary.BigEndian.Uint32(f.header) >> 8)
		if f.header[3] == dataFrame && f.skip > 0 {
			f.messages.Add(1)
		}
		f.header = f.header[:0]
	}
}

// crowded is a cluster with a writer in /job. Its other mounts are writable, show the same root, and use other directories.
type crowded struct {
	*rolestest.Cluster // nil in the benchmark
	t                  testing.TB
	masters            []string
	network            func(host string) wire.Network
	admin              *client.FS
	writer             *mount
	messages           atomic.Int64
}

func succeed(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func startCrowded(t *testing.T) *crowded { return startCrowdedWith(t, 1) }

func startCrowdedWith(t *testing.T, masters int) *crowded {
	cluster := rolestest.Start(t, rolestest.Options{Simulated: true, Masters: masters, Workers: 1})
	network := func(host string) wire.Network { return cluster.Net.Host(host) }
	c := &crowded{Cluster: cluster, t: t, masters: cluster.Addresses(), network: network, admin: cluster.Client()}
	c.prepare()
	return c
}

func (c *crowded) prepare() {
	for _, dir := range []string{"/job", "/other"} {
		succeed(c.t, c.admin.Mkdir(c.t.Context(), dir, client.MkdirOptions{}))
	}
	succeed(c.t, c.admin.Touch(c.t.Context(), "/other/data"))
	c.writer = c.mount("writer")
}

func (c *crowded) mount(host string) *mount {
	m := startMount(c.t, mountOptions{host: host, root: "/", masters: c.masters, network: counted{c.network(host), &c.messages}})
	c.t.Cleanup(m.stop)
	return m
}

func (c *crowded) gather(n int) {
	ctx := c.t.Context()
	for i := range n {
		m := c.mount(fmt.Sprint("other-", i))
		_, err := m.lookup(ctx, "/other")
		m.list(ctx, "/other")
		_, unopened := m.hold(ctx, "/other/data", true)
		succeed(c.t, err, unopened)
	}
}

func (c *crowded) create(name string) *draft.File {
	f, err := c.writer.create(c.t.Context(), "/job/"+name)
	succeed(c.t, err)
	return f
}

func (c *crowded) fsync(f *draft.File) {
	_, err := f.WriteAt([]byte("some bytes"), 0)
	succeed(c.t, err, f.Sync(c.t.Context(), ""))
}

// Mounts of other directories add no messages to a writer's calls, and a silent one adds no delay.
func TestCrowdOfMounts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := startCrowded(t)
		const syncs = 20
		measure := func(name string) int64 {
			time.Sleep(100 * time.Millisecond) // all leases are renewed at other moments
			f := c.create(name)
			synctest.Wait()
			before := c.messages.Load()
			for range syncs {
				c.fsync(f)
			}
			synctest.Wait()
			defer func() { succeed(t, c.writer.close(t.Context(), f)) }()
			return c.messages.Load() - before
		}
		alone := measure("alone")
		c.gather(crowdSize)
		crowd := measure("crowd")
		t.Logf("messages for %d fsyncs: %d alone, %d beside %d mounts", syncs, alone, crowd, crowdSize)
		if alone < 2*syncs || crowd*10 > alone*12 {
			t.Error("that is more than 1.2 times as many")
		}

		c.Net.Silence("other-0", rolestest.MasterName(0))
		defer c.Net.Heal("other-0", rolestest.MasterName(0))
		began, ctx := time.Now(), t.Context()
		measure("silent")
		succeed(t, c.writer.fs.Replace(ctx, "/job/silent", "/job/crowd"), c.writer.fs.Remove(ctx, "/job/crowd", client.RemoveOptions{}))
		if took := time.Since(began); took > time.Second {
			t.Errorf("beside a silent mount the writer takes %v of simulated time", took)
		}
	})
}

// The leader names a mount that delays others, whether it has stopped or only stalls, and is silent a minute after the repair.
func TestSlowMountIsNamed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, ctx, master := startCrowded(t), t.Context(), rolestest.MasterName(0)
		c.gather(2)
		expect := func(when string, want ...string) {
			t.Helper()
			health, err := c.admin.Health(ctx, false)
			succeed(t, err)
			var named []string
			for _, f := range health.Faults {
				named = append(named, f.Kind+" "+f.Subject)
			}
			if !slices.Equal(named, want) {
				t.Errorf("%s, the faults are %q", when, named)
			}
		}
		c.Net.Silence("other-1", master)
		succeed(t, c.admin.Chmod(ctx, "/other/data", 0o600))
		expect("while it is silent", "slow_mount other-1")
		c.Net.Heal("other-1", master)
		time.Sleep(2 * time.Second)
		expect("after one pause")
		for range 10 {
			c.Net.Silence("other-1", master)
			time.AfterFunc(900*time.Millisecond, func() { c.Net.Heal("other-1", master) })
			succeed(t, c.admin.Chmod(ctx, "/other/data", 0o600))
			time.Sleep(100 * time.Millisecond)
		}
		expect("while it stalls", "slow_mount other-1")
		page := httptest.NewRecorder()
		metrics.Handler(slog.Default(), c.Masters[0].Metrics).ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
		if want := `goosefs_sessions_delay_seconds_total{host="other-1",point="/mnt"} `; !strings.Contains(page.Body.String(), want) {
			t.Errorf("the metrics lack %s", want)
		}
		time.Sleep(time.Minute)
		expect("a minute later")
	})
}
