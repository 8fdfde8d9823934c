package object

import (
	"errors"
	"io/fs"
	"net/url"
	"strings"
	"syscall"

	"goosefs/ufs"
)

// Refused is the error of a mount whose URI or options are wrong.
func Refused(shown string, err error) error {
	var reason *ufs.Reason
	if !errors.As(err, &reason) {
		reason = &ufs.Reason{Errno: syscall.EINVAL, Text: err.Error()}
	}
	return &fs.PathError{Op: "mount", Path: shown, Err: reason}
}

// ParseURI takes scheme://bucket/prefix apart. shown is the URI for people: without what might be a secret.
func ParseURI(uri string) (shown, bucket, prefix string, err error) {
	scheme, rest, _ := strings.Cut(uri, "://")
	bucket, prefix, _ = strings.Cut(rest, "/")
	at := strings.LastIndexByte(bucket, '@')
	if strings.Contains(bucket, ":") && at < 0 { // a key may have a slash
		at = strings.LastIndexByte(rest, '@')
	}
	if at >= 0 {
		bucket, prefix, _ = strings.Cut(rest[at+1:], "/")
		err = errors.New("keys must not be in the URI, which every user can see: give them as options")
	}
	if decoded, bad := url.PathUnescape(prefix); bad == nil {
		prefix = decoded
	}
	prefix = strings.Trim(prefix, "/")
	shown = strings.TrimSuffix(scheme+"://"+bucket+"/"+prefix, "/")
	if err == nil && bucket == "" {
		err = errors.New("the URI names no bucket, as in " + scheme + "://bucket/prefix")
	}
	return shown, bucket, prefix, err
}
