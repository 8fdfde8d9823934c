package snapshots

import (
	"cmp"
	"encoding/json"
	"encoding/xml"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/host"
	"goosefs/test/azurite"
	"goosefs/test/program"
	"goosefs/test/rolestest"
	"goosefs/test/s3test"
	"goosefs/test/ufstest"
	"goosefs/ufs"
	"goosefs/ufs/scheme"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/lifecycle"
)

var storesProgram = flag.String("stores", "", "run TestRealStores, and check the stores with this `program`")

// TestRealStores runs the suites and an undelete on Ceph and MinIO, and writes what goosefs check finds of five stores into the manual.
func TestRealStores(t *testing.T) {
	if *storesProgram == "" {
		t.Skip("needs Ceph and MinIO: make test-stores")
	}
	versitygw := func(t testing.TB) *s3test.Gateway { return s3test.Start(t, true) }
	stores := []struct {
		name      string
		start     func(testing.TB) *s3test.Gateway
		versioned bool
		suites    bool // no other test runs them on this store. The others fail with versioning, which the table shows
	}{
		{"versitygw", versitygw, false, false}, {"versitygw, versioned", versitygw, true, false},
		{"MinIO, versioned", startMinIO, true, true}, {"Ceph, versioned", startCeph, true, true},
		{"SeaweedFS", s3test.StartSeaweedFS, false, false}, {"SeaweedFS, versioned", s3test.StartSeaweedFS, true, false}, {"Azurite", nil, false, false},
	}
	found := map[string][]ufs.Finding{}
	for _, store := range stores {
		t.Run(store.name, func(t *testing.T) {
			if store.start == nil {
				server := azurite.Start(t)
				owner := server.Container(t)
				found[store.name] = check(t, "az://"+owner.Name, map[string]string{"goosefs.underfs.azure.connection.string": server.ConnectionString()})
				wantNoFailure(t, found[store.name])
				if left := owner.Blobs(t, ""); len(left) > 0 {
					t.Errorf("the check has left %v", slices.Collect(maps.Keys(left)))
				}
				return
			}
			g := store.start(t)
			b := bucket{g, t, g.Bucket(t)}
			patiently(t, func() error { return g.Put(t.Context(), b.name, "first", ufstest.Bytes(1<<20)) })
			if store.versioned {
				b.enableVersioning()
			}
			if found[store.name] = check(t, "s3://"+b.name, b.options()); store.versioned && !store.suites {
				return
			}
			wantNoFailure(t, found[store.name])
			left := minio.ListObjectsOptions{Prefix: ufs.CheckDirPrefix, Recursive: true, WithVersions: strings.HasPrefix(store.name, "MinIO")} // the library cannot read Ceph's
			for o := range g.Owner.ListObjectsIter(t.Context(), b.name, left) {
				t.Errorf("the check has left %s: %v", o.Key, o.Err)
			}
			if store.suites {
				t.Run("Undelete", func(t *testing.T) { undelete(t, bucket{g, t, b.name}) })
				runSuites(t, bucket{g, t, g.Bucket(t)})
			}
		})
	}
	if t.Failed() || len(found) < len(stores) {
		return
	}
	table := "| store | warnings | failed |\n|---|---|---|\n"
	for _, store := range stores {
		by := map[ufs.FindingStatus][]string{}
		for _, f := range found[store.name] {
			if f.Status == ufs.CheckWarning {
				f.Name += "`: " + f.Detail
			} else {
				f.Name += "`"
			}
			by[f.Status] = append(by[f.Status], "`"+f.Name)
		}
		table += fmt.Sprintf("| %s | %s | %s |\n", store.name, strings.Join(by[ufs.CheckWarning], "<br>"), cmp.Or(strings.Join(by[ufs.CheckFailed], ", "), "none"))
	}
	t.Logf("docs/reference/buckets.md sums up these findings:\n%s", table)
}

