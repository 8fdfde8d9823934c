package hosts

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"goosefs/internal/wire"
	"goosefs/internal/wire/pb"
	"goosefs/test/calls"
	"goosefs/test/need"
	"goosefs/test/wait"
)

// TestEveryPortAsEveryCaller starts goosefs in each way, with default settings. Then callers who do not run it try each RPC and each route at each
// socket that listens. They get what [callersOfCluster] says, and nothing where goosefs serves one user. No answer has a secret, and nothing changes.
// A new socket, RPC or route fails the test until it is listed: here, in test/calls, or in routes_test.go.
func TestEveryPortAsEveryCaller(t *testing.T) {
	need.Root(t)
	need.Installed(t, "ip", "ss", "nsenter", "setpriv")
	need.Mount(t)
	t.Parallel()
	goosefs, all := programUnderTest(t), surface{calls.All(t), webRoutes(t), s3Routes(t)}
	for name, way := range map[string]struct {
		hosts string // and the stranger's
		try   func(*sweep)
	}{
		"foreground":   {"m1 m2 m3 " + namedHost, func(s *sweep) { s.cluster(false) }},
		"token":        {"m1 m2 m3 " + namedHost, func(s *sweep) { s.cluster(true) }},
		"local":        {"m1", (*sweep).local},
		"up":           {"m1", (*sweep).up},
		"mount":        {"m1", (*sweep).mount},
		"run":          {"m1", (*sweep).runOnOneHost},
		"run-s3":       {"m1", (*sweep).runWithS3},
		"run-on-hosts": {"m1 m2", (*sweep).runOnTwoHosts},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			way.try(newSweep(t, all, goosefs, append(strings.Fields(way.hosts), strangeHost)))
		})
	}
}

// secret is in each name, file and key that no caller may learn.
const secret = "confidential"

// newSweep boots hosts that have the program, and a private folder at /in/data.
func newSweep(t *testing.T, all surface, goosefs string, hosts []string) *sweep {
	files := t.TempDir()
	if err := command("sh", "-ec", fmt.Sprintf(`cd "$0"; chmod 755 .; ln -L "$1" goosefs || cp "$1" goosefs; mkdir -m 700 data; echo x >data/x; echo %s >data/%[1]s`, secret), files, goosefs); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for _, host := range hosts {
			if log, _ := os.ReadFile(filepath.Join(files, host+".log")); t.Failed() && len(log) > 0 {
				t.Logf("%s:\n%s", host, log[max(0, len(log)-1500):])
			}
		}
	})
	s := &sweep{site: newSite(t, files, bare, hosts...), surface: all, secrets: []string{secret, "PRIVATE KEY"}, target: calls.Target{Dir: "/data", File: "/data/x", ID: 1 << 24}}
	for _, host := range hosts {
		s.run(host, "ln -s /in/goosefs /usr/local/bin; mkdir /mnt/data /mnt/disk1 /mnt/goosefs")
	}
	return s
}

// start runs a command until its host ends.
func (s *sweep) start(host, line string) {
	s.t.Helper()
	s.run(host, fmt.Sprintf("cd; setsid %s >>/in/%s.log 2>&1 </dev/null &", line, host))
}

// Patterns for the sockets that several ways have.
const (
	clusterRecord = `@goosefs-cluster/.*`
	mountRecord   = `@goosefs-mounts/.*`
	activity      = `@goosefs/activity/.*`
	notifications = `@goosefs-\d+-\d+`
	shortCircuit  = `/.*/socket`
	tasks         = `@goosefs-run-0-\w+`
	tasksLock     = tasks + `-lock`
	privatePorts  = `/.*/sockets/127.0.0.1:920[023]`
)

