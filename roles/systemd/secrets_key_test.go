package systemd

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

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
