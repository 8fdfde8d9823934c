package object

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/address"
	"goosefs/ufs/limit"

	"github.com/minio/minio-go/v7"
)

const isArchived = "the object is archived: restore it first"

// do runs one operation on the store until it succeeds, fails for good, or takes too long.
func (u *UFS) do(ctx context.Context, op, name string, f func(context.Context, *call) error) error {
	ctx, cancel := context.WithTimeout(ctx, u.opt.CallTimeout)
	defer cancel()
	return u.doLong(ctx, op, name, f)
}

// doLong is do for an operation that takes as long as it has bytes. Only silence ends it.
func (u *UFS) doLong(ctx context.Context, op, name string, f func(context.Context, *call) error) error {
	return u.retry(ctx, func() error { return u.once(ctx, op, name, f) })
}

// retry repeats a request as the mount's options and the store's wishes say.
func (u *UFS) retry(ctx context.Context, f func() error) error {
	return u.link.line.Do(ctx, u.opt.Retry, u.opt.CallTimeout, f)
}

// once makes one attempt.
func (u *UFS) once(ctx context.Context, op, name string, f func(context.Context, *call) error) error {
	if ctx.Err() != nil {
		return ufs.Ended(op, u.path(name), context.Cause(ctx))
	}
	c := &call{}
	return u.explain(ctx, op, name, c, f(context.WithValue(ctx, callKey{}, c), c))
}

// explain turns the library's error into the caller's.
func (u *UFS) explain(ctx context.Context, op, name string, c *call, err error) error {
	var known *fs.PathError
	if err == nil || errors.As(err, &known) {
		return err
	}
	path := u.path(name)
	if errors.Is(err, limit.ErrTurn) {
		return &fs.PathError{Op: op, Path: path, Err: &ufs.Reason{Errno: syscall.ETIMEDOUT, Text: limit.ErrTurn.Error(), Temporary: true, Cause: err}}
	}
	if ctx.Err() != nil {
		return ufs.Ended(op, path, context.Cause(ctx))
	}
	var reason *ufs.Reason
	if errors.As(err, &reason) {
		return &fs.PathError{Op: op, Path: path, Err: reason}
	}
	var answer minio.ErrorResponse
	if errors.As(err, &answer) {
		return &fs.PathError{Op: op, Path: path, Err: u.answered(answer, c)}
	}
	return &fs.PathError{Op: op, Path: path, Err: unanswered(err)}
}

// answered is the table from a store's refusals to errnos.
func (u *UFS) answered(answer minio.ErrorResponse, c *call) *ufs.Reason {
	status := answer.StatusCode
	if status == 0 || status == http.StatusOK { // an error in the body of a success
		status = c.status
	}
	reason := &ufs.Reason{Errno: syscall.EIO, Text: fmt.Sprintf("the store answered %d %s", status, answer.Code)}
	if answer.Message != "" && answer.Message != answer.Code {
		reason.Text += ": " + answer.Message
	}
	switch answer.Code {
	case "NoSuchKey", "NoSuchVersion", "NoSuchUpload":
		if status == http.StatusNotFound && !c.foreign {
			reason.Errno = syscall.ENOENT
		}
	case "NoSuchBucket":
		reason.Text, reason.Source, reason.Final = "the store has no bucket "+u.opt.Bucket+" at "+u.opt.Endpoint, true, !c.foreign
	case "InvalidAccessKeyId", "SignatureDoesNotMatch", "RequestTimeTooSkewed", "AccountProblem", "AllAccessDisabled":
		reason.Errno, reason.Source = syscall.EACCES, true
		if c.temporaryKeys && answer.Code == "InvalidAccessKeyId" { // as some stores call keys that have expired
			u.expireKeys()
		}
	case "InvalidObjectState":
		reason.Errno, reason.Text = syscall.EACCES, isArchived
	case "ExpiredToken", "InvalidToken", "TokenRefreshRequired", "SecurityTokenExpired":
		reason.Errno, reason.Temporary, reason.Source = syscall.EACCES, true, true
		u.expireKeys()
	case "AuthorizationHeaderMalformed", "PermanentRedirect", "InvalidRegion", "IllegalLocationConstraintException":
		reason.Errno = syscall.EINVAL
		if answer.Region != "" {
			reason.Text = "the bucket is in region " + answer.Region + ": set it as the mount's region, by an option or AWS_REGION"
		}
	case "NotImplemented": // some stores say it with 400
		reason.Errno = syscall.EOPNOTSUPP
	case "AccessDenied": // for one key of many it comes without a status
		reason.Errno = syscall.EACCES
	case "PreconditionFailed", "FileAlreadyExists":
		reason.Errno, reason.Text = syscall.ESTALE, "the object changed"
	case "ObjectParentIsFile": // stores that keep objects as files
		reason.Errno = syscall.ENOTDIR
	case "ExistingObjectIsDirectory":
		reason.Errno = syscall.EEXIST
	case "PathStyleDomainForbidden":
		reason.Errno = syscall.EINVAL
	case "KeyTooLongError", "KeyTooLong":
		reason.Errno = syscall.ENAMETOOLONG
	case "EntityTooLarge":
		reason.Errno = syscall.EFBIG
	case "QuotaExceeded", "InsufficientStorage", "XMinioStorageFull":
		reason.Errno = syscall.ENOSPC
	case "SlowDown", "ServiceUnavailable", "TooManyRequests", "RequestLimitExceeded", "QpsLimitExceeded",
		"Throttling", "ThrottlingException", "RequestThrottled", "KMS.ThrottlingException":
		reason.Errno, reason.Temporary, reason.Busy = syscall.EAGAIN, true, true
	case "RequestTimeout", "UserNetworkTooSlow":
		reason.Errno, reason.Temporary = syscall.ETIMEDOUT, true
	case "InternalError", "OperationAborted", "ConditionalRequestConflict", "BadDigest", "IncompleteBody",
		"PathConflict", "UploadConflict", "XAmzContentSHA256Mismatch", "KMS.KMSInternalException", "KMS.DependencyTimeoutException":
		reason.Temporary = true
	default:
		byStatus(reason, status)
		reason.Final = reason.Errno == syscall.EIO && !c.foreign && isFinal(status)
	}
	if reason.Temporary {
		reason.RetryAfter = c.retryAfter
	}
	return reason
}