// cluster runs the README's lines and a proxy. With a token they are what goosefs join runs.
func (s *sweep) cluster(token bool) {
	lines := append(fromReadme(s.t, `(?m)^    (goosefs master .*)\n    (goosefs worker .*)\n    (goosefs fuse .*)$`), "goosefs proxy --masters m1,m2,m3")
	lines[0] += " --unverified-networks " + addresses[namedHost]
	listed := []listing{
		{`.*:9200`, masterPort, 3}, {`.*:9202`, journalPort, 3}, {`.*:9203`, workerPort, 3}, {`.*:9201`, consolePort, 3}, {`.*:9204`, webPort, 3}, {`.*:9211`, s3Port, 3},
		{clusterRecord, record, several}, {mountRecord, record, 3}, {activity, hangsUp, 3}, {notifications, mute, 3}, {shortCircuit, hangsUp, 3},
	}
	flags, hosts := "", []string{"m1", "m2", "m3"}
	if token {
		s.secrets = append(s.secrets, s.run("m1", "goosefs token >/in/token; cat /in/token"))
		flags, listed = " --token-file /in/token", append(listed, listing{`@goosefs-vouchers/.*`, vouchers, several})
	}
	for _, line := range lines {
		for _, host := range hosts {
			name := strings.Join(strings.Fields(line)[:2], " ")
			s.start(host, strings.Replace(line, name, name+flags, 1))
		}
	}
	sockets := s.listeners(listed)
	for _, l := range sockets {
		if l.serves == webPort || l.serves == consolePort {
			wait.Until(s.t, l.String()+" is ready", func() bool {
				code, _, _ := s.request(caller{host: l.host}, l, route{request: "GET /readyz"}, http.Header{})
				return code == http.StatusOK
			})
		}
	}
	s.run("m1", strings.ReplaceAll(`mkdir /in/public; goosefs fs mount --option fs.s3a.secret.key=SECRET /public /in/public
goosefs fs mkdir /private/x; goosefs fs chmod 700 /private; goosefs fs chown alice /private
goosefs fs mount /private/SECRET /in/data; goosefs fs load /private/SECRET; goosefs fs pin /private/SECRET/SECRET; goosefs fs cat /private/SECRET/SECRET`, "SECRET", secret))
	key := regexp.MustCompile(`(?s)KEY_ID=(\S+).*ACCESS_KEY=(\S+)`).FindStringSubmatch(s.run("m1", "goosefs accesskey issue root"))
	if key == nil {
		s.t.Fatal("goosefs accesskey issue prints no key")
	}
	s.keyID, s.secrets = key[1], append(s.secrets, key[2])

	leader := s.run("m1", `goosefs fs masterInfo | sed -n 's/^current leader master: \(.*\):9200/\1/p'`)
	others := slices.DeleteFunc(hosts, func(host string) bool { return host == leader })
	root, err := caller{host: leader, claim: "root"}.dialRPC(s, wire.HostPort(addresses[leader], 9200))
	if err != nil {
		s.t.Fatal(err)
	}
	defer root.Close()
	file, err := pb.NewFileSystemMasterClientServiceClient(root).GetStatus(s.t.Context(), &pb.GetStatusPRequest{Path: new("/private/" + secret + "/" + secret)})
	if err != nil {
		s.t.Fatal(err)
	}
	s.target = calls.Target{Dir: "/private", File: "/private/x", ID: file.GetFileInfo().GetFileId(), Number: file.GetFileInfo().GetFileId()}

	callers := callersOfCluster(leader, others[0])
	if token {
		callers = append(callers, caller{name: "a user with her voucher", may: user, host: others[0], uid: otherUser, claim: "root", tls: true, voucher: s.voucher(others[0], sockets)})
	}
	s.tryAll(callers, slices.DeleteFunc(sockets, func(l listener) bool { return l.host == others[1] }), // one follower is like the other
		"goosefs fs masterInfo; goosefs fs mount | cut -d'(' -f1; goosefs fs ls -R / | sed 's/ *[0-9]*%//'; goosefs accesskey list; goosefs fs cat /private/"+secret+"/"+secret)
	s.refusesUser(leader, "ls /mnt/goosefs/private")
}

// private tries what serves only its own user, who is root here.
func (s *sweep) private(state string, listed ...listing) {
	s.t.Helper()
	s.eventually("m1", state)
	var callers []caller
	for _, host := range slices.Sorted(maps.Keys(s.inits)) {
		c := caller{name: "a user of " + host, host: host, uid: otherUser}
		if host == strangeHost {
			c.name, c.uid = "a stranger", 0
		}
		callers = append(callers, c, c.withTLS())
	}
	s.tryAll(callers, s.listeners(listed), state)
}

func (s *sweep) refusesUser(host, line string) {
	s.t.Helper()
	s.refuses(host, fmt.Sprintf("setpriv --reuid %d --regid %[1]d --clear-groups %s", otherUser, line), "Permission denied")
}

