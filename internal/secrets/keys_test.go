package secrets

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func parsed(t *testing.T, text string) Keys {
	t.Helper()
	k, err := ParseKeys([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return k
}

func TestSealAndOpen(t *testing.T) {
	k, other := parsed(t, string(NewKey())), parsed(t, string(NewKey()))
	id := k.IDs()[0]
	for _, secret := range []string{"", "p", "a/b@c:d?e#f\n\xff", strings.Repeat("long", 1000)} {
		sealed, _ := k.Seal(id, secret, "here")
		if again, _ := k.Seal(id, secret, "here"); again == sealed {
			t.Errorf("%q is sealed twice with one nonce", secret)
		}
		if got, ok := other.And(k).Open(sealed, "here"); !ok || got != secret {
			t.Errorf("%q came back as %q, %v", secret, got, ok)
		}
		if with, is := SealedWith(sealed); !is || with != id {
			t.Errorf("%s is sealed with %q, %v", sealed, with, is)
		}
		if _, password, _, _ := CutPassword("http://u:" + sealed + "@h/d@e"); password != sealed || !HoldsSealed("s://u:"+sealed+"@h") {
			t.Errorf("%s cannot be a password", sealed)
		}
		for _, c := range []struct {
			what          string
			keys          Keys
			text, purpose string
		}{
			{"another key", other, sealed, "here"}, {"no key", Keys{}, sealed, "here"}, {"another purpose", k, sealed, "there"},
			{"a short text", k, sealed[:len(sealed)-4], "here"}, {"no base64", k, sealed + "!", "here"}, {"only the id", k, sealedPrefix + id, "here"},
			{"clear text", k, secret, "here"},
		} {
			if got, ok := c.keys.Open(c.text, c.purpose); ok || got != "" {
				t.Errorf("with %s it opens as %q", c.what, got)
			}
		}
	}
	if _, ok := other.Seal(id, "p", ""); ok {
		t.Error("sealed with a key that is not there")
	}
}

// What is stored today opens in every later version.
func TestStoredForm(t *testing.T) {
	k := parsed(t, "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=")
	if got, ok := k.Open("goosefs-sealed-1.9902bcccbb0d.Vtw_Z9f1i2pjBNhnRzCO_qLsLyzWNhGW8lYHzwa1ToWjYA", "purpose"); !ok || got != "secret" {
		sealed, _ := k.Seal(k.IDs()[0], "secret", "purpose")
		t.Errorf("it opens as %q, %v; today it is sealed as %s", got, ok, sealed)
	}
}

func TestParseKeys(t *testing.T) {
	a, b := string(NewKey()), string(NewKey())
	k := parsed(t, "# new\n "+strings.TrimSpace(b)+"\r\n\n"+a+b)
	if want := slices.Concat(parsed(t, b).IDs(), parsed(t, a).IDs()); !slices.Equal(k.IDs(), want) || fmt.Sprintf("%#v", k) != fmt.Sprint(want) {
		t.Errorf("keys %#v, want %v", k, want)
	}
	for text, want := range map[string]string{"": "no key", "# none\n": "no key", a + "hunter2\n": "line 2 is not", a[4:]: "line 1 is not"} {
		if _, err := ParseKeys([]byte(text)); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

func TestKeyFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keys", "k")
	if _, err := ReadKeys(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing file: %v", err)
	}
	var ids []string
	for range 2 {
		err := CreateKeyFile(path)
		k, readErr := ReadKeys(path)
		if err != nil || readErr != nil {
			t.Fatal(err, readErr)
		}
		ids = append(ids, k.IDs()...)
	}
	info, _ := os.Stat(path)
	if all, _ := os.ReadDir(filepath.Dir(path)); ids[0] != ids[1] || info.Mode() != 0o600 || len(all) != 1 {
		t.Errorf("keys %v, mode %v, files %v", ids, info.Mode(), all)
	}
	if err := CreateKeyFile(filepath.Join(path, "below")); err == nil {
		t.Error("a key file below a file")
	}
}
