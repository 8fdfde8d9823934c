package hostcheck

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/pki"
	"goosefs/test/pkitest"
)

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
