package shell

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/host"
	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/test/rolestest"
)

// withHostMount makes the stage's cluster the mount at /host, which is also the working directory.
func (r *realStage) withHostMount() {
	host := HostMount{Point: "/host", Source: "s3://b", Mounted: true, Folder: "/cache/b", PID: 7}
	r.env.statfs = func(context.Context, string) error { return nil }
	r.env.mounts = HostMounts{
		List: func() ([]HostMount, error) { return []HostMount{host}, nil },
		Open: func(string) (*client.FS, error) { return r.c.Client(), nil },
		Conf: func(string) (*conf.Conf, error) { return conf.Defaults(), nil },
		Locate: func(path string) (HostMount, string, error) {
			if !filepath.IsAbs(path) {
				path = filepath.Join("/host", path)
			}
			if inner, in := strings.CutPrefix(path, "/host"); in {
				return host, filepath.Join("/", inner), nil
			}
			if path == "/dead" {
				return HostMount{Point: path, Mounted: true}, "/", nil
			}
			return HostMount{}, "", nil
		},
	}
}

func TestCommandsTakePathsInsideAMount(t *testing.T) {
	r := newRealStage(t, rolestest.Options{})
	r.withHostMount()
	master, err := net.Listen("tcp", host.ReservedAddress(t)) // stands for one at the default address
	if err != nil {
		t.Fatal(err)
	}
	defer master.Close()
	fs := fmt.Sprintf("fs -Dgoosefs.master.rpc.port=%d ", master.Addr().(*net.TCPAddr).Port)
	r.says(0, fs+"touch /host/m/a") // the cluster does not have /host
	r.says(0, fs+"chmod -R 600 /host/m")
	r.says(0, fs+"mv /host/m/a m/b")
	r.says(0, fs+"ls /m/b", "-rw-------")
	r.says(exitFailure, fs+"cp /host/m/b /m/c", "/m/c is not in the mount at /host")

	r.says(0, fs+"mkdir goosefs:///host")
	r.says(exitFailure, fs+"ls /host/m/b", "does not exist")
	master.Close()
	r.says(0, fs+"ls /host/m/b", " /m/b")
	r.says(exitFailure, fs+"ls /dead", "No process of yours serves the mount at /dead")

	fs += "-Dgoosefs.master.hostname=127.0.0.1 "
	r.says(exitFailure, fs+"ls /host/m/b", "does not exist")
	r.says(0, fs+"ls m/b", " /m/b")
}

func TestStatusNamesParkedChangesAndTheirRemedy(t *testing.T) {
	r := newRealStage(t, rolestest.Options{})
	r.withHostMount()
	r.says(0, "status", "s3://b", "nothing has been read", "0 change(s), 0B; 0 parked, 0 failing")
	r.says(exitProblems, "status /hostile", "is in no mount of goosefs")

	r.write("f", "ours", func() error { return os.WriteFile(r.folder+"/f", []byte("theirs"), 0o644) })
	r.says(exitProblems, "fs flush m")
	r.says(exitProblems, "status /host/m", "put /host/m/f (4B): parked (conflict)", "goosefs fs resolve --keep store /host ")
	stdout, _, code := r.run("status", "--json")
	var got mountStatus
	if err := json.Unmarshal([]byte(stdout), &got); err != nil || code != exitProblems || got.Pending.Parked != 1 || got.Pending.Stuck[0].Path != "/host/m/f" || got.Usage.Size == 0 {
		t.Errorf("exit %d, %v: %s", code, err, stdout)
	}
	r.says(0, "fs resolve --keep goosefs .")
	r.says(0, "fs flush .")
	r.says(0, "status")
}

