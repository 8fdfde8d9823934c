package hostcheck

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/pki"
	"goosefs/test/pkitest"
)

const gb = 1 << 30

// texts are findings as lines: check, problem.
func texts(found []Finding) string {
	var lines []string
	for _, f := range found {
		if f.Remedy == "" || f.Host == "" {
			lines = append(lines, "NO REMEDY OR HOST")
		}
		lines = append(lines, f.Check+": "+f.Problem)
	}
	return strings.Join(lines, "\n")
}

func TestFindings(t *testing.T) {
	m1, m2 := Name{Name: "m1", Addresses: []string{"10.0.0.1"}}, Name{Name: "m2", Addresses: []string{"10.0.0.2"}}
	for name, c := range map[string]struct {
		facts Facts
		want  string
	}{
		"nothing":            {Facts{Names: []Name{m1, m2}, Kernel: "6.12.1", OpenFiles: 1 << 20}, ""},
		"alone on localhost": {Facts{Names: []Name{{Name: "localhost", Addresses: []string{"127.0.0.1", "::1"}}}}, ""},
		"unknown name": {Facts{Names: []Name{m1, {Name: "m9", Error: "no such host"}, {Name: "m8"}}},
			"names: the name m9 does not resolve: no such host\nnames: the name m8 does not resolve: it has no address"},
		"Debian's own name": {Facts{Names: []Name{{Name: "w1", Addresses: []string{"127.0.1.1"}}, m1}},
			"names: it knows itself as 127.0.1.1, so its masters and workers listen on every address"},
		"a real address beside it": {Facts{Names: []Name{{Name: "w1", Addresses: []string{"127.0.1.1", "10.0.0.7"}}, m1}}, ""},
		"quota beyond the disk": {Facts{Folders: []Folder{{Property: "q", Path: "/a", Quota: 3 * gb, Disk: 1, Size: 2 * gb}}},
			"disk: the quota of /a is 3.00GB, and the disk has 2.00GB"},
		"two folders on one disk": {Facts{Folders: []Folder{{Property: "q", Path: "/a", Quota: 2 * gb, Disk: 1, Size: 3 * gb}, {Property: "q", Path: "/b", Quota: 2 * gb, Disk: 1, Size: 3 * gb}}},
			"disk: the quota of /a and /b is 4.00GB, and the disk has 3.00GB"},
		"two disks": {Facts{Folders: []Folder{{Path: "/a", Quota: 2 * gb, Disk: 1, Size: 3 * gb}, {Path: "/b", Quota: 2 * gb, Disk: 2, Size: 3 * gb}}}, ""},
		"ramfs":     {Facts{Folders: []Folder{{Path: "/a", Quota: 2 * gb}}}, ""},
		"read-only folder": {Facts{Folders: []Folder{{Property: "q", Path: "/a", Quota: 2 * gb, Error: "permission denied"}}},
			"disk: nothing can be stored in /a (q): permission denied"},
		"few files": {Facts{OpenFiles: 1024}, "files: a process may have only 1024 files open"},
		"no FUSE":   {Facts{Fuse: "open /dev/fuse: no such file or directory"}, "fuse: nothing can be mounted: open /dev/fuse: no such file or directory"},
		"backports": {Facts{Kernel: "5.14.0", Abilities: map[string]bool{"FUSE resend": true}}, ""},
		"a filter":  {Facts{Kernel: "6.12.0", Abilities: map[string]bool{"cachestat": false}}, "kernel: without cachestat, reads from the cache take a little more CPU time"},
	} {
		c.facts.Host = "w1"
		if got := texts(c.facts.Findings()); got != c.want {
			t.Errorf("%s: found\n%s\nwant\n%s", name, got, c.want)
		}
	}
}

func TestClocks(t *testing.T) {
	sent := time.UnixMilli(1_000_000)
	answer := func(host string, ahead, took time.Duration) Answer {
		return Answer{Facts{Host: host, TimeMs: sent.Add(took/2 + ahead).UnixMilli()}, sent, sent.Add(took)}
	}
	for name, c := range map[string]struct {
		answers []Answer
		want    string
	}{
		"none":                 {nil, ""},
		"together":             {[]Answer{answer("a", 0, 0), answer("b", time.Second, 0), answer("c", -time.Second, 0)}, ""},
		"one says nothing":     {[]Answer{answer("a", 0, 0), {Sent: sent, Received: sent}, answer("c", 0, 0)}, ""},
		"one ahead":            {[]Answer{answer("a", 0, 0), answer("b", time.Minute, 0), answer("c", 0, 0)}, "clock: its clock is 1m0s ahead of the others"},
		"one behind":           {[]Answer{answer("a", 0, 0), answer("b", -time.Hour, 0), answer("c", 0, 0)}, "clock: its clock is 1h0m0s behind the others"},
		"the one that asks is": {[]Answer{answer("here", 0, 0), answer("b", time.Minute, 0), answer("c", time.Minute, 0)}, "clock: its clock is 1m0s behind the others"},
		"it may be the delay":  {[]Answer{answer("a", 0, 0), answer("b", 4*time.Second, 8*time.Second), answer("c", 0, 0)}, ""},
	} {
		if got := texts(Clocks(c.answers)); got != c.want {
			t.Errorf("%s: found %q, want %q", name, got, c.want)
		}
	}
}

