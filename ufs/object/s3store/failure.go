package s3store

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/object/store"

	"github.com/minio/minio-go/v7"
)

// classify turns the library's error into a [store.Error].
func (s *Store) classify(c *call, err error) error {
	if err == nil || errors.As(err, new(*fs.PathError)) {
		return err
	}
	e := &store.Error{Status: c.status, Err: err}
	var answer minio.ErrorResponse
	switch {
	case errors.As(err, &e.Reason):
	case errors.As(err, &answer):
		e.Reason, e.Code, e.Kind = s.answered(answer, c), answer.Code, kindOf(answer.Code)
		if r := e.Reason; r.Errno == syscall.EACCES && !r.Source && r.Text != store.Archived && c.request != nil {
			e.Denied = requestOf(c.request)
		}
	default:
		e.Reason = store.Unanswered(err)
	}
	return e
}

func kindOf(code string) store.Kind {
	switch code {
	case "NotImplemented", "MalformedXML", "InvalidArgument", "InvalidRequest":
		return store.NotUnderstood
	case "ConditionalRequestConflict":
		return store.Overtaken
	case "InvalidPart", "InvalidPartOrder", "EntityTooSmall":
		return store.PartsRefused
	}
	return store.Other
}

// answered is the table from a store's refusals to errnos.
func (s *Store) answered(answer minio.ErrorResponse, c *call) *ufs.Reason {
	status := answer.StatusCode
	if status == 0 || status == http.StatusOK { // an error in the body of a success
		status = c.status
	}
	reason := &ufs.Reason{Errno: syscall.EIO, Text: fmt.Sprintf("the store answered %d %s", status, strings.TrimPrefix(answer.Code, fmt.Sprint(status, " ")))}
	if answer.Message != "" && answer.Message != answer.Code {
		reason.Text += ": " + answer.Message
	}
	switch answer.Code {
	case "NoSuchKey", "NoSuchVersion", "NoSuchUpload":
		if status == http.StatusNotFound && !c.foreign {
			reason.Errno = syscall.ENOENT
		}
	case "NoSuchBucket":
		reason.Text, reason.Source, reason.Final = "the store has no bucket "+s.cfg.Bucket+" at "+s.cfg.Endpoint, true, !c.foreign
	case "InvalidAccessKeyId", "SignatureDoesNotMatch", "RequestTimeTooSkewed", "AccountProblem", "AllAccessDisabled":
		reason.Errno, reason.Source = syscall.EACCES, true
		if c.temporaryKeys && answer.Code == "InvalidAccessKeyId" { // as some stores call keys that have expired
			s.expireKeys()
		}
	case "InvalidObjectState":
		reason.Errno, reason.Text = syscall.EACCES, store.Archived
	case "ExpiredToken", "InvalidToken", "TokenRefreshRequired", "SecurityTokenExpired":
		reason.Errno, reason.Temporary, reason.Source = syscall.EACCES, true, true
		s.expireKeys()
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
	case "MetadataTooLarge":
		reason.Errno, reason.Text = syscall.EINVAL, reason.Text+": shorten the object's metadata or extended attributes"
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
		store.JudgeStatus(reason, status)
		reason.Final = reason.Errno == syscall.EIO && !c.foreign && store.IsFinal(status)
	}
	if reason.Temporary {
		reason.RetryAfter = c.retryAfter
	}
	return reason
}

// expireKeys has the next request get its keys anew.
func (s *Store) expireKeys() {
	if s.cfg.Credentials != nil {
		s.cfg.Credentials.Expire()
	}
}
