package mount

import (
	"encoding/json"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"goosefs/fuse"
	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/roles/daemon"
	"goosefs/test/need"
	"goosefs/test/rolestest"
)

// scrape serves a process's pages as [daemon.Env.Run] does, and returns the metrics on them, by name with the values.
func scrape(t *testing.T, s daemon.PageService) map[string][]string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	pages := daemon.ServePages(l, daemon.PageOptions{Log: slog.New(slog.DiscardHandler)})
	defer pages.Close()
	pages.Follow(s)
	reply, err := http.Get("http://" + l.Addr().String() + "/metrics/prometheus")
	if err != nil {
		t.Fatal(err)
	}
	defer reply.Body.Close()
	text, err := io.ReadAll(reply.Body)
	if err != nil || reply.StatusCode != http.StatusOK {
		t.Fatal(reply.Status, err)
	}
	metrics := make(map[string][]string)
	for line := range strings.Lines(string(text)) {
		if name := promName.FindString(line); name != "" {
			metrics[name] = append(metrics[name], line[strings.LastIndexByte(line, ' ')+1:len(line)-1])
		}
	}
	return metrics
}

var (
	promName   = regexp.MustCompile(`^[a-zA-Z_:][a-zA-Z0-9_:]*`)
	promTokens = regexp.MustCompile(`(?:\b(?:by|without|on|ignoring|group_left|group_right) \([^)]*\))|\{[^}]*\}|\[[^\]]*\]|[a-zA-Z_:][a-zA-Z0-9_:]*\s*\(?`)
)

// metricsIn are the names of metrics in an expression of PromQL: what is no function, and not in brackets that hold labels.
func metricsIn(expression string) (names []string) {
	for _, token := range promTokens.FindAllString(expression, -1) {
		name := strings.TrimSpace(token)
		if promName.FindString(name) == name && !slices.Contains([]string{"sum", "max", "and", "or"}, name) { // which no bracket follows at once
			names = append(names, name)
		}
	}
	return names
}

func TestMetricsInExpressions(t *testing.T) {
	got := strings.Join(metricsIn(`histogram_quantile(0.9, sum by (le, m) (rate(a_bucket{x="y"}[$__rate_interval]))) * on (m) group_left (p) max by (m) (b_info) / c`), " ")
	if got != "a_bucket b_info c" {
		t.Errorf("got %q", got)
	}
}

// fluidSeries are what the dashboard of Fluid shows.
const fluidSeries = `Cluster_BytesReadLocal Cluster_BytesReadLocalThroughput Cluster_BytesReadUfsAll Cluster_BytesReadUfsThroughput
	Cluster_CapacityTotal Cluster_CapacityUsed Cluster_Workers Cluster_BytesReadAlluxio Cluster_BytesReadAlluxioThroughput
	Master_CompleteFileOps Master_CreateDirectoryOps Master_DeletePathOps Master_DirectoriesCreated Master_FileInfosGot Master_FilesFreed
	Master_FilesPinned Master_MountOps Master_TotalPaths Master_UnmountOps`

// Whatever the dashboards ask for, a cluster that is in use tells.
func TestDashboard(t *testing.T) {
	const mib = 1 << 20
	need.Mount(t)
	files := t.TempDir()
	if err := os.WriteFile(filepath.Join(files, "f"), make([]byte, mib), 0o644); err != nil {
		t.Fatal(err)
	}
	source := httptest.NewServer(http.FileServer(http.Dir(files)))
	defer source.Close()
	c := rolestest.Start(t, rolestest.Options{Masters: 1, Workers: 1})
	f := c.Client()
	if err := f.Mount(t.Context(), "/web", source.URL+"/", client.MountOptions{ReadOnly: true}); err != nil {
		t.Fatal(err)
	}
	if _, err := f.Stat(t.Context(), "/absent", client.StatOptions{}); err == nil {
		t.Error("an absent file exists")
	}
	dir := t.TempDir()
	mounted, err := fuse.Mount(t.Context(), fuse.FromClient(f), dir, fuse.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer mounted.Unmount(t.Context())
	if data, err := os.ReadFile(filepath.Join(dir, "web", "f")); err != nil || len(data) != mib {
		t.Fatalf("%d bytes, %v", len(data), err)
	}

	served := make(map[string]string) // by whom, by metric
	master, worker := c.Masters[0], c.Workers[0]
	for role, pages := range map[string]daemon.PageService{
		"master": {Metrics: master.Metrics}, "worker": {Metrics: daemon.WithCertificates(worker.Metrics, conf.Defaults(), conf.RoleWorker)}, "mount": mountPages(f, mounted),
	} {
		for name := range scrape(t, pages) {
			served[name] = role
		}
	}
	for _, name := range strings.Fields(fluidSeries) {
		if served[name] != "master" {
			t.Errorf("the master does not serve %s, which Fluid's dashboard shows", name)
		}
	}
	asked := 0
	for title, expressions := range panels(t) {
		for _, expression := range expressions {
			names := metricsIn(expression)
			if len(names) == 0 {
				t.Errorf("%s: %s asks for nothing", title, expression)
			}
			for _, name := range names {
				if asked++; served[name] == "" {
					t.Errorf("%s: nobody serves %s", title, name)
				}
			}
		}
	}
	if asked < 50 {
		t.Errorf("the dashboard asks for %d metrics only", asked)
	}
}

// panels are the expressions of the dashboard, by the title of the panel, and those of the alerts.
func panels(t *testing.T) map[string][]string {
	t.Helper()
	text, err := os.ReadFile("../../packaging/grafana/goosefs.json")
	if err != nil {
		t.Fatal(err)
	}
	var dashboard struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	if err := json.Unmarshal(text, &dashboard); err != nil {
		t.Fatal(err)
	}
	all := make(map[string][]string)
	for _, p := range dashboard.Panels {
		for _, target := range p.Targets {
			all[p.Title] = append(all[p.Title], target.Expr)
		}
	}
	if text, err = os.ReadFile("../../packaging/prometheus/alerts.yml"); err != nil {
		t.Fatal(err)
	}
	for _, rule := range regexp.MustCompile(`alert: (\w+)\s+expr: (.*)`).FindAllStringSubmatch(string(text), -1) {
		all[rule[1]] = []string{rule[2]}
	}
	return all
}
