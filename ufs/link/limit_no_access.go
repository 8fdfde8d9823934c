package link

import (
	"fmt"
	"io/fs"
	"syscall"

	"goosefs/ufs"
)

// NoAccess is the option of a mount whose under file system must not be used: people work on it.
const NoAccess = "goosefs.ufs.noaccess"

// NoAccessReason, beside NoAccess, is what masters tell workers of a mount that cannot be used for another reason.
const NoAccessReason = NoAccess + ".reason"

// Allowed says whether an under file system may be opened with the options of its mount. uri is for people: without secrets.
func Allowed(uri string, options map[string]string) error {
	if options[NoAccess] == "" {
		return nil
	}
	if reason := options[NoAccessReason]; reason != "" {
		return &fs.PathError{Op: "open", Path: uri, Err: &ufs.Reason{Errno: syscall.EACCES, Text: reason}}
	}
	return &fs.PathError{Op: "open", Path: uri, Err: &ufs.Reason{Errno: syscall.EACCES, Text: fmt.Sprintf(
		"operation not allowed on ufs path %s under maintenance mode noAccess; to end that, run: goosefs fsadmin ufs --mode readOnly %s, or readWrite", uri, uri)}}
}
