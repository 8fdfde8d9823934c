package fetch

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/link"
)

// This file is the table from what servers and networks do to what callers see.

// Failed makes an error about one URL.
func Failed(op string, at *url.URL, reason *ufs.Reason) error {
	return &fs.PathError{Op: op, Path: Mask(at.String()), Err: reason}
}

// Status is what a status means that is not a success.
func Status(x *Exchange) *ufs.Reason {
	reason := &ufs.Reason{Errno: syscall.EIO, Text: statusText(x.StatusCode), Object: true}
	switch code := x.StatusCode; {
	case code == http.StatusNotFound || code == http.StatusGone:
		reason.Errno = syscall.ENOENT
	case code == http.StatusUnauthorized || code == http.StatusForbidden || code == http.StatusUnavailableForLegalReasons:
		reason.Errno = syscall.EACCES
	case code == http.StatusPreconditionFailed:
		reason.Errno = syscall.ESTALE
	case code == http.StatusTooManyRequests:
		reason.Errno, reason.Temporary, reason.Busy, reason.Object = syscall.EAGAIN, true, true, false
	case code == http.StatusServiceUnavailable:
		reason.Temporary, reason.Busy, reason.Object = true, true, false
	case code == http.StatusRequestTimeout || code == http.StatusGatewayTimeout:
		reason.Errno, reason.Temporary, reason.Object = syscall.ETIMEDOUT, true, false
	case code == http.StatusBadGateway:
		reason.Temporary, reason.Object = true, false
	case code == http.StatusNotImplemented || code == http.StatusHTTPVersionNotSupported:
	case code >= 500 || code == http.StatusMisdirectedRequest || code == http.StatusTooEarly:
		reason.Temporary = true
	}
	if reason.Temporary {
		reason.RetryAfter = link.RetryAfter(x.Header, time.Now())
	}
	return reason
}

func statusText(code int) string {
	return fmt.Sprintf("the server answered %d %s", code, http.StatusText(code))
}

// Unanswered is the error of an exchange that brought no answer, or broke off.
func Unanswered(op string, at *url.URL, err error) error {
	var known *fs.PathError
	if errors.As(err, &known) {
		return err
	}
	path := Mask(at.String())
	if reason, ok := errors.AsType[*ufs.Reason](err); ok {
		return &fs.PathError{Op: op, Path: path, Err: reason}
	}
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return ufs.Ended(op, path, err)
	}
	reason := &ufs.Reason{Errno: syscall.EIO, Text: err.Error(), Temporary: true}
	var (
		closed  *link.DeniedAddress
		away    *Strayed
		timeout net.Error
	)
	switch {
	case errors.As(err, &closed):
		reason = &ufs.Reason{Errno: syscall.EACCES, Text: closed.Error(), Source: true}
	case errors.As(err, &away):
		reason = &ufs.Reason{Errno: syscall.EACCES, Text: away.Error(), Object: true}
	case errors.As(err, &timeout) && timeout.Timeout():
		reason.Errno = syscall.ETIMEDOUT
	case errors.Is(err, errRedirects):
		reason.Temporary, reason.Object = false, true
	case isCertificate(err):
		reason.Temporary, reason.Source = false, true
	}
	return &fs.PathError{Op: op, Path: path, Err: reason}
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

// Malformed is the error of an answer that breaks the protocol; another try may be served better.
func Malformed(op string, at *url.URL, text string) error {
	return Failed(op, at, &ufs.Reason{Errno: syscall.EIO, Text: text, Temporary: true})
}

// Strayed is a redirect that is not followed.
type Strayed struct {
	To     *url.URL // nil: to nothing that is a URL
	Why    string   // where it leads, as in "out of the mounted directory"
	Remedy string   // may be empty
}

func (s *Strayed) Error() string {
	if s.To == nil {
		return "redirected to nowhere"
	}
	text := "redirected " + s.Why + ", to " + Mask(s.To.String())
	if s.Remedy != "" {
		text += " (" + s.Remedy + ")"
	}
	return text
}
