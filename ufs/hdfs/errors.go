package hdfs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"strings"
	"syscall"

	"goosefs/ufs"

	"github.com/colinmarc/hdfs/v2"
)

// notSent is the error of a call that no name node has got.
type notSent struct{ error }

// Unwrap gives the reason.
func (n notSent) Unwrap() error { return n.error }

// exceptions are Hadoop's, by the last part of their class.
func exceptions() map[string]ufs.Reason {
	const again = true
	return map[string]ufs.Reason{
		"FileNotFoundException":               {Errno: syscall.ENOENT},
		"AccessControlException":              {Errno: syscall.EACCES},
		"AuthorizationException":              {Errno: syscall.EACCES},
		"ParentNotDirectoryException":         {Errno: syscall.ENOTDIR},
		"FileAlreadyExistsException":          {Errno: syscall.EEXIST},
		"PathIsNotEmptyDirectoryException":    {Errno: syscall.ENOTEMPTY},
		"InvalidPathException":                {Errno: syscall.EINVAL},
		"HadoopIllegalArgumentException":      {Errno: syscall.EINVAL},
		"PathComponentTooLongException":       {Errno: syscall.ENAMETOOLONG},
		"MaxDirectoryItemsExceededException":  {Errno: syscall.ENOSPC},
		"NSQuotaExceededException":            {Errno: syscall.EDQUOT},
		"DSQuotaExceededException":            {Errno: syscall.EDQUOT},
		"QuotaByStorageTypeExceededException": {Errno: syscall.EDQUOT},
		"UnresolvedLinkException":             {Errno: syscall.ELOOP},
		"LeaseExpiredException":               {Errno: syscall.ENOENT},
		"AlreadyBeingCreatedException":        {Errno: syscall.EBUSY, Temporary: again},
		"SafeModeException":                   {Errno: syscall.EAGAIN, Temporary: again},
		"RetriableException":                  {Errno: syscall.EAGAIN, Temporary: again},
		"StandbyException":                    {Errno: syscall.EAGAIN, Temporary: again},
	}
}

// class is the last part of the name of an exception's class.
func class(e hdfs.Error) string {
	name := e.Exception()
	return name[strings.LastIndexAny(name, ".$")+1:]
}

// explain makes a caller's error of the library's.
func (u *UFS) explain(ctx context.Context, op, name string, err error) error {
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		return ufs.Ended(op, u.uri(name), context.Cause(ctx))
	}
	var known *ufs.Reason
	if errors.As(err, &known) {
		return &fs.PathError{Op: op, Path: u.uri(name), Err: known}
	}
	return &fs.PathError{Op: op, Path: u.uri(name), Err: u.reason(err)}
}

// reason gives an error its errno.
func (u *UFS) reason(err error) error {
	if !isAnswer(err) {
		return u.unreachable(err)
	}
	var remote hdfs.Error
	if errors.As(err, &remote) {
		text, _, _ := strings.Cut(remote.Message(), "\n")
		reason, ok := exceptions()[class(remote)]
		if !ok {
			reason = ufs.Reason{Errno: syscall.EIO}
		}
		reason.Text = "the name node says: " + text
		return &reason
	}
	switch {
	case errors.Is(err, hdfs.ErrErasureCoded):
		return &ufs.Reason{Errno: syscall.ENOTSUP, Text: "erasure coding is not supported; use a folder with replication"}
	case errors.Is(err, syscall.ENOTDIR):
		return syscall.ENOTDIR
	case errors.Is(err, syscall.ENOTEMPTY): // which is an fs.ErrExist, too
		return syscall.ENOTEMPTY
	case errors.Is(err, fs.ErrNotExist):
		return syscall.ENOENT
	case errors.Is(err, fs.ErrPermission):
		return &ufs.Reason{Errno: syscall.EACCES, Text: fmt.Sprintf("HDFS does not let the user %s do this", u.who())}
	case errors.Is(err, fs.ErrExist):
		return syscall.EEXIST
	case errors.Is(err, fs.ErrInvalid):
		return syscall.EINVAL
	}
	return &ufs.Reason{Errno: syscall.EIO, Text: err.Error(), Temporary: true}
}

// unreachable is the error of a call that got no answer.
func (u *UFS) unreachable(err error) error {
	text := err.Error()
	nodes := strings.Join(u.config.nameNodes, ", ")
	switch {
	case strings.Contains(text, "StandbyException"):
		return &ufs.Reason{Errno: syscall.EAGAIN, Text: "no name node is active (" + nodes + ")", Temporary: true}
	case strings.Contains(text, "unexpected sequence number"): // how the library reads a refusal of the connection
		return &ufs.Reason{Errno: syscall.EACCES,
			Text: "the name node refused the connection of user " + u.who() + "; if the cluster wants Kerberos, set the options " + optionPrincipal + " and " + optionKeytab}
	case strings.Contains(text, "no such host"):
		return &ufs.Reason{Errno: syscall.EIO, Temporary: true,
			Text: "no host has the name (" + nodes + "); for a nameservice, the option " + optionFiles + " says where Hadoop's configuration is: " + text}
	case strings.Contains(text, "no available namenodes"):
		return &ufs.Reason{Errno: syscall.EIO, Text: "no name node answers (" + nodes + "): " + text, Temporary: true}
	}
	if protection := u.config.hadoop[dataProtection]; strings.Contains(protection, "integrity") || strings.Contains(protection, "privacy") {
		text += "; with " + dataProtection + "=" + protection + ", data can be read only if the data nodes have privacy and dfs.encrypt.data.transfer.cipher.suites=AES/CTR/NoPadding"
	}
	return &ufs.Reason{Errno: syscall.EIO, Text: text, Temporary: true}
}

// who is the user that HDFS sees.
func (u *UFS) who() string {
	if u.config.principal != "" {
		return u.config.principal
	}
	return u.config.user
}

// isAnswer reports whether an error was said by a name node, or by us, rather than by the network. A standby's refusal is no answer:
// the library returns it only when it has found no active name node, and the session then rejects calls for some seconds.
func isAnswer(err error) bool {
	var remote hdfs.Error
	if errors.As(err, &remote) {
		return class(remote) != "StandbyException"
	}
	if _, ours := errors.AsType[*ufs.Reason](err); ours {
		return true
	}
	var network *net.OpError
	if errors.As(err, &network) {
		return false
	}
	for _, answer := range []error{fs.ErrNotExist, fs.ErrPermission, fs.ErrExist, fs.ErrInvalid, syscall.ENOTEMPTY, syscall.ENOTDIR,
		hdfs.ErrReplicating, hdfs.ErrErasureCoded} {
		if errors.Is(err, answer) {
			return true
		}
	}
	return false
}

// notDone reports whether an error says for certain that nothing was done, and that it may be done later.
func notDone(err error) bool {
	if err == nil {
		return false
	}
	var remote hdfs.Error
	if errors.As(err, &remote) {
		return exceptions()[class(remote)].Temporary
	}
	var unsent notSent
	return errors.As(err, &unsent) || strings.Contains(err.Error(), "no available namenodes")
}
