package hosts

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"goosefs/test/wait"
)

// fromManual returns the first block of docs/reference/installation.md that has a text, from the line with that text on.
func fromManual(t *testing.T, text string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/reference/installation.md")
	if err != nil {
		t.Fatal(err)
	}
	block := regexp.MustCompile(`(?m)^    ` + regexp.QuoteMeta(text) + `.*\n(    .*\n)*`).Find(page)
	if block == nil {
		t.Fatalf("docs/reference/installation.md has no line %q", text)
	}
	return strings.ReplaceAll("\n"+string(block), "\n    ", "\n")
}

// TestFromOneHostToThree follows docs/reference/installation.md: the package starts a cluster on each host, and the properties for several hosts make one
// of them. It has the namespace of the host that was in use, also without that host.
func TestFromOneHostToThree(t *testing.T) {
	hosts := []string{"m1", "m2", "m3"}
	s := bootWithPackage(t, nil, hosts...)
	for _, host := range hosts {
		s.run(host, "rm -f /var/lib/man-db/auto-update; dpkg -i /in/goosefs.deb")
		s.run(host, fromManual(t, "systemctl enable --now goosefs-master"))
	}
	s.run("m2", "goosefs fs mkdir /before")
	properties := fromManual(t, "goosefs.master.embedded.journal.addresses=")
	for _, host := range hosts {
		s.run(host, "cat >> /etc/goosefs/goosefs-site.properties <<'END'"+properties+"END")
		s.run(host, fromManual(t, "systemctl restart --no-block goosefs-master"))
	}
	for _, host := range hosts {
		for _, step := range [][2]string{
			{"goosefs fs masterInfo -Dgoosefs.master.rpc.addresses=" + host + ":9200", `(?s)leader master: m\d:9200.*m1:9200, m2:9200, m3:9200`},
			{"systemctl is-active goosefs-master goosefs-worker", `^active\nactive$`},
			{"goosefs fsadmin doctor masters", `All masters are in working state`},
			{"goosefs fsadmin report", `Live Workers: 3`},
		} {
			want := regexp.MustCompile(step[1])
			wait.NoError(t, host+": "+step[0], func() error {
				if out := s.try(host, step[0]); !want.MatchString(out) {
					return fmt.Errorf("want %s in:\n%s\n%s", want, out, s.try(host, "journalctl -u 'goosefs-*' --no-pager -n 40"))
				}
				return nil
			})
		}
	}
	wait.Until(t, "all masters name one leader", func() bool {
		return s.try("m1", "for m in m1 m2 m3; do goosefs fs masterInfo -Dgoosefs.master.rpc.addresses=$m:9200; done | grep 'leader master: m' | uniq -c | awk '{print $1}'") == "3"
	})
	s.run("m1", "ls /var/lib/goosefs/journal.aside-*/log-* /var/lib/goosefs/metastore.aside-*/metastore.db")
	s.cut("m2")
	wait.Until(t, "the others serve the namespace", func() bool { return s.on("m3", "goosefs fs ls -d /before").Run() == nil })
}