func check(t *testing.T, uri string, options map[string]string, flags ...string) []ufs.Finding {
	args := append([]string{"check", uri, "--json"}, flags...)
	for name, value := range options {
		args = append(args, "--option", name+"="+value)
	}
	began := time.Now()
	out, _ := exec.Command(*storesProgram, args...).Output() // it fails with a check
	var report struct{ Checks []ufs.Finding }
	must(t, json.Unmarshal(out, &report))
	for _, f := range report.Checks {
		if f.Status != ufs.CheckPassed {
			t.Logf("%s %s: %s", f.Name, f.Status, f.Detail)
		}
	}
	t.Logf("%d checks in %v", len(report.Checks), time.Since(began).Round(time.Second))
	return report.Checks
}

func wantNoFailure(t *testing.T, found []ufs.Finding) {
	if slices.ContainsFunc(found, func(f ufs.Finding) bool { return f.Status == ufs.CheckFailed }) {
		t.Error("a check has failed")
	}
}

func runSuites(t *testing.T, b bucket) {
	folders := 0
	open := func(t *testing.T) ufstest.Fixture {
		folders++
		prefix, options := fmt.Sprint("set ", folders), b.options()
		options["goosefs.underfs.s3.upload.part.size"] = "5MB"
		f := s3test.Hands(b.Owner, b.name, prefix+"/")
		var err error
		f.UFS, _, err = scheme.Open("s3://"+b.name+"/"+prefix, options)
		must(t, err)
		return f
	}
	t.Run("Suite", func(t *testing.T) { ufstest.Run(t, open) })
	t.Run("Changer", func(t *testing.T) { ufstest.RunChanger(t, open) })
}

// undelete brings a tree back by the store's own times. A file that was deleted before stays deleted, and a newer one goes.
func undelete(t *testing.T, b bucket) {
	s, want := b.cluster(rolestest.Options{}), files{"a": "one", "hour=08%3A00/a+b": "two", "large": strings.Repeat("three", 2<<20)}
	for name, text := range want {
		must(t, s.write("/m/d/"+name, text, client.AsyncThrough))
	}
	b.put("d/earlier", "text")
	must(t, b.remove(t.Context(), "d/earlier"))
	s.says(0, "fs flush /m")
	time.Sleep(1100 * time.Millisecond) // some times are in seconds
	at := conf.FormatInstant(time.Now())
	time.Sleep(1100 * time.Millisecond)
	s.says(0, "fs rm -R /m/d")
	s.says(0, "fs flush /m")
	b.put("d/later", "text")
	s.says(0, "snapshot create --at "+at+" /m/d before", "3 files")

	rule := `<LifecycleConfiguration><Rule><ID>r</ID><Status>Enabled</Status><Filter><Prefix>d/</Prefix></Filter>
		<NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration></Rule></LifecycleConfiguration>`
	rules := lifecycle.NewConfiguration()
	must(t, xml.Unmarshal([]byte(rule), rules))
	must(t, b.Owner.SetBucketLifecycle(t.Context(), b.name, rules))
	if found := check(t, "s3://"+b.name, b.options(), "--test", "lifecycleRules"); !strings.Contains(fmt.Sprint(found), "after 1 day") {
		t.Errorf("the rule is not read: %v", found)
	}
	s.says(0, "snapshot restore --delete before /m/d", "Restored 3 file(s)", "Deleted 1 file(s)")
	s.has("/m/d", want)
	for name, text := range want {
		if stored, err := b.Get(t.Context(), b.name, "d/"+name); string(stored) != text {
			t.Errorf("%s is not back in the bucket: %v", name, err)
		}
	}
}

// patiently waits for a server that takes long to start.
func patiently(t testing.TB, try func() error) {
	t.Helper()
	err := try()
	for end := time.Now().Add(3 * time.Minute); err != nil && time.Now().Before(end); err = try() {
		time.Sleep(200 * time.Millisecond)
	}
	must(t, err)
}

func launch(t testing.TB, cmd *exec.Cmd) {
	server, err := program.Launch(cmd.Path, cmd)
	must(t, err)
	t.Cleanup(func() {
		if server.Exited() {
			t.Errorf("%s has ended: %v\n%.3000s", cmd.Path, cmd.ProcessState, server.Out)
		}
		server.Kill()
	})
}

