package secrets

import "testing"

func TestMaskURI(t *testing.T) {
	for uri, want := range map[string]string{
		"https://host/path":            "https://host/path",
		"https://user@host/path":       "https://user@host/path",
		"https://user:pw@host:80/path": "https://user:******@host:80/path",
		"https://user:p@w@host/a@b:c":  "https://user:******@host/a@b:c",
		"https://user:p%w@host":        "https://user:******@host",
		"cosn://bucket-125/dir":        "cosn://bucket-125/dir",
		"/underFSStorage":              "/underFSStorage",
		"s3://id:p/w@bucket/a":         "s3://id:******@bucket/a",
		"https://host:80/a@b":          "https://host:80/a@b",
		"https://[::1]/a@b":            "https://[::1]/a@b",
		"file:///a:b@c":                "file:///a:b@c",
	} {
		if got := MaskURI(uri); got != want {
			t.Errorf("%s is %s, want %s", uri, got, want)
		}
	}
}
