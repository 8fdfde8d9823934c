package mount

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"goosefs/ufs/scheme"
)

// Sources are opened, which connects to nothing.
func TestIdentity(t *testing.T) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	config := filepath.Join(t.TempDir(), "config")
	must(t, os.WriteFile(config, []byte("[default]\n[profile other]\nendpoint_url = http://127.0.0.1:1\n"), 0o600))
	for name, value := range map[string]string{"AWS_CONFIG_FILE": config, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull, "AWS_EC2_METADATA_DISABLED": "true",
		"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "old"} {
		t.Setenv(name, value)
	}
	of := func(uri, setting string) string {
		options := map[string]string{}
		if name, value, _ := strings.Cut(setting, "="); strings.Contains(name, ".") {
			options[name] = value
		} else if name != "" {
			defer os.Setenv(name, os.Getenv(name))
			t.Setenv(name, value)
		}
		u, _, err := scheme.Open(uri, options)
		must(t, err)
		defer release(u)
		return identity(uri, u, options, nil)
	}
	amazon, other := of("s3://bucket/p", ""), of("s3://bucket/p", "fs.s3a.endpoint=http://127.0.0.1:1")
	if amazon == other || amazon == of("s3://bucket/q", "") || amazon != of("s3://bucket/p/", "") {
		t.Errorf("identities: %q, %q", amazon, other)
	}
	for setting, want := range map[string]string{
		"AWS_SECRET_ACCESS_KEY=new":                  amazon,
		"AWS_REGION=eu-west-1":                       amazon,
		"fs.s3a.endpoint=s3.eu-west-1.amazonaws.com": amazon,
		"AWS_ENDPOINT_URL=http://127.0.0.1:1/":       other,
		"AWS_PROFILE=other":                          other,
	} {
		if got := of("s3://bucket/p", setting); got != want {
			t.Errorf("with %s: %q, want %q", setting, got, want)
		}
	}
	a, b := map[string]string{"dfs.namenode.rpc-address.ns": "a"}, map[string]string{"dfs.namenode.rpc-address.ns": "b"}
	if identity("hdfs://ns/", nil, a, nil) == identity("hdfs://ns/", nil, b, nil) {
		t.Error("two name nodes are one source")
	}
	if identity("hf://o/m", nil, a, a) == identity("hf://o/m", nil, b, b) {
		t.Error("two pinned states are one source")
	}
}
