package speed

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"goosefs/internal/wire/auth"

	"github.com/minio/minio-go/v7/pkg/signer"
)

// TestProxy is the part of `make bench` that holds cached GETs of goosefs proxy against nginx on the same files, and against JuiceFS's gateway.
func TestProxy(t *testing.T) {
	s := said(t)
	if s.program == "" {
		t.Skip("make bench runs it")
	}
	largeMiB, gets, uploadMiB, rounds := 256, 1000, 16, 7
	if s.quick {
		largeMiB, gets, uploadMiB, rounds = 32, 200, 2, 1
	}
	const larges, smalls, uploads = 4, 200, 64
	const gatewayRounds = 3                      // they take longest
	source, target := publicDir(t), publicDir(t) // removed after the cluster has stopped writing there
	must(t, os.Mkdir(filepath.Join(source, "speed"), 0o755))
	c := startCluster(t, s.program, source)
	c.worker(t, "worker", "host")
	proxy, pid := c.proxy(t, "host")
	gateway := juicefsGateway(t)
	servers := []s3Server{proxy, {name: "nginx", url: nginx(t, source)}, gateway}
	lay := func(kind string, count, size int) {
		data := make([]byte, size)
		for i := range count {
			rand.Read(data)
			key := fmt.Sprint("speed/", kind, i)
			must(t, os.WriteFile(filepath.Join(source, key), data, 0o644))
			must(t, gateway.put(key, data))
		}
	}
	lay("large", larges, largeMiB<<20)
	lay("small", smalls, 100<<10)
	command(t, s.program, append([]string{"fs", "load", "/speed"}, c.shared...)...)
	command(t, "sync")

	all := table{{""}}
	for _, row := range []struct {
		label, kind            string
		objects, gets, clients int
		size                   int
		unit                   float64 // of one GET
	}{
		{"large objects × 1, MB/s", "large", larges, larges, 1, largeMiB << 20, float64(largeMiB<<20) / 1e6},
		{"large objects × 4, MB/s", "large", larges, larges, 4, largeMiB << 20, float64(largeMiB<<20) / 1e6},
		{"100 KiB × 1, objects/s", "small", smalls, gets / 2, 1, 100 << 10, 1},
		{"100 KiB × 8, objects/s", "small", smalls, gets, 8, 100 << 10, 1},
	} {
		rates := make([][]float64, len(servers))
		for round := -2; round < rounds; round++ { // two fill the caches
			for i, server := range servers {
				if server == gateway && round >= gatewayRounds {
					continue
				}
				if rate := server.getRate(t, "speed/"+row.kind, row.objects, row.size, row.gets, row.clients); round >= 0 {
					rates[i] = append(rates[i], rate*row.unit)
				}
			}
		}
		for i, server := range servers {
			all.set(row.label, server.name, whole(middle(rates[i])))
		}
		var ratios []float64
		for round, rate := range rates[0] {
			ratios = append(ratios, rate/rates[1][round])
		}
		all.set(row.label, "goosefs to nginx (min – max)", spread(ratios...))
	}

	command(t, s.program, append([]string{"fs", "mount", "/uploads", target}, c.shared...)...)
	data := make([]byte, uploadMiB<<20)
	rand.Read(data)
	rate := perSecond(t, uploads, uploads, func(i int) error { return proxy.put(fmt.Sprint("uploads/", i), data) })
	alone := fmt.Sprintf("\ngoosefs takes %d uploads of %d MiB at once at %s MB/s. The proxy's peak memory in all this is %s MB.\n",
		uploads, uploadMiB, whole(rate*float64(len(data))/1e6), whole(peakMemory(t, pid)/1e6))
	how := fmt.Sprintf("GETs of cached objects over HTTP, from memory; large ones have %d MiB; medians of %d rounds by turns, of JuiceFS %d", largeMiB, rounds, min(rounds, gatewayRounds))
	s.report(t, "proxy", captioned(how+onRedis, all)+alone)
}

// s3Server is asked by presigned URLs, so the client does the same work for all. nginx ignores the signatures.
type s3Server struct {
	name, url  string
	ID, Secret string
}

