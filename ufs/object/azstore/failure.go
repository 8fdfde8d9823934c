package azstore

import (
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/secrets"
	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/object/store"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/runtime"
)

// classify turns the library's error into a [store.Error].
func (s *Store) classify(err error) error {
	if err == nil || errors.As(err, new(*fs.PathError)) || errors.As(err, new(*store.Error)) {
		return err
	}
	refusal, answered := errors.AsType[*azcore.ResponseError](err)
	if !answered {
		e := &store.Error{Err: err}
		if !errors.As(err, &e.Reason) {
			e.Reason = store.Unanswered(err)
		}
		return e
	}
	header := refusal.RawResponse.Header
	e := &store.Error{Status: refusal.StatusCode, Code: refusal.ErrorCode, Err: errors.New(refusal.RawResponse.Status)}
	e.Reason = &ufs.Reason{Errno: syscall.EIO, Text: strings.TrimSpace(fmt.Sprintf("Azure answered %d %s", e.Status, e.Code))}
	if message := messageOf(refusal.RawResponse); message != "" {
		e.Reason.Text += ": " + message
	}
	s.judge(e, header.Get("X-Ms-Request-Id") == "")
	if r := e.Reason; e.Status == http.StatusForbidden && r.Errno == syscall.EACCES && !r.Source && e.Code != "AuthorizationFailure" { // that is the firewall
		e.Denied = requestOf(refusal.RawResponse.Request)
	}
	if e.Reason.Temporary {
		e.Reason.RetryAfter = link.RetryAfter(header, time.Now())
	}
	return e
}

// messageOf returns the first line of a refusal's message. The others name the request and the time.
func messageOf(r *http.Response) string {
	var refusal struct{ Message string }
	if body, err := runtime.Payload(r); err != nil || xml.Unmarshal(body, &refusal) != nil {
		return ""
	}
	line, _, _ := strings.Cut(refusal.Message, "\n")
	return secrets.MaskSignatures(strings.TrimSuffix(strings.TrimSpace(line), "."))
}

// judge is the table from Azure's refusals to errnos. foreign says that something in between has sent the response.
func (s *Store) judge(e *store.Error, foreign bool) {
	switch r := e.Reason; e.Code {
	case "BlobNotFound", "PathNotFound":
		r.Errno = syscall.ENOENT
	case "ContainerNotFound", "FilesystemNotFound":
		r.Text, r.Source, r.Final = "there is no container "+s.cfg.Container+" at "+s.cfg.Service, true, true
	case "ConditionNotMet", "TargetConditionNotMet", "SourceConditionNotMet", "BlobAlreadyExists", "PathAlreadyExists":
		r.Errno, r.Text = syscall.ESTALE, "the object changed"
	case "AuthenticationFailed", "AccountIsDisabled", "KeyBasedAuthenticationNotPermitted":
		r.Errno, r.Source = syscall.EACCES, true
		if s.cfg.SAS != nil {
			r.Text += "; the SAS is not for this container, or has expired (its end: " + cmp.Or(s.cfg.SAS.Get("se"), "that of its policy") + ")"
		}
	case "InvalidAuthenticationInfo": // the token is fetched anew
		r.Errno, r.Source, r.Temporary = syscall.EACCES, true, s.cfg.Tokens != nil && e.Status == http.StatusUnauthorized
	case "AuthorizationPermissionMismatch":
		if r.Errno = syscall.EACCES; s.cfg.Tokens != nil {
			r.Text += "; the plain role Owner gives no access to data"
		}
	case "BlobArchived", "BlobBeingRehydrated":
		r.Errno, r.Text = syscall.EACCES, store.Archived
	case "LeaseIdMissing", "SnapshotsPresent", "BlobImmutableDueToPolicy", "BlobImmutableDueToLegalHold":
		r.Errno = syscall.EPERM
	case "PathConflict":
		r.Errno = syscall.ENOTDIR
	case "DirectoryIsNotEmpty", "DirectoryNotEmpty":
		r.Errno = syscall.ENOTEMPTY
	case "InvalidBlockList":
		e.Kind, r.Final = store.PartsRefused, true
	case "RequestBodyTooLarge", "BlockListTooLong":
		r.Errno = syscall.EFBIG
	case "APINotImplemented", "NotImplemented", "FeatureNotYetSupportedForHierarchicalNamespaceAccounts", "FeatureNotSupportedForAccount":
		r.Errno, e.Status = syscall.EOPNOTSUPP, http.StatusNotImplemented
	case "OperationTimedOut":
		r.Errno, r.Temporary = syscall.ETIMEDOUT, true
	case "Md5Mismatch", "PendingCopyOperation":
		r.Temporary = true
	case "CannotVerifyCopySource": // with the status that the source gave
		if store.JudgeStatus(r, e.Status); e.Status == http.StatusNotFound {
			r.Errno = syscall.ENOENT
		}
		r.Final = r.Errno == syscall.EIO && store.IsFinal(e.Status)
	default:
		store.JudgeStatus(r, e.Status)
		r.Final = r.Errno == syscall.EIO && !foreign && store.IsFinal(e.Status)
	}
}

// failure is an error that no response has stated.
func failure(errno syscall.Errno, text string) error {
	reason := &ufs.Reason{Errno: errno, Text: text, Temporary: errno == syscall.EAGAIN}
	return &store.Error{Reason: reason, Err: errno}
}
