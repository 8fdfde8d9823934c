package hosts

import (
	"flag"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"goosefs/test/program"
	"goosefs/test/wait"
)

var packages = flag.String("packages", "", "the folder with the packages, as make packages writes it")

const dataset = `apiVersion: data.fluid.io/v1alpha1
kind: Dataset
metadata: {name: shared}
spec: {mounts: [{mountPoint: "http://10.213.8.14:8000/", name: data}]}
`

const runtimeManifest = `apiVersion: data.fluid.io/v1alpha1
kind: GooseFSRuntime
metadata: {name: shared}
spec:
  replicas: 3
  tieredstore: {levels: [{mediumtype: HDD, path: /mnt/disk1, quota: 200M, high: "0.8", low: "0.7"}]}
  master: {replicas: 3}
`

const mount = "goosefs-fuse@mnt-goosefs"

// load is programs that read and write until /run/load-end is there. Nothing is read from the kernel's cache.
const load = `
repeat() {
	name=$1
	shift
	while [ ! -e /run/load-end ]; do
		if "$@" 2>/run/load-said; then
			echo >>"/run/load-$name"
		else
			echo "$(date +%T) $name: $(cat /run/load-said)" >>/run/load-failed
		fi
		sleep 0.1
	done
}
call() { goosefs fs cat /data/file | cmp - /srv/web/file; }
mount() { dd if=/mnt/goosefs/data/file iflag=direct bs=1M status=none | cmp - /srv/web/file; }
change() { goosefs fs mkdir /made && goosefs fs mv /made /moved && goosefs fs rm -R /moved; }
repeat call call &
repeat mount mount &
repeat change change &
wait
`