func (s s3Server) request(method, key string, body []byte) (*http.Request, error) {
	r, err := http.NewRequest(method, s.url+key, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	return signer.PreSignV4(*r, s.ID, s.Secret, "", "us-east-1", 3600), nil
}

func (s s3Server) put(key string, data []byte) error {
	r, err := s.request(http.MethodPut, key, data)
	if err != nil {
		return err
	}
	transport := &http.Transport{}
	defer transport.CloseIdleConnections()
	return exchange(transport, r, make([]byte, 4096), 0)
}

// getRate is how many GETs a second so many clients make of the objects with a prefix.
func (s s3Server) getRate(t *testing.T, prefix string, objects, size, gets, clients int) float64 {
	requests := make([]*http.Request, objects)
	for i := range requests {
		var err error
		requests[i], err = s.request(http.MethodGet, fmt.Sprint(prefix, i), nil)
		must(t, err)
	}
	transport := &http.Transport{MaxIdleConnsPerHost: clients}
	defer transport.CloseIdleConnections()
	buffers := make([]byte, clients<<20)
	return perSecond(t, gets, clients, func(i int) error {
		return exchange(transport, requests[i%objects], buffers[i%clients<<20:][:1<<20], int64(size))
	})
}

// exchange wants a request to succeed, with an answer of that size.
func exchange(transport *http.Transport, r *http.Request, buffer []byte, size int64) error {
	answer, err := transport.RoundTrip(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	n, err := io.CopyBuffer(struct{ io.Writer }{io.Discard}, answer.Body, buffer)
	if err == nil && (answer.StatusCode != http.StatusOK || n != size) {
		err = fmt.Errorf("%s %s%s: %s, %d bytes: %.300q", r.Method, r.Host, r.URL.Path, answer.Status, n, buffer[:min(n, 300)])
	}
	return err
}

// proxy starts an S3 proxy on a host, and gets a key.
func (c *cluster) proxy(t *testing.T, host string) (s s3Server, pid string) {
	at := port(t)
	s = s3Server{name: "goosefs", url: "http://127.0.0.1:" + at + "/"}
	pid = serve(t, listens("127.0.0.1:"+at), c.program, append([]string{"proxy",
		"-Dgoosefs.locality.node=" + host, "-Dgoosefs.proxy.web.bind.host=127.0.0.1", "-Dgoosefs.proxy.web.port=" + at}, c.shared...)...)
	must(t, json.Unmarshal(command(t, c.program, append([]string{"accesskey", "issue", "--json", auth.ProcessUser()}, c.shared...)...), &s))
	return s, pid
}

// juicefsGateway has the bucket "speed".
func juicefsGateway(t *testing.T) s3Server {
	program, home, address := installed(t, juicefsProgram), publicDir(t), "127.0.0.1:"+port(t)
	names, _ := redis(t, "everysec")
	s := s3Server{name: "JuiceFS", url: "http://" + address + "/", ID: "speed", Secret: rand.Text()}
	command(t, program, "format", "--storage", "file", "--bucket", filepath.Join(home, "objects")+"/", names, "speed")
	serve(t, func() bool { return s.put("speed/ready", nil) == nil }, "env", "HOME="+home, "MINIO_ROOT_USER="+s.ID, "MINIO_ROOT_PASSWORD="+s.Secret, "MINIO_UPDATE=off",
		program, "gateway", "--no-usage-report", "--no-banner", "--cache-dir", filepath.Join(home, "cache"), names, address)
	return s
}

func listens(address string) func() bool {
	return func() bool {
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil
	}
}

// peakMemory is the most that a process has had resident, in bytes.
func peakMemory(t *testing.T, pid string) float64 {
	found := regexp.MustCompile(`VmHWM:\s+(\d+) kB`).FindStringSubmatch(readText(t, filepath.Join("/proc", pid, "status")))
	if found == nil {
		t.Fatalf("process %s has ended", pid)
	}
	kB, err := strconv.ParseFloat(found[1], 64)
	must(t, err)
	return 1024 * kB
}
