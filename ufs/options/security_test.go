package options

import (
	"strings"
	"testing"
)

func TestSecurity(t *testing.T) {
	table := Table{
		{Name: "fs.x.encryption", Meaning: "works"},
		{Name: "fs.x.signer", Refused: true, Harmless: []string{"v4"}, Meaning: "there is one"},
		Rest("fs.x."),
	}
	for _, test := range []struct{ name, value, want string }{
		{"fs.x.encryption", "on", "read"},
		{"fs.x.signer", "V4", ""},
		{"fs.x.signer", "CANARY", "there is one; remove it, or set it to v4"},
		{"fs.x.encrypton", "on", "did you mean"},
		{"fs.x.client.kmsKeyId", "CANARY", "about security"},
		{"fs.x.TLS_version", "1.3", "about security"},
		{"fs.x.client.tls.enabled", "false", "unused"},
		{"fs.x.client.tls.disabled", "false", "about security"},
		{"fs.x.list.max.keys", "10", "unused"},
		{"fs.x.assignment.classes", "a", "unused"},
		{"fs.y.client.kmsKeyId", "a", ""},
	} {
		values, unused, err := table.Read(map[string]string{test.name: test.value})
		got := strings.Repeat("read", len(values)) + strings.Repeat("unused", len(unused))
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, test.want) || test.want == "" && got != "" || strings.Contains(got, "CANARY") {
			t.Errorf("%s=%s: %q", test.name, test.value, got)
		}
	}
}