// bootWithPackage boots the hosts, with the package and more files at /in.
func bootWithPackage(t *testing.T, more map[string]string, hosts ...string) *site {
	t.Helper()
	if *packages == "" {
		t.Skip("it boots four hosts: make test STEPS=systemd")
	}
	t.Parallel()
	files := t.TempDir()
	found, err := filepath.Glob(filepath.Join(*packages, "goosefs_*_amd64.deb"))
	if err != nil || len(found) != 1 {
		t.Fatalf("packages: %v, %v", found, err)
	}
	deb, err := os.ReadFile(found[0])
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]string{"goosefs.deb": string(deb)}
	maps.Copy(all, more)
	for name, text := range all {
		if err := os.WriteFile(filepath.Join(files, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	_, err = os.Stat("/lib/systemd/systemd")
	program.Need(t, err)
	return newSite(t, files, withSystemd, hosts...)
}

// TestHosts installs the package and what goosefs systemd render writes on four hosts. The dataset is there for programs; a
// second installation disturbs nothing; what is killed or stuck comes back; what docs/operate/operations.md says works;
// programs read and write while each host goes away, comes back and is upgraded; and purging the package leaves the data.
func TestHosts(t *testing.T) {
	s := bootWithPackage(t, map[string]string{"dataset.yaml": dataset, "runtime.yaml": runtimeManifest, "load": load}, "m1", "m2", "m3", "h1")
	s.run("h1", "mkdir /srv/web; head -c 20000000 /dev/urandom > /srv/web/file; systemd-run --working-directory=/srv/web python3 -m http.server 8000")
	for host := range s.inits {
		s.run(host, "rm -f /var/lib/man-db/auto-update; dpkg -i /in/goosefs.deb") // or each host indexes all manual pages
	}
	s.run("h1", "grep -q com/qcloud/cos/goosefs/hadoop/FileSystem.class /usr/share/java/goosefs-hadoop.jar")
	s.run("m1", "cd /in; goosefs systemd render -f dataset.yaml -f runtime.yaml --masters m1,m2,m3 --workers m1,m2,m3 --mounts h1 --out cluster")
	for _, host := range []string{"h1", "m2", "m3"} {
		s.run(host, "echo "+s.run("m1", "tar cz -C /in cluster/"+host+" | base64 -w0")+" | base64 -d | tar xz -C /in")
	}
	s.run("m1", "/in/cluster/m1/install")
	if state := s.try("m1", "systemctl is-active goosefs-master"); state != "activating" {
		t.Errorf("one of three masters is %s", state)
	}
	for _, host := range []string{"h1", "m2", "m3"} {
		s.run(host, "/in/cluster/"+host+"/install")
	}
	same := func() bool { return s.try("h1", "cmp /srv/web/file /mnt/goosefs/data/file && echo same") == "same" }
	wait.Until(s.t, "the dataset is in the mount", same)
	for _, host := range []string{"m1", "m2", "m3"} {
		wait.Until(s.t, "all units of "+host+" are active", func() bool {
			return s.try(host, "systemctl is-active goosefs-master goosefs-worker") == "active\nactive"
		})
	}

	processes := "systemctl show -p MainPID --value goosefs-master goosefs-worker"
	before := s.run("m1", processes)
	s.run("m1", "/in/cluster/m1/install")
	if now := s.run("m1", processes); now != before {
		t.Errorf("a second installation restarted something: %s, then %s", before, now)
	}
	s.comesBack()
	s.operates(t)
	s.run("h1", "systemd-run --unit=load sh /in/load")
	for _, host := range []string{"m1", "m2", "m3"} {
		s.cut(host)
		s.goesOn("without " + host)
		s.rejoin(host)
		s.goesOn("with " + host + " again")
	}
	for _, host := range []string{"m1", "m2", "m3"} {
		before = s.run(host, processes)
		s.run(host, "dpkg -i /in/goosefs.deb") // as an upgrade does
		wait.Until(s.t, host+" runs the upgraded program", func() bool {
			now := s.try(host, processes)
			return now != before && s.try(host, "systemctl is-active goosefs-master goosefs-worker") == "active\nactive"
		})
		s.goesOn("with " + host + " upgraded")
	}
	s.run("h1", "touch /run/load-end")
	s.run("h1", "systemctl stop "+mount+"; ! findmnt -t fuse.goosefs-fuse /mnt/goosefs")
	s.refuses("h1", "mkdir /mnt/goosefs/logs", "not permitted|Read-only")
	s.run("h1", "dpkg --purge goosefs < /dev/null; mkdir /mnt/goosefs/logs")
	s.run("m3", "dpkg --purge goosefs < /dev/null; ! systemctl is-active goosefs-master; ls /var/lib/goosefs/journal /mnt/disk1/default/shared")
}

// cut takes a host away at once: to the others it is silent.
func (s *site) cut(host string) {
	s.t.Helper()
	if err := command("ip", "-n", s.network, "link", "set", host, "down"); err != nil {
		s.t.Fatal(err)
	}
	s.run(host, "systemctl kill -s KILL goosefs-master goosefs-worker; systemctl stop goosefs-master goosefs-worker")
}

// rejoin brings a host back.
func (s *site) rejoin(host string) {
	s.t.Helper()
	if err := command("ip", "-n", s.network, "link", "set", host, "up"); err != nil {
		s.t.Fatal(err)
	}
	s.run(host, "systemctl reset-failed; systemctl start goosefs-master goosefs-worker")
}

// goesOn returns when each program of the load has done its work twice more. None may have failed.
func (s *site) goesOn(when string) {
	s.t.Helper()
	const counts = "cat /run/load-failed 2>/dev/null >&2; wc -l /run/load-call /run/load-mount /run/load-change"
	const more = `touch /run/load-call /run/load-mount /run/load-change
for name in call mount change; do had=$(wc -l </run/load-$name); while [ $(wc -l </run/load-$name) -lt $((had + 2)) ]; do sleep 0.1; done; done`
	s.run("h1", "timeout 90 sh -c '"+more+"' || { "+counts+"; echo stuck "+when+"; exit 1; }")
	if failed := s.try("h1", "cat /run/load-failed"); !strings.Contains(failed, "No such file") {
		s.t.Errorf("%s: %s", when, failed)
		s.run("h1", "rm /run/load-failed")
	}
}

// comesBack kills processes, and stops one so that it is stuck.
func (s *site) comesBack() {
	t := s.t
	t.Helper()
	s.run("h1", "kill -KILL $(systemctl show -p MainPID --value "+mount+")")
	s.run("m2", "kill -KILL $(systemctl show -p MainPID --value goosefs-master)")
	wait.Until(s.t, "what was killed is active", func() bool {
		return s.try("h1", "systemctl is-active "+mount)+s.try("m2", "systemctl is-active goosefs-master") == "activeactive"
	})
	s.run("m2", "mkdir -p /run/systemd/system/goosefs-worker.service.d; printf '[Service]\nWatchdogSec=1\n' > /run/systemd/system/goosefs-worker.service.d/w.conf; "+
		"systemctl daemon-reload; systemctl restart goosefs-worker; kill -STOP $(systemctl show -p MainPID --value goosefs-worker)")
	wait.Until(s.t, "the watchdog notices", func() bool {
		return strings.Contains(s.try("m2", "journalctl -u goosefs-worker --no-pager"), "Watchdog timeout")
	})
	s.run("m2", "kill -CONT $(systemctl show -p MainPID --value goosefs-worker)") // the signal that ends it waits
	wait.Until(s.t, "the worker is active again", func() bool {
		return s.try("m2", "systemctl show -p NRestarts --value goosefs-worker; systemctl is-active goosefs-worker") == "1\nactive"
	})
}
