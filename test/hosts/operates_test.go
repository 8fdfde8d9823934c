package hosts

import (
	"strings"
	"testing"

	"goosefs/test/wait"
)

// operates does what docs/operate/operations.md says, on hosts that run a cluster: m1, m2 and m3 have masters and workers.
func (s *site) operates(t *testing.T) {
	const site = "/etc/goosefs/goosefs-site.properties"
	all := []string{"m1", "m2", "m3"}
	says := func(host, line, want string) {
		t.Helper()
		if out := s.run(host, line); !strings.Contains(out, want) {
			t.Errorf("%s: %s says\n%s\nwant %q", host, line, out, want)
		}
	}
	logs := func(host, unit, want string) {
		t.Helper()
		wait.Until(s.t, unit+" of "+host+" logs "+want, func() bool { return strings.Contains(s.try(host, "journalctl --no-pager -u "+unit), want) })
	}
	well := func(what string) {
		t.Helper()
		wait.Until(s.t, "all is well after "+what, func() bool { _, err := s.on("m1", "goosefs fsadmin doctor").Output(); return err == nil })
	}
	well("the start")

	// Configure
	says("m1", "goosefs getConf --source", "goosefs.master.rpc.addresses=")
	says("m1", "goosefs getConf --master goosefs.master.hostname", "m")
	s.run("m1", "goosefs validateConf; cp "+site+" /root/before; printf 'goosefs.logs.level=debug\\ngoosefs.worker.tieredstore.level0.dirs.quota=300MB\\ngoosefs.worker.rpc.port=1\\n' >> "+site)
	s.run("m1", "systemctl reload goosefs-master goosefs-worker")
	logs("m1", "goosefs-master", "level=DEBUG was=INFO")
	logs("m1", "goosefs-worker", "restart=[goosefs.worker.rpc.port]")
	wait.Until(s.t, "the quota is another", func() bool { return strings.Contains(s.try("m1", "goosefs fsadmin report capacity"), "300.00MB") })
	s.run("m1", "echo goosefs.logs.level=loud >> "+site+"; systemctl reload goosefs-worker")
	logs("m1", "goosefs-worker", "cannot reload the configuration")
	s.run("m1", "cp /root/before "+site+"; systemctl reload goosefs-master goosefs-worker; goosefs logLevel --target workers --level info; systemctl reload goosefs-dataset")

	// Replace
	says("m1", "goosefs fsadmin journal quorum info -domain MASTER", "AVAILABLE")
	s.run("m1", "goosefs fsadmin journal quorum elect -address m1:9202")
	s.run("m1", "goosefs fsadmin journal quorum remove -domain MASTER -address m3:9202")
	s.run("m3", "systemctl stop goosefs-master; goosefs fsadmin journal rejoin; systemctl start --no-block goosefs-master")
	wait.Until(s.t, "m3 is a member", func() bool { // it may have joined by itself
		out := s.try("m1", "goosefs fsadmin journal quorum add -domain MASTER -address m3:9202")
		return strings.Contains(out, "Added") || strings.Contains(out, "is already a member")
	})
	well("m3 came back")
	s.run("m2", "systemctl stop goosefs-master; rm -r /var/lib/goosefs/journal /var/lib/goosefs/metastore; systemctl start goosefs-master")
	well("m2 lost its disk")
	for _, host := range all {
		wait.Until(s.t, "the master of "+host+" is active", func() bool { return s.try(host, "systemctl is-active goosefs-master") == "active" })
	}

	// Back up, troubleshoot
	says("m1", "goosefs fsadmin backup /var/lib/goosefs/backups", "Backup URI")
	says("m1", "goosefs collectInfo /root/info; tar tzf /root/info/*.tar.gz", "logs/journal.log")
	says("m1", "journalctl -u 'goosefs-*' -p warning --no-pager", "cannot reload")
	says("m1", "goosefs fs persist /; goosefs fsadmin report lost", "Lost files: 0")
	says("m1", "goosefs fs distributedLoad --replication 2 --bandwidth 100MB /data", "")
	says("m1", "goosefs fs explain /data/file", "")
	well("all of it")
}
