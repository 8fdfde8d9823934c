package daemon

import (
	"crypto/rand"
	"errors"
	"net"
	"os"
	"reflect"
	"strings"
	"testing"
)

func caller(uid int) bool { return uid == os.Geteuid() }

func publish(t *testing.T, reg Registry, r Record) (stop func()) {
	t.Helper()
	stop, err := reg.Publish(r)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(stop)
	return stop
}

func TestRecordsOfTrustedRunningProcesses(t *testing.T) {
	reg := Registry("@test-" + rand.Text())
	r := Record{Role: "worker", Masters: []string{"m1:9200"}, Hosts: map[string]string{"m1": "192.0.2.1"}}
	stop := publish(t, reg, r)
	r.PID = os.Getpid()
	if got, err := reg.List(caller); err != nil || !reflect.DeepEqual(got, []Record{r}) {
		t.Errorf("got %v, %v", got, err)
	}
	if got, err := reg.List(func(uid int) bool { return !caller(uid) }); err != nil || got != nil {
		t.Errorf("of another user: %v, %v", got, err)
	}
	stop()
	if got, err := reg.List(caller); err != nil || got != nil {
		t.Errorf("after the stop: %v, %v", got, err)
	}
}

func TestHungProcess(t *testing.T) {
	for other, want := range map[string]error{"m1:9200": nil, "n1:9200": errSilent} {
		t.Run(other, func(t *testing.T) {
			t.Parallel()
			reg := Registry("@test-" + rand.Text())
			hung, err := net.Listen("unix", reg.socketName(Record{Masters: []string{"m1:9200"}}))
			if err != nil {
				t.Fatal(err)
			}
			defer hung.Close()
			publish(t, reg, Record{Masters: []string{other}})
			if got, err := reg.List(caller); len(got) != 1 || !errors.Is(err, want) {
				t.Errorf("got %v, %v; want %v", got, err, want)
			}
		})
	}
}

func TestClusters(t *testing.T) {
	role := func(name string, masters ...string) Record { return Record{Role: name, Masters: masters} }
	master := role("master", "m1:9200", "m2:9200")
	up := Record{Role: "up", Masters: []string{"u:1"}, StateDir: "/a/.goosefs", WorkDir: "/b"}
	pod := Record{Role: "worker", Masters: up.Masters, File: "/a/.goosefs/run/w/site"}
	lookup := func(host string) []string { return map[string][]string{"m1": {"192.0.2.1"}}[host] }
	for _, c := range []struct {
		name, cwd, want string
		records         []Record
	}{
		{"one cluster", "/", "master", []Record{role("fuse", "m2:9200", "m1:9200"), role("worker", "M2:9200"), master}},
		{"by address", "/", "master", []Record{role("worker", "192.0.2.1:9200"), master}},
		{"another port", "/", "master worker", []Record{role("worker", "m1:9300"), master}},
		{"another host of that name", "/", "master fuse", []Record{master, {Role: "fuse", Masters: []string{"m1:9200"}, Hosts: map[string]string{"m1": "192.0.2.9"}}}},
		{"up above its state", "/a", "up", []Record{pod, up}},
		{"up in its state", "/a/.goosefs/mnt", "up", []Record{pod, up}},
		{"up where it was started", "/b", "master up", []Record{pod, up, master}},
		{"up elsewhere", "/a/.goosefs2", "", []Record{pod, up}},
	} {
		var roles []string
		for _, r := range Clusters(c.records, c.cwd, lookup) {
			roles = append(roles, r.Role)
		}
		if got := strings.Join(roles, " "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
