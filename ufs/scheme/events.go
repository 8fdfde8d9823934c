package scheme

import (
	"log/slog"
	"strings"

	"goosefs/ufs"
	"goosefs/ufs/object"
	"goosefs/ufs/s3"
)

// Bucket returns the bucket that a URI names, and what the keys of the mount begin with. ok is false for other kinds.
func Bucket(uri string) (bucket, prefix string, ok bool) {
	switch scheme, _, _ := strings.Cut(uri, "://"); strings.ToLower(scheme) {
	case "s3", "s3a", "cosn", "cos", "oss", "gs", "gcs":
		_, bucket, prefix, err := object.ParseURI(uri)
		if prefix != "" {
			prefix += "/"
		}
		return bucket, prefix, err == nil
	}
	return "", "", false
}

// OpenQueue opens the queue of notifications that the options of a mount name, without connecting. It returns nil if they name none.
func OpenQueue(uri string, options map[string]string, log *slog.Logger) (ufs.EventQueue, error) {
	if options[s3.QueueOption] == "" {
		return nil, nil
	}
	if k, _ := kindOf(uri); k.Name != KindS3 {
		return nil, nil
	}
	return s3.OpenQueue(uri, asStored(uri, options, log), log)
}
