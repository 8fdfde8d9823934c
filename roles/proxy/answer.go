package proxy

import (
	"context"
	"encoding/xml"
	"errors"
	"io"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/roles/proxy/s3api"
)

func errnoOf(err error) syscall.Errno {
	errno, _ := errors.AsType[syscall.Errno](err)
	return errno
}

// isAbsent says whether an error means that there is no such path.
func isAbsent(err error) bool { return errnoOf(err) == syscall.ENOENT }

// errorOf is what a client is told of an error.
func errorOf(err error) *s3api.Error {
	if known, is := errors.AsType[*s3api.Error](err); is {
		return known
	}
	code := s3api.InternalError
	switch errnoOf(err) {
	case syscall.ENOENT:
		code = s3api.NoSuchKey
	case syscall.EIDRM:
		code = s3api.NoSuchUpload
	case syscall.EACCES, syscall.EPERM, syscall.EROFS:
		code = s3api.AccessDenied
	case syscall.EALREADY:
		code = s3api.PreconditionFailed
	case syscall.EISDIR, syscall.ENOTDIR, syscall.EEXIST:
		return &s3api.Error{Code: s3api.KeyConflict, Message: "A key cannot be both a file and a directory. " + err.Error()}
	case syscall.EBUSY:
		code = s3api.OperationAborted
	case syscall.EINVAL:
		code = s3api.InvalidArgument
	case syscall.ENAMETOOLONG:
		code = s3api.KeyTooLong
	case syscall.EDQUOT:
		code = s3api.QuotaExceeded
	case syscall.ENOSPC:
		code = s3api.InsufficientStorage
	case syscall.ENOTSUP:
		code = s3api.NotImplemented
	case syscall.EAGAIN, syscall.ESTALE, syscall.ETIMEDOUT, syscall.EBADF:
		code = s3api.ServiceUnavailable
	}
	return &s3api.Error{Code: code, Message: err.Error()}
}

// explain is NoSuchBucket if that is why the path of the request is absent, and else err.
func (q *request) explain(err error) error {
	if isAbsent(err) {
		if _, missing := q.statBucket(q.bucket); missing != nil {
			return missing
		}
	}
	return err
}

func (q *request) statBucket(bucket string) (client.Info, error) {
	info, err := q.fs.Stat(q.ctx, "/"+bucket, client.StatOptions{})
	if isAbsent(err) || err == nil && !info.Dir {
		return info, s3api.NoSuchBucket.Errorf("There is no directory /%s.", bucket)
	}
	return info, err
}

type errorResult struct {
	XMLName   xml.Name `xml:"Error"`
	Code      s3api.Code
	Message   string
	Resource  string
	RequestID string `xml:"RequestId"`
}

// count notes a failure, and returns what the client is told.
func (q *request) count(err error) errorResult {
	e := errorOf(err)
	n, _ := q.proxy.counts.failed.LoadOrStore(e.Code, new(atomic.Int64))
	n.(*atomic.Int64).Add(1)
	log := q.proxy.log.Debug
	if e.Code == s3api.InternalError && q.r.Context().Err() == nil && !errors.Is(err, context.Canceled) {
		log = q.proxy.log.Warn
	}
	log("a request failed", "id", q.id, "user", q.user, "from", q.r.RemoteAddr, "method", q.r.Method, "path", q.r.URL.Path, "err", err)
	return errorResult{Code: e.Code, Message: e.Message, Resource: q.r.URL.Path, RequestID: q.id}
}

// fail answers with an error. If a part of an object is sent already, it breaks the connection: that is all a client can be told.
func (q *request) fail(err error) {
	result := q.count(err)
	if q.answering {
		panic(http.ErrAbortHandler)
	}
	q.send(result.Code.Status(), result)
}

// send answers with XML.
func (q *request) send(status int, result any) {
	body, _ := xml.Marshal(result) // of the types here that cannot fail
	if !q.answering {
		q.w.Header().Set("Content-Length", strconv.Itoa(len(xml.Header)+len(body)))
		q.beginXML(status)
	}
	q.w.Write(body) // a client that is gone needs no answer
}

func (q *request) beginXML(status int) {
	q.w.Header().Set("Content-Type", "application/xml")
	q.begin(status)
	io.WriteString(q.w, xml.Header)
}

func (q *request) begin(status int) {
	q.answering = true
	q.w.WriteHeader(status)
}

// sendWhenDone answers with the result of work that may take longer than clients wait. Then it sends 200 and spaces meanwhile, and an
// error in the body, as S3 does. work must not touch the answer.
func (q *request) sendWhenDone(work func() (any, error)) error {
	result, err := func() (any, error) {
		var waiting sync.WaitGroup
		done := make(chan struct{})
		defer waiting.Wait()
		defer close(done)
		waiting.Go(func() { q.keepAlive(done) })
		return work()
	}()
	if err != nil && !q.answering {
		return err
	}
	if err != nil {
		result = q.count(q.explain(err))
	}
	q.send(http.StatusOK, result)
	return nil
}

func (q *request) keepAlive(done <-chan struct{}) {
	for {
		select {
		case <-done:
			return
		case <-time.After(q.proxy.options.keepAlive):
		}
		if !q.answering {
			q.beginXML(http.StatusOK)
		}
		io.WriteString(q.w, " ")
		q.w.(http.Flusher).Flush()
	}
}

// result begins the results of operations, which have S3's namespace.
type result struct {
	Namespace namespace `xml:"xmlns,attr"`
}

type namespace struct{}

func (namespace) MarshalText() ([]byte, error) {
	return []byte("http://s3.amazonaws.com/doc/2006-03-01/"), nil
}

type owner struct{ ID, DisplayName string }

func ownerOf(user string) *owner { return &owner{user, user} }

// timestamp is a time in XML, in whole seconds like Last-Modified: clients compare the two.
func timestamp(t time.Time) string {
	return t.UTC().Truncate(time.Second).Format("2006-01-02T15:04:05.000Z")
}

func quoted(etag string) string { return `"` + etag + `"` }