func TestStatusNamesCacheOnlyFiles(t *testing.T) {
	r := newRealStage(t, rolestest.Options{})
	r.withHostMount()
	w, err := r.fs.CreateFile(t.Context(), "/m/f", client.CreateOptions{Type: client.MustCache})
	if err == nil {
		err = w.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	r.says(0, "status", `"/host/m/f"`, "goosefs fs persist /host/m")
	r.env.mounts.List = func() ([]HostMount, error) { return []HostMount{{Point: "/host", Mounted: true, Cluster: true}}, nil }
	r.says(0, "status", `"/m/f"`, "goosefs fs persist /m")
}

func TestStatusOfMountsWithoutFigures(t *testing.T) {
	for _, c := range []struct {
		mount        HostMount
		statfs       error
		code, chosen int // exit codes without and with the mount point
		says         string
	}{
		{HostMount{Mounted: true}, syscall.ENOTCONN, 1, 1, "has died, so changes may not have reached"},
		{HostMount{Folder: "/cache/b"}, nil, 1, 1, "keep /cache/b"},
		{HostMount{Mounted: true}, syscall.EACCES, 0, 1, "as the user who mounted it"},
		{HostMount{Mounted: true, Cluster: true}, nil, 0, 0, "are the cluster's"},
		{HostMount{Mounted: true, Folder: "/cache/b", PID: 7}, nil, 1, 1, "read /cache/b/mount.log"},
	} {
		s := newStage()
		c.mount.Point = "/host"
		s.env.statfs = func(context.Context, string) error { return c.statfs }
		s.env.mounts.List = func() ([]HostMount, error) { return []HostMount{c.mount}, nil }
		s.env.mounts.Open = func(string) (*client.FS, error) { return nil, errors.New("no socket") }
		stdout, _, code := s.run("status")
		_, _, chosen := s.run("status", "/host")
		if code != c.code || chosen != c.chosen || !strings.Contains(stdout, c.says) {
			t.Errorf("%+v: exit %d and %d:\n%s", c, code, chosen, stdout)
		}
	}
}

func TestStatusOfABacklog(t *testing.T) {
	for says, b := range map[string]client.Backlog{
		"GOOSEFS_CONF_DIR='/my cache' goosefs fs resolve --keep goosefs /   # tries": {
			Mounts: []client.MountBacklog{{Changes: 1, Parked: 1}}, Changes: []client.LoggedChange{{Path: "/f", Parked: "refused"}},
		},
		"again, or run: GOOSEFS_CONF_DIR='/my cache' goosefs fs resolve --keep store /f   # drops it; the source stays as it is]": {
			Mounts: []client.MountBacklog{{Changes: 2, Parked: 2}}, Changes: []client.LoggedChange{{Path: "/e", Parked: "conflict"}, {Path: "/f", Parked: "lost"}},
		},
		"do not reach the source: timeout": {Mounts: []client.MountBacklog{{Changes: 1, Failing: 1, Reason: "timeout"}}},
	} {
		var st mountStatus
		st.addBacklog(HostMount{Point: "/host", Folder: "/my cache"}, b)
		if text := fmt.Sprint(st.Problem, st.Remedy); !strings.Contains(text, says) {
			t.Errorf("%s, want %q", text, says)
		}
	}
	u := usageOfMount([]client.Worker{{Live: true, Traffic: wire.Hits{Read: 20, Misses: 10}, Tiers: []client.Tier{{Quota: 9, Used: 4}}}}, wire.Hits{Read: 20})
	if *u.HitRatio != 0.75 || u.Used != 4 || u.Size != 9 {
		t.Errorf("%+v, hit ratio %v", u, *u.HitRatio)
	}
}

func TestStatusNamesDiskErrors(t *testing.T) {
	for state, want := range map[string]string{"damaged": "/c is on a damaged disk: why", "failed": "/c is on a failed disk: why", "slow": ""} {
		var st mountStatus
		if st.addDisks([]client.Worker{{Live: true, Disks: []*clusterpb.WorkerHealth_Disk{{Path: "/c", State: state, Detail: "why"}}}}); st.Problem != want {
			t.Errorf("%q, want %q", st.Problem, want)
		}
	}
}

func TestStatusNamesAFailingSource(t *testing.T) {
	var st mountStatus
	st.addSource([]*clusterpb.Fault{
		{Kind: "costly_refresh", Problem: "A hint: none."},
		{Kind: "source", Problem: "The source of /m (s3://b/) fails the reads of worker h:1: dial: refused."},
	})
	if st.Problem != "the source fails: dial: refused" {
		t.Error(st.Problem)
	}
}
