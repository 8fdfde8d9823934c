package calls

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/wire"
	"goosefs/test/rolestest"
	"goosefs/test/standin"
	"goosefs/ufs"
	"goosefs/ufs/object"
)

var (
	seeds = flag.Uint64("seeds", 3, "how many seeds to run")
	first = flag.Uint64("first", 1, "the first seed")
)

func TestMain(m *testing.M) {
	rolestest.UseSmallJournals()
	os.Exit(m.Run())
}

// delays draws short delays, and now and then a long one.
type delays struct {
	mu   sync.Mutex
	dice *rand.Rand
}

func (d *delays) next() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.dice.IntN(12) == 0 {
		return time.Duration(d.dice.IntN(60)) * time.Millisecond
	}
	return time.Duration(d.dice.IntN(2000)) * time.Microsecond
}

type slowNetwork struct {
	wire.Network
	delays *delays
}

func (n slowNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := n.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return slowConn{conn, n.delays}, nil
}

type slowConn struct {
	net.Conn
	delays *delays
}

func (c slowConn) Write(p []byte) (int, error) {
	time.Sleep(c.delays.next())
	return c.Conn.Write(p)
}

// slowBucket delays requests and their answers.
type slowBucket struct {
	http.RoundTripper
	delays *delays
}

func (b slowBucket) RoundTrip(r *http.Request) (*http.Response, error) {
	time.Sleep(b.delays.next())
	defer time.Sleep(b.delays.next())
	return b.RoundTripper.RoundTrip(r)
}

// world is three masters and a worker, with a bucket at /.
type world struct {
	*rolestest.Cluster
	bucket *standin.Bucket
	seed   uint64
}

func TestSeeds(t *testing.T) {
	for seed := *first; seed < *first+*seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				t.Cleanup(func() { time.Sleep(time.Minute) }) // for the last delays
				w, d := world{bucket: standin.New(standin.Store("amazon")), seed: seed}, &delays{dice: rand.New(rand.NewPCG(seed, 0))}
				w.Cluster = rolestest.Start(t, rolestest.Options{
					Simulated: true, Workers: 1, Root: "mem://store",
					WrapNetwork: func(n wire.Network) wire.Network { return slowNetwork{n, d} },
					OpenUFS: func(string, map[string]string) (ufs.UFS, string, error) {
						u, err := object.New(object.ProfileNamed("amazon").Apply(object.Options{
							URI: "s3://bucket", Bucket: "bucket", Endpoint: "store.invalid", Region: "r", Plain: true, Transport: slowBucket{w.bucket, d},
						}))
						return u, "s3", err
					},
				})
				w.raceObjects(t)
				w.cancelJobs(t)
			})
		})
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
