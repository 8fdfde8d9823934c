package roles

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"goosefs/internal/conf"
	"goosefs/internal/host"
)

// freePort reserves a port until the test ends.
func freePort(t *testing.T) (port string) {
	t.Helper()
	return strconv.Itoa(host.ReservePort(t))
}

// runPaged runs a service whose web port is set, calls do while it runs, and returns the log.
func runPaged(t *testing.T, role conf.Role, do func(), properties ...string) string {
	t.Helper()
	t.Setenv("GOOSEFS_CONF_DIR", t.TempDir())
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var log lines
	err := Env{Version: "test", Properties: properties}.run(ctx, role, &log, func(context.Context, *conf.Conf, *slog.Logger) (service, error) {
		return service{ready: func() { do(); cancel() }, stop: func() error { return nil }}, nil
	})
	if err != nil {
		t.Error(err)
	}
	return log.String()
}

// Each role answers at its own port, on the address where it is reached.
func TestPagesOfRoles(t *testing.T) {
	for role, properties := range map[conf.Role][]string{
		conf.RoleMaster: {"goosefs.master.hostname=127.0.0.1", "goosefs.master.web.port="},
		conf.RoleWorker: {"goosefs.master.rpc.addresses=127.0.0.1:9200", "goosefs.worker.web.port="},
		conf.RoleFuse:   {"goosefs.master.rpc.addresses=127.0.0.1:9200", "goosefs.fuse.web.port="},
	} {
		port := freePort(t)
		properties[1] += port
		log := runPaged(t, role, func() {
			reply, err := http.Get("http://127.0.0.1:" + port + "/healthz")
			if err != nil {
				t.Errorf("%v: %v", role, err)
				return
			}
			defer reply.Body.Close()
			if text, err := io.ReadAll(reply.Body); err != nil || string(text) != "ok\n" {
				t.Errorf("%v: %s, %v", role, text, err)
			}
		}, properties...)
		if strings.Contains(log, "level=WARN") {
			t.Errorf("%v: %s", role, log)
		}
		if c, err := net.Dial("tcp", "127.0.0.1:"+port); err == nil {
			c.Close()
			t.Errorf("%v: it still listens", role)
		}
	}
}

// A port that is taken costs the pages and nothing else; the log says which property chooses another.
func TestTakenWebPort(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	ran := false
	log := runPaged(t, conf.RoleWorker, func() { ran = true }, "goosefs.worker.web.port="+port, "goosefs.worker.web.bind.host=127.0.0.1")
	if !ran || !strings.Contains(log, "choose another goosefs.worker.web.port") || !strings.Contains(log, "address already in use") {
		t.Errorf("ran: %t, log %s", ran, log)
	}
}

func TestNoWebPort(t *testing.T) {
	log := runPaged(t, conf.RoleWorker, func() {}, "goosefs.worker.web.port=0", "goosefs.worker.web.bind.host=no-such-host.invalid")
	if strings.Contains(log, "metrics") {
		t.Error(log)
	}
}