func TestGather(t *testing.T) {
	dir := t.TempDir()
	c, _, err := conf.Load(conf.Input{EtcDir: dir, Env: func(string) string { return "" }, Args: []string{
		"goosefs.master.embedded.journal.addresses=m1:9202,m2:9202,m3:9202", "goosefs.network.hosts=m2=10.0.0.2", "goosefs.master.hostname=m1",
		"goosefs.worker.tieredstore.level0.dirs.path=" + filepath.Join(dir, "a", "b"), "goosefs.worker.tieredstore.level0.dirs.quota=1MB",
	}})
	if err != nil {
		t.Fatal(err)
	}
	f := Gather(t.Context(), c, "w1", func(_ context.Context, host string) ([]string, error) {
		if host == "m3" {
			return nil, errors.New("no such host")
		}
		return []string{"10.0.0.1"}, nil
	})
	names, _ := json.Marshal(f.Names)
	const want = `[{"name":"w1","addresses":["10.0.0.1"]},{"name":"m1","addresses":["10.0.0.1"]},{"name":"m2","addresses":["10.0.0.2"]},{"name":"m3","addresses":null,"error":"no such host"}]`
	if string(names) != want {
		t.Errorf("names are %s, want %s", names, want)
	}
	if len(f.Folders) != 1 || f.Folders[0].Size <= 0 || f.Folders[0].Error != "" || f.Kernel == "" || f.OpenFiles == 0 || f.TimeMs == 0 {
		t.Errorf("found %+v", f)
	}
	if _, err := os.Stat(filepath.Join(dir, "a")); err == nil {
		t.Error("it made the folder")
	}
}

func TestCertificateFindings(t *testing.T) {
	const day = 24 * time.Hour
	a := pkitest.New(t)
	aged := func(age time.Duration) string { return pkitest.Folder(t, a.Files(pki.Worker, "w", age)).Dir() }
	met := func(dir, master string) string {
		if err := (pki.Files{pki.MastersFile: []byte(master)}).Write(dir); err != nil {
			t.Fatal(err)
		}
		return dir
	}
	for _, c := range []struct {
		mode, dir string
		later     time.Duration
		want      string
	}{
		{"OFF", t.TempDir(), 0, ""},
		{"OFF", met(t.TempDir(), "m:9200"), 0, ""}, // the masters have yet to meet
		{"OFF", met(aged(310*day), "m:9200"), 0, "the certificate of worker/w expires on"},
		{"OFF", met(aged(310*day), "other:9200"), 0, ""},
		{"REQUIRED", met(t.TempDir(), "m:9200"), 0, "has no ca.crt"},
		{"REQUIRED", t.TempDir(), 0, "there is no ca.crt"},
		{"REQUIRED", aged(250 * day), 0, ""}, // it is due, and the process is about to renew it
		{"OPTIONAL", aged(310 * day), 0, "the certificate of worker/w expires on"},
		{"REQUIRED", aged(366 * day), 0, "the certificate of worker/w expired on"},
		{"REQUIRED", aged(0), time.Until(a.Authority.Certificate.NotAfter) - day, "the authority expires on"},
	} {
		cfg, _, err := conf.Load(conf.Input{Args: []string{"--masters=m", "goosefs.security.tls.mode=" + c.mode, "goosefs.security.tls.folder=" + c.dir}, Env: func(string) string { return "" }, EtcDir: "/nonexistent"})
		if err != nil {
			t.Fatal(err)
		}
		var sent Facts
		text, _ := json.Marshal(Facts{TimeMs: time.Now().Add(c.later).UnixMilli(), TLS: certificates(cfg)})
		if err := json.Unmarshal(text, &sent); err != nil {
			t.Fatal(err)
		}
		var got string
		for _, f := range sent.Findings() {
			got += f.Problem
		}
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
