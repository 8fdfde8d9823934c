package coherence

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/host"
	"goosefs/internal/wire"
	"goosefs/test/program"

	"golang.org/x/sys/unix"
)

// startServer runs a master and a worker in a process of their own, and returns a function that gives its processor time.
func startServer(b *testing.B) (c *crowded, used func() time.Duration) {
	home := b.TempDir()
	succeed(b, os.Mkdir(home+"/data", 0o755))
	args := []string{"local", "--dir", home + "/cluster", "-Dgoosefs.security.authentication.type=NOSASL"}
	var addresses []string
	for _, property := range []string{"master.rpc", "master.embedded.journal", "worker.rpc"} {
		port := host.ReservePort(b)
		args, addresses = append(args, fmt.Sprintf("-Dgoosefs.%s.port=%d", property, port)), append(addresses, wire.HostPort("127.0.0.1", port))
	}
	cmd := exec.Command(program.Path(b, ""), append(args, "-Dgoosefs.master.hostname=127.0.0.1", "-Dgoosefs.worker.hostname=127.0.0.1", home+"/data")...)
	cmd.Env = append(os.Environ(), "GOOSEFS_CONF_DIR="+home)
	server := program.Start(b, "local", cmd)
	server.Await(b, "goosefs serves")
	admin, err := client.New(client.Config{Masters: addresses[:1], Network: wire.TCP{}})
	succeed(b, err)
	b.Cleanup(func() { admin.Close() })
	c = &crowded{t: b, masters: addresses[:1], network: func(string) wire.Network { return wire.TCP{} }, admin: admin}
	c.prepare()
	return c, func() time.Duration {
		var t unix.Timespec
		succeed(b, unix.ClockGettime(int32(^server.Pid()<<3|2), &t)) // the clock that clock_getcpuclockid(3) gives
		return time.Duration(t.Nano())
	}
}

// BenchmarkFsync reports the leader's processor time for an fsync. leader-ns/op is all of it, with the renewals of all leases meanwhile.
// net-ns/op is without what the leader uses in the same time while nobody writes, which idle-ns/s gives.
func BenchmarkFsync(b *testing.B) {
	for _, others := range []int{0, crowdSize} {
		b.Run(fmt.Sprint("others=", others), func(b *testing.B) {
			c, used := startServer(b)
			c.gather(others)
			const pause = 3 * time.Second
			before := used()
			time.Sleep(pause)
			idle := float64(used()-before) / pause.Seconds()
			f := c.create("f")
			before = used()
			for b.Loop() {
				c.fsync(f)
			}
			all := float64(used() - before)
			b.ReportMetric(all/float64(b.N), "leader-ns/op")
			b.ReportMetric((all-idle*b.Elapsed().Seconds())/float64(b.N), "net-ns/op")
			b.ReportMetric(idle, "idle-ns/s")
		})
	}
}
