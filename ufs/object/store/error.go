package store

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"net/url"
	"strings"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/link"
)

// Error is the failure of a request. If the transport fails with a [ufs.Reason], that is its Reason. An [fs.PathError], as from a
// payload's file or a context's cause, is returned without an Error.
type Error struct {
	Reason *ufs.Reason
	Status int    // of the HTTP response, which may have begun as a success; 0: none came
	Code   string // the store's own name for it
	Kind   Kind
	Err    error // of the library or the transport

	Denied RightsRequest // that the credentials, which are valid, may not make; else zero
}

// Kind tells apart the refusals that a caller can work around.
type Kind int

// The kinds of refusals.
const (
	Other         Kind = iota
	NotUnderstood      // the store may not know an argument of the request
	Overtaken          // another write of the key came between; an upload cannot be committed after that
	PartsRefused       // the upload cannot be committed with these parts
)

// Archived is the text of the Reason for an object that cannot be read until it is restored.
const Archived = "the object is archived: restore it first"

// Error implements error.
func (e *Error) Error() string { return e.Reason.Error() }

// Unwrap returns the reason first, so that errors.As finds its errno.
func (e *Error) Unwrap() []error { return []error{e.Reason, e.Err} }

// Details returns the [Error] in err, or the zero value.
func Details(err error) Error {
	if e, ok := errors.AsType[*Error](err); ok {
		return *e
	}
	return Error{}
}

// Unanswered is the reason of a request that brought no answer, or one that makes no sense.
func Unanswered(err error) *ufs.Reason {
	reason := &ufs.Reason{Errno: syscall.EIO, Text: withoutKey(err), Temporary: true}
	var (
		closed  *link.DeniedAddress
		timeout net.Error
	)
	switch {
	case errors.As(err, &closed):
		reason = &ufs.Reason{Errno: syscall.EACCES, Text: closed.Error(), Source: true}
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

// withoutKey returns the text of an error with only the store's address in place of the request's URL. The cause of an outage is shown to
// all users of a source, who may not know of that key.
func withoutKey(err error) string {
	if request, ok := errors.AsType[*url.Error](err); ok {
		if at, invalid := url.Parse(request.URL); invalid == nil {
			return strings.ReplaceAll(err.Error(), request.URL, at.Scheme+"://"+at.Host)
		}
	}
	return err.Error()
}

// IsFinal reports whether a store that gives this status, with no code that says more, objects to the request itself.
func IsFinal(status int) bool {
	const clientClosed = 499
	return status >= 400 && status < clientClosed && status != http.StatusTooEarly && status != http.StatusMisdirectedRequest
}

// JudgeStatus judges a refusal whose code says nothing.
func JudgeStatus(reason *ufs.Reason, status int) {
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