func (s *sweep) local() {
	s.start("m1", "goosefs local --proxy")
	s.eventually("m1", "grep 'goosefs serves' /in/m1.log")
	s.run("m1", "goosefs fs mount /data /in/data")
	s.private("goosefs fs ls -R /; goosefs accesskey list",
		listing{`.*:9200`, masterPort, 1}, listing{`.*:9202`, journalPort, 1}, listing{`.*:9203`, workerPort, 1}, listing{`.*:9201`, consolePort, 1}, listing{`.*:9211`, s3Port, 1},
		listing{clusterRecord, hangsUp, 1}, listing{shortCircuit, hangsUp, 1})
}

func (s *sweep) up() {
	s.start("m1", "goosefs up --proxy --read 0")
	s.eventually("m1", "grep 'runs until Ctrl-C' /in/m1.log")
	s.target.Dir = "/hbase"
	s.private("cd; goosefs fs ls -R /; goosefs accesskey list",
		listing{`.*:26000`, masterPort, 3}, listing{`.*:26002`, journalPort, 3}, listing{`.*:26003`, workerPort, 3}, listing{`.*:26001`, consolePort, 3},
		listing{`.*:2600[45]`, webPort, 4}, listing{`.*:26006`, s3Port, 1}, listing{`.*:26080`, webPort, 1}, // the last has the sample
		listing{clusterRecord, hangsUp, several}, listing{mountRecord, hangsUp, 1}, listing{activity, hangsUp, 1}, listing{notifications, mute, 1}, listing{shortCircuit, hangsUp, 3})
}

// mounted is the state of a mount at /mnt/data.
const mounted = "cat /mnt/data/x; ls -l /mnt/data"

func (s *sweep) mount() {
	s.run("m1", "chmod 755 /in/data; goosefs mount /in/data /mnt/data -o rw")
	s.private(mounted, listing{privatePorts, hangsUp, 3}, listing{`/.*/sockets/127.0.0.1:9201`, hangsUp, 1}, listing{activity, hangsUp, 1}, listing{notifications, mute, 1}, listing{shortCircuit, hangsUp, 1})
	s.refusesUser("m1", "ls /mnt/data")
}

func (s *sweep) runOnOneHost() {
	s.run("m1", "chmod 755 /in/data")
	s.start("m1", "goosefs run /in/data /mnt/data -o rw -- sleep infinity")
	s.private(mounted, listing{privatePorts, hangsUp, 3}, listing{tasks, hangsUp, 1}, listing{tasksLock, mute, 1}, listing{activity, hangsUp, 1}, listing{notifications, mute, 1}, listing{shortCircuit, hangsUp, 1})
	s.refusesUser("m1", "ls /mnt/data")
}

func (s *sweep) runWithS3() {
	s.keyID = "job"
	s.start("m1", "env AWS_ACCESS_KEY_ID=job AWS_SECRET_ACCESS_KEY="+secret+" goosefs run --s3 /in/data -o rw -- sh -c 'touch /in/runs; sleep infinity'")
	s.private("ls /in/runs", listing{`127.0.0.1:\d+`, s3Port, 1}, listing{privatePorts, hangsUp, 3}, listing{tasks, hangsUp, 1}, listing{tasksLock, mute, 1}, listing{shortCircuit, hangsUp, 1})
}

// runOnTwoHosts tries the first host while it waits for the second, and then both.
func (s *sweep) runOnTwoHosts() {
	const task = "env MASTER_ADDR=m1 MASTER_PORT=1 WORLD_SIZE=2 LOCAL_WORLD_SIZE=1 RANK=%d goosefs run --job-dir /in/jobs /in/data /mnt/data -o rw -- sleep infinity"
	s.run("m1", "chmod 755 /in/data")
	s.start("m1", fmt.Sprintf(task, 0))
	s.private("true", listing{`\*:\d+`, hubPort, 1}, listing{tasks, hangsUp, 1}, listing{tasksLock, mute, 1})
	s.start("m2", fmt.Sprintf(task, 1))
	s.eventually("m2", mounted)
	s.private(mounted, listing{`10\..*:\d+`, rpcPort, 4}, listing{tasks, hangsUp, 2}, listing{tasksLock, mute, 2},
		listing{mountRecord, record, 2}, listing{activity, hangsUp, 2}, listing{notifications, mute, 2}, listing{shortCircuit, hangsUp, 2})
	s.refusesUser("m2", "ls /mnt/data")
}
