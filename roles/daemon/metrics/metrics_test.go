package metrics

import (
	"context"
	"io"
	"log/slog"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"time"

	"goosefs/internal/meter"
	"goosefs/internal/wire"
	"goosefs/test/memnet"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
)

// scraped is the page as Prometheus gets it.
func scraped(t *testing.T, tell func(*Page)) string {
	t.Helper()
	reply := httptest.NewRecorder()
	Handler(slog.New(slog.DiscardHandler), tell).ServeHTTP(reply, httptest.NewRequest("GET", "/metrics", nil))
	if reply.Code != 200 {
		t.Fatalf("%d: %s", reply.Code, reply.Body)
	}
	return reply.Body.String()
}

func expect(t *testing.T, page string, lines ...string) {
	t.Helper()
	for _, line := range lines {
		if !strings.Contains("\n"+page, "\n"+line+"\n") {
			t.Errorf("no line %q in\n%s", line, page)
		}
	}
}

func TestPage(t *testing.T) {
	var h meter.Histogram
	h.Observe(time.Millisecond)
	h.Observe(time.Minute)
	page := scraped(t, func(p *Page) {
		p.Counter("reads_total", "Reads.", 3, "from", "cache")
		p.Counter("reads_total", "Reads.", 4, "from", "bad \xff name")
		worker := p.With("worker", "1")
		worker.Counter("reads_total", "Reads.", 5, "from", "cache")
		worker.Gauge("used_bytes", "Bytes used.", Truth(true)+Truth(false))
		p.Histogram("took_seconds", "Time taken.", h.Read())
	})
	expect(t, page, "# HELP reads_total Reads.", "# TYPE reads_total counter", `reads_total{from="cache"} 3`, "reads_total{from=\"bad \uFFFD name\"} 4",
		`reads_total{from="cache",worker="1"} 5`, `used_bytes{worker="1"} 1`, "# TYPE took_seconds histogram",
		`took_seconds_bucket{le="0.000512"} 0`, `took_seconds_bucket{le="0.001024"} 1`, `took_seconds_bucket{le="+Inf"} 2`,
		"took_seconds_sum 60.001", "took_seconds_count 2")
	if !strings.Contains(page, "go_goroutines ") || !strings.Contains(page, "process_resident_memory_bytes ") {
		t.Error("nothing of the runtime and the process")
	}
}

// What is told twice does not hide the rest.
func TestPageWithDuplicates(t *testing.T) {
	expect(t, scraped(t, func(p *Page) {
		p.Gauge("twice", "Twice.", 1)
		p.Gauge("twice", "Twice.", 2)
		p.Gauge("once", "Once.", 3)
	}), "once 3")
}

// Calls are counted by method, with their failures; one for another process is no operation of this one.
func TestCalls(t *testing.T) {
	var calls Calls
	network := memnet.New()
	listener, err := network.Host("server").Listen("server:1")
	if err != nil {
		t.Fatal(err)
	}
	fail := func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
		switch req.(*healthpb.HealthCheckRequest).GetService() {
		case "elsewhere":
			return nil, wire.NotLeader("")
		case "absent":
			return nil, syscall.ENOENT
		}
		return handler(ctx, req)
	}
	server := wire.NewServer(slog.New(slog.DiscardHandler), append(calls.ServerOptions(), grpc.ChainUnaryInterceptor(fail))...)
	state := health.NewServer()
	healthpb.RegisterHealthServer(server, state)
	go server.Serve(listener)
	defer server.Stop()
	conn, err := wire.Dial(network.Host("client"), "server:1")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	client := healthpb.NewHealthClient(conn)
	for _, service := range []string{"", "", "absent", "elsewhere"} {
		if _, err := client.Check(t.Context(), &healthpb.HealthCheckRequest{Service: service}); (err != nil) != (service != "") {
			t.Errorf("%q: %v", service, err)
		}
	}
	stream, err := client.Watch(t.Context(), &healthpb.HealthCheckRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := stream.Recv(); err != nil {
		t.Fatal(err)
	}
	state.Shutdown()
	server.Stop()
	if _, err := stream.Recv(); err == io.EOF {
		t.Error("the stream ended well")
	}
	if all, succeeded := calls.Count(healthpb.Health_Check_FullMethodName); all != 3 || succeeded != 2 {
		t.Errorf("%d calls, %d of which succeeded", all, succeeded)
	}
	if all, _ := calls.Count("/never/called"); all != 0 {
		t.Errorf("%d calls of a method that nobody called", all)
	}
	page := scraped(t, calls.Tell)
	expect(t, page, `goosefs_rpc_duration_seconds_count{method="Check",service="Health"} 4`, `goosefs_rpc_duration_seconds_count{method="Watch",service="Health"} 1`,
		`goosefs_rpc_failures_total{code="NotFound",method="Check",service="Health"} 1`, `goosefs_rpc_failures_total{code="Unavailable",method="Check",service="Health"} 1`)
	if strings.Contains(page, "never") {
		t.Error("asking for a method made it one")
	}
}