func connect(t testing.TB, g *s3test.Gateway) *s3test.Gateway {
	var err error
	g.Owner, err = minio.New(g.Endpoint, &minio.Options{Creds: credentials.NewStaticV4(g.Key, g.Secret, ""), Region: "us-east-1", MaxRetries: 1})
	must(t, err)
	patiently(t, func() error { return g.Owner.MakeBucket(t.Context(), "ready", minio.MakeBucketOptions{}) })
	return g
}

func startMinIO(t testing.TB) *s3test.Gateway {
	g := &s3test.Gateway{Endpoint: host.ReservedAddress(t), Key: "owner", Secret: "owners-secret"}
	cmd := exec.Command("../../bin/minio/bin/minio", "server", "--quiet", "--address", g.Endpoint, t.TempDir())
	cmd.Env = []string{"HOME=" + t.TempDir(), "MINIO_ROOT_USER=" + g.Key, "MINIO_ROOT_PASSWORD=" + g.Secret, "MINIO_UPDATE=off", "MINIO_BROWSER=off"}
	launch(t, cmd)
	return connect(t, g)
}

// startCeph starts a monitor, an OSD in memory, and a gateway. The user has a tenant, which shows in listings.
func startCeph(t testing.TB) *s3test.Gateway {
	const fsid = "6a0c7f0e-1b2d-4c3e-8f4a-5b6c7d8e9f00"
	dir, err := os.MkdirTemp("", "ceph") // short enough for its sockets
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	g, monitor := &s3test.Gateway{Endpoint: host.ReservedAddress(t), Key: "owner", Secret: "owners-secret"}, "v1:"+host.ReservedAddress(t)
	settings := strings.NewReplacer("DIR", dir, "; ", "\n").Replace(`[global]; fsid=` + fsid + `; mon_host=` + monitor + `; public_addr=127.0.0.1; ms_bind_msgr2=false
auth_cluster_required=none; auth_service_required=none; auth_client_required=none
run_dir=DIR; crash_dir=DIR; log_file=DIR/$name.log; mon_cluster_log_file=DIR/log; mon_data=DIR/mon; osd_data=DIR/osd; rgw_data=DIR/rgw
osd_objectstore=memstore; memstore_device_bytes=4000000000; mon_data_avail_crit=0; osd_crush_chooseleaf_type=0; osd_class_update_on_start=false; osd_crush_update_on_start=false
osd_pool_default_size=1; osd_pool_default_min_size=1; osd_pool_default_pg_num=1; osd_pool_default_pgp_num=1; paxos_propose_interval=0.05
rgw_thread_pool_size=16; rgw_frontends=beast endpoint=` + g.Endpoint + "\n")
	must(t, os.WriteFile(filepath.Join(dir, "ceph.conf"), []byte(settings), 0o644))
	for _, line := range []string{
		"mkdir mon osd rgw", "monmaptool --create --addv a [" + monitor + "] --fsid " + fsid + " map",
		"ceph-mon -i a --mkfs --monmap " + dir + "/map", "ceph-mon -f -i a", "ceph osd create", "ceph osd crush add osd.0 1 root=default",
		"ceph-osd -i 0 --mkfs", "ceph-osd -f -i 0",
		"radosgw-admin user create --tenant lab --uid u --display-name u --access-key " + g.Key + " --secret " + g.Secret, "radosgw -f",
	} {
		command := func(words ...string) *exec.Cmd {
			cmd := exec.Command(words[0], words[1:]...)
			cmd.Dir, cmd.Env = dir, []string{"PATH=/usr/sbin:/usr/bin:/bin", "CEPH_CONF=" + dir + "/ceph.conf"}
			return cmd
		}
		if strings.Contains(line, " -f") {
			launch(t, command(strings.Fields(line)...))
			continue
		}
		patiently(t, func() error { // without authentication, a client may send its command before it knows the cluster's id
			if said, err := command(strings.Fields("timeout 90 " + line)...).CombinedOutput(); err != nil {
				return fmt.Errorf("%s: %w\n%s", line, err, said)
			}
			return nil
		})
	}
	return connect(t, g)
}
