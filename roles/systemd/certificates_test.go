package systemd

import (
	"bytes"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/pki"

	"github.com/urfave/cli/v2"
)

// renderTo runs the command. Flags that come later take precedence.
func renderTo(out string, flags ...string) error {
	app := &cli.App{Commands: []*cli.Command{renderCommand()}, Writer: io.Discard, ErrWriter: io.Discard, ExitErrHandler: func(*cli.Context, error) {}}
	return app.Run(append([]string{"goosefs", "render", "-f", "testdata/cluster.yaml", "--masters", "m", "--workers", "m,w", "--mounts", "h", "--out", out}, flags...))
}

func rendered(t *testing.T, out string, flags ...string) string {
	t.Helper()
	if err := renderTo(out, flags...); err != nil {
		t.Fatal(err)
	}
	return out
}

// installOn installs a host's folder below root, and returns what the script says if it fails.
func installOn(t *testing.T, root, dir string) string {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, "goosefs"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(filepath.Join(dir, "install"))
	cmd.Env = append(os.Environ(), "DESTDIR="+root)
	if out, err := cmd.CombinedOutput(); err != nil {
		return string(out) + err.Error()
	}
	return ""
}

func filesIn(t *testing.T, path ...string) pki.Files {
	t.Helper()
	files, err := pki.Read(filepath.Join(path...))
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func TestNewClusterHasCertificates(t *testing.T) {
	out := rendered(t, filepath.Join(t.TempDir(), "new"))
	for host, want := range map[string]string{"m": "master/m", "w": "worker/w", "h": "mount/h"} {
		root := t.TempDir()
		if says := installOn(t, root, filepath.Join(out, host)); says != "" {
			t.Fatal(says)
		}
		cfg, _, err := conf.Load(conf.Input{ConfDir: root + confDir, Env: func(string) string { return "" }})
		if err != nil || cfg.String(modeProperty) != "REQUIRED" {
			t.Fatalf("%s does not require TLS: %v", host, err)
		}
		dir := root + cfg.String(folderProperty)
		has, err := filesIn(t, dir).Parse()
		if err != nil || has.Check(time.Now()) != nil || has.Name.String() != want || (has.Authority != nil) != (host == "m") {
			t.Fatalf("%s: %+v, %v", host, has, err)
		}
		for _, key := range []string{filepath.Join(dir, pki.KeyFile), filepath.Join(out, host, tlsFolder, pki.KeyFile), filepath.Join(out, authorityFolder, pki.AuthorityKeyFile)} {
			if info, err := os.Stat(key); err != nil || info.Mode() != 0o600 {
				t.Errorf("%s: %v, %v", key, info, err)
			}
		}
	}
}

func TestRenderAgainKeepsCertificates(t *testing.T) {
	out, root := rendered(t, t.TempDir()), t.TempDir()
	master, worker := filesIn(t, out, "m", tlsFolder), filesIn(t, out, "w", tlsFolder)
	installOn(t, root, filepath.Join(out, "m"))
	installed := filepath.Join(root, workDir, tlsFolder)
	if err := (pki.Files{pki.CertificateFile: []byte("renewed")}).Write(installed); err != nil {
		t.Fatal(err)
	}
	rendered(t, out, "--workers", "m,w,w2")
	if !maps.EqualFunc(master, filesIn(t, out, "m", tlsFolder), bytes.Equal) || !maps.EqualFunc(worker, filesIn(t, out, "w", tlsFolder), bytes.Equal) ||
		!bytes.Equal(filesIn(t, out, "w2", tlsFolder)[pki.AuthorityFile], worker[pki.AuthorityFile]) {
		t.Error("a further host changes the certificates, or has another authority")
	}
	if says := installOn(t, root, filepath.Join(out, "m")); says != "" || string(filesIn(t, installed)[pki.CertificateFile]) != "renewed" {
		t.Errorf("a second installation takes back a renewal: %s", says)
	}

	rendered(t, out, "--masters", "w") // the roles change
	installOn(t, root, filepath.Join(out, "m"))
	if has, err := filesIn(t, installed).Parse(); err != nil || has.Name.Role != pki.Worker || has.Authority != nil {
		t.Errorf("a former master has %+v, %v", has, err)
	}

	if says := installOn(t, root, filepath.Join(rendered(t, t.TempDir()), "m")); !strings.Contains(says, "is of another authority") {
		t.Errorf("a folder with a new authority: %q", says)
	}
	if err := os.RemoveAll(filepath.Join(out, authorityFolder)); err != nil {
		t.Fatal(err)
	}
	if err := renderTo(out); err == nil || !strings.Contains(err.Error(), "their authority is gone") {
		t.Errorf("without the authority: %v", err)
	}
}

func TestExistingClusterMovesToTLS(t *testing.T) {
	onlyMasters := func(tls string) []string { return []string{"--masters", "m,w,h", "--tls", tls} }
	out, root, closed := rendered(t, t.TempDir(), onlyMasters("off")...), t.TempDir(), t.TempDir()
	required := filepath.Join(rendered(t, t.TempDir()), "w")
	installOn(t, root, filepath.Join(out, "w"))
	if says := installOn(t, root, required); !strings.Contains(says, "in a cluster of 0.7 without TLS") {
		t.Errorf("straight to REQUIRED: %q", says)
	}
	installOn(t, closed, filepath.Join(out, "w"))
	if err := (pki.Files{pki.MastersFile: []byte("m:9200\n")}).Write(filepath.Join(closed, workDir, tlsFolder)); err != nil {
		t.Fatal(err)
	}
	if says := installOn(t, closed, required); says != "" {
		t.Errorf("a closed cluster needs no second pass: %q", says)
	}
	for _, step := range []struct{ flag, want string }{{"", "OFF"}, {"optional", "OPTIONAL"}, {"", "OPTIONAL"}, {"required", "REQUIRED"}} {
		says := installOn(t, root, filepath.Join(rendered(t, out, onlyMasters(step.flag)...), "w"))
		mode, err := modeIn(filepath.Join(root, "etc"))
		if has := len(filesIn(t, root, workDir, tlsFolder)) > 0; says != "" || err != nil || mode != step.want || has != (mode != "OFF") {
			t.Errorf("--tls %q: %s with certificates %v; %s, %v", step.flag, mode, has, says, err)
		}
	}
	if err := renderTo(out, "--tls", "yes"); err == nil || !strings.Contains(err.Error(), "write off, optional or required") {
		t.Errorf("--tls yes: %v", err)
	}
}

func TestOwnAuthorityIsLeftAlone(t *testing.T) {
	c := example(t)
	c.tls, c.runtime.Properties[folderProperty] = "REQUIRED", "/etc/pki/goosefs"
	if files, err := c.certificates(t.TempDir(), time.Now()); len(files) > 0 || err != nil || strings.Contains(c.tlsScript(), "tls.key") {
		t.Errorf("%d files, %v", len(files), err)
	}
}

// Masters alone get the key. It stays when the cluster is rendered again, and a host loses none that it has.
func TestKeyForSecrets(t *testing.T) {
	in, root := withoutTLS(example(t)), t.TempDir()
	install := func(out string) (rendered, installed string) {
		t.Helper()
		files, err := in.render()
		keys, keysErr := in.keys(out)
		if err != nil || keysErr != nil || len(keys) != len(in.masters) {
			t.Fatal(err, keysErr, len(keys))
		}
		if err := write(out, append(append(files, keys...), file{"m1", "goosefs", []byte("program"), 0o644})); err != nil {
			t.Fatal(err)
		}
		cmd := exec.Command(filepath.Join(out, "m1", "install"))
		cmd.Env = append(os.Environ(), "DESTDIR="+root)
		if said, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v, %s", err, said)
		}
		path := filepath.Join(root, confDir, keyFile)
		text, err := os.ReadFile(path)
		if info, _ := os.Stat(path); err != nil || info.Mode() != 0o600 {
			t.Fatal(err, info)
		}
		return string(keys[0].text), string(text)
	}
	out := t.TempDir()
	first, _ := install(out)
	if again, installed := install(out); again != first || installed != first {
		t.Errorf("the key %q is rendered as %q and installed as %q", first, again, installed)
	}
	if second, installed := install(t.TempDir()); second == first || installed != second+first {
		t.Errorf("%q and then %q are installed as %q", first, second, installed)
	}

	if err := os.WriteFile(filepath.Join(out, keyFolder, keyFile), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := in.keys(out); err == nil || !strings.Contains(err.Error(), "holds no key; copy /etc/goosefs/secrets.key from a master") {
		t.Errorf("an empty key file: %v", err)
	}
	in.runtime.Properties = map[string]string{keyProperty: "/own"}
	if keys, err := in.keys(out); len(keys) > 0 || err != nil || in.keyProperties() != nil {
		t.Errorf("with a key of its own: %v, %v", keys, err)
	}
}
