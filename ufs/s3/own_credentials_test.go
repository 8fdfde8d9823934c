package s3

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestWithOwnCredentials(t *testing.T) {
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	file := filepath.Join(t.TempDir(), "config")
	text := "[profile work]\naws_access_key_id=w\naws_secret_access_key=ws\naws_session_token=wt\nregion=north\nendpoint_url=http://127.0.0.1:1\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_CONFIG_FILE", file)
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file+"-none")
	for want, given := range map[string]map[string]string{"there are no keys": nil, "no profile": {profile: "home"}, "already": {accessKey: "a"}} {
		if _, _, err := WithOwnCredentials(t.Context(), given); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v, want %q", given, err, want)
		}
	}
	t.Setenv("AWS_ACCESS_KEY_ID", "e")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "es")
	for _, c := range []struct{ given, want map[string]string }{
		{nil, map[string]string{accessKey: "e", secretKey: "es", sessionToken: "", profile: ""}},
		{map[string]string{profile: "work", region: "south"},
			map[string]string{accessKey: "w", secretKey: "ws", sessionToken: "wt", profile: "", region: "south", endpoint: "http://127.0.0.1:1"}},
	} {
		got, temporary, err := WithOwnCredentials(t.Context(), c.given)
		if err != nil || !maps.Equal(got, c.want) || temporary != (c.want[sessionToken] != "") {
			t.Errorf("%v: %v, %t, %v", c.given, got, temporary, err)
		}
	}
}
