package apply

import (
	"net/url"

	"goosefs/internal/manifest"
)

// Record is a mount as a manifest asked for it; it is taken away again when it is no longer there.
type Record struct {
	Path     string `json:"path"`
	UFS      string `json:"ufs"`
	ReadOnly bool   `json:"readOnly"`
	Shared   bool   `json:"shared"`

	Options map[string]string `json:"options,omitempty"` // secrets masked
}

// Records are the dataset's mounts, the root too if it is one of them.
func Records(d []manifest.Mount) []Record {
	var records []Record
	for _, m := range d {
		records = append(records, Record{Path: m.AlluxioPath(), UFS: WithoutPassword(m.MountPoint), ReadOnly: m.ReadOnly, Shared: m.Shared, Options: m.ShownOptions()})
	}
	return records
}

// WithoutPassword hides what may stand between // and @ of a URI.
func WithoutPassword(uri string) string {
	parsed, err := url.Parse(uri)
	if err != nil || parsed.User == nil {
		return uri
	}
	return parsed.Redacted()
}