// expireKeys has the next request get its keys anew.
func (u *UFS) expireKeys() {
	if u.opt.Credentials != nil {
		u.opt.Credentials.Expire()
	}
}

// isFinal reports whether a store that gives this status, with no code that says more, objects to the request itself.
func isFinal(status int) bool {
	const clientClosed = 499
	return status >= 400 && status < clientClosed && status != http.StatusTooEarly && status != http.StatusMisdirectedRequest
}

// byStatus judges a refusal whose code says nothing.
func byStatus(reason *ufs.Reason, status int) {
	switch {
	case status == http.StatusUnauthorized || status == http.StatusForbidden:
		reason.Errno = syscall.EACCES
	case status == http.StatusPreconditionFailed || status == http.StatusRequestedRangeNotSatisfiable:
		reason.Errno, reason.Text = syscall.ESTALE, "the object changed"
	case status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable:
		reason.Errno, reason.Temporary, reason.Busy = syscall.EAGAIN, true, true
	case status == http.StatusRequestTimeout || status == http.StatusGatewayTimeout:
		reason.Errno, reason.Temporary = syscall.ETIMEDOUT, true
	case status == http.StatusNotImplemented:
		reason.Errno = syscall.EOPNOTSUPP
	case status >= 500:
		reason.Temporary = true
	}
}

// unanswered is the reason of a request that brought no answer, or one that makes no sense.
func unanswered(err error) *ufs.Reason {
	reason := &ufs.Reason{Errno: syscall.EIO, Text: err.Error(), Temporary: true}
	var (
		closed  *address.Denied
		timeout net.Error
	)
	switch {
	case errors.As(err, &closed):
		reason = &ufs.Reason{Errno: syscall.EACCES, Text: closed.Error(), Source: true}
	case errors.Is(err, errSilent):
		reason.Errno, reason.Text = syscall.ETIMEDOUT, errSilent.Error()
	case errors.As(err, &timeout) && timeout.Timeout():
		reason.Errno = syscall.ETIMEDOUT
	case isCertificate(err):
		reason.Temporary, reason.Source = false, true
	}
	return reason
}

// isCertificate reports an error of TLS that waiting does not mend.
func isCertificate(err error) bool {
	var (
		verification *tls.CertificateVerificationError
		unknown      x509.UnknownAuthorityError
		host         x509.HostnameError
		record       tls.RecordHeaderError
	)
	return errors.As(err, &verification) || errors.As(err, &unknown) || errors.As(err, &host) || errors.As(err, &record)
}
