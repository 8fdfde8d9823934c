package link

import (
	"fmt"
	"io/fs"
	"strconv"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/options"
)

// The options of a mount may set limits, which [ReadLimits] reads. A source keeps to them by its [Link].

// MountLimits are what one process may ask of one source. 0: no limit.
type MountLimits struct {
	Requests    float64 // that begin in a second
	Connections int     // at a time
	Bandwidth   int64   // bytes a second, each way
}

const (
	requestLimit   = "goosefs.underfs.requests.max"
	anyConnections = "goosefs.underfs.connections.max"
	bytes          = "goosefs.underfs.bandwidth.max"
)

// LimitOptions are the rows about limits in the table of a kind of under file system, whose users have names of their own for the
// number of connections.
func LimitOptions(connectionsDefault, connections string, aliases ...string) options.Table {
	return options.Table{
		{Name: connections, Aliases: append(aliases, anyConnections), Default: connectionsDefault, Meaning: "connections at a time, from one process"},
		{Name: requestLimit, Meaning: "requests a second, from one process, such as 100 or 0.5"},
		{Name: bytes, Meaning: "bytes a second, each way, from one process, such as 100MB"},
	}
}

// ReadLimits reads those options. connections is what the kind calls that one.
func ReadLimits(v options.Values, connections string) (l MountLimits, err error) {
	if text := v.Or(connections, ""); text != "" {
		if l.Connections, err = strconv.Atoi(text); err != nil || l.Connections < 1 {
			return MountLimits{}, refused(connections, text, "a number above 0")
		}
	}
	if text := v.Or(requestLimit, ""); text != "" {
		if l.Requests, err = strconv.ParseFloat(text, 64); err != nil || !(l.Requests > 0) {
			return MountLimits{}, refused(requestLimit, text, "a number above 0")
		}
	}
	if text := v.Or(bytes, ""); text != "" {
		if l.Bandwidth, err = v.Size(bytes); err != nil || l.Bandwidth < 1 {
			return MountLimits{}, refused(bytes, text, "bytes, such as 100MB")
		}
	}
	return l, nil
}

func refused(name, text, want string) error {
	return &ufs.Reason{Errno: syscall.EINVAL, Text: fmt.Sprintf("option %s=%s: want %s; without the option there is no limit", name, text, want)}
}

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
