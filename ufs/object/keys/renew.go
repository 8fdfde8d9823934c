// Package keys is what the kinds of buckets share in getting credentials: it renews temporary keys, tells which cloud the host is in,
// and reads Hadoop's lists of provider classes.
package keys

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/ufs"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

const (
	fetchTimeout = 30 * time.Second
	ahead        = 5 * time.Minute  // of their end keys are renewed; metadata services have the next ones by then
	margin       = 30 * time.Second // before their end keys sign no more: a request takes time to arrive
	pause        = 10 * time.Second // after a renewal that failed
	slow         = time.Second      // a fetch that took this long to fail answers for all who ask within as long: they would wait for it one by one
)

// Fetch gets keys. An Expiration of zero means that they do not expire.
type Fetch func(context.Context) (credentials.Value, error)

// Renewed are the keys that fetch gives, first when a request needs them. They are renewed in the background before they expire, and at once
// when one of files changes. If that fails, the old ones stay for as long as they hold. fetch is never called twice at a time.
func Renewed(fetch Fetch, log *slog.Logger, files ...string) *credentials.Credentials {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return credentials.New(&renewing{fetch: fetch, log: log, files: files})
}

type renewing struct {
	fetch Fetch
	log   *slog.Logger
	files []string

	fetching struct { // taken before mu
		sync.Mutex
		failure error     // of a slow fetch
		until   time.Time // when it stops to count
	}
	mu struct {
		sync.Mutex
		value      credentials.Value
		held       bool      // value has been fetched
		news       bool      // the library has not seen value
		renew, end time.Time // zero: never
		stamp      string    // of the files, before the last fetch
		busy       bool      // a renewal runs in the background
	}
}

// schedule says when keys are renewed, and when they sign no more. Keys that seem expired already are tried: the clock may be wrong.
func schedule(now, expires time.Time) (renew, end time.Time) {
	if expires.IsZero() {
		return renew, end
	}
	life := max(expires.Sub(now), pause)
	return now.Add(life - min(ahead, life/2)), now.Add(life - min(margin, life/10))
}

func reached(t time.Time) bool { return !t.IsZero() && !time.Now().Before(t) }

// stamp changes when one of the files does.
func (r *renewing) stamp() string {
	var text strings.Builder
	for _, path := range r.files {
		if info, err := os.Stat(path); err == nil {
			text.WriteString(strconv.FormatInt(info.ModTime().UnixNano(), 36) + " " + strconv.FormatInt(info.Size(), 36))
		}
		text.WriteByte(',')
	}
	return text.String()
}

// IsExpired implements credentials.Provider. The library asks before each request.
func (r *renewing) IsExpired() bool {
	stamp := r.stamp()
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.mu.held || r.mu.news || reached(r.mu.end) || stamp != r.mu.stamp {
		return true
	}
	if reached(r.mu.renew) && !r.mu.busy {
		r.mu.busy = true
		go func() {
			r.fetching.Lock()
			defer r.fetching.Unlock()
			_ = r.update() // it logs, and the request that finds the keys expired gets an error of its own
			r.mu.Lock()
			defer r.mu.Unlock()
			r.mu.busy = false
		}()
	}
	return false
}

// Retrieve implements credentials.Provider. The library calls it when IsExpired says so, and when the store has refused the keys as expired.
func (r *renewing) Retrieve() (credentials.Value, error) {
	r.fetching.Lock()
	defer r.fetching.Unlock()
	r.mu.Lock()
	ready := r.mu.news && !reached(r.mu.end)
	r.mu.Unlock()
	if !ready {
		begin := time.Now()
		if begin.Before(r.fetching.until) {
			return credentials.Value{}, r.fetching.failure
		}
		if err := r.update(); err != nil {
			if time.Since(begin) >= slow {
				r.fetching.failure, r.fetching.until = err, time.Now().Add(slow)
			}
			return credentials.Value{}, err
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.news = false
	return r.mu.value, nil
}

// RetrieveWithCredContext implements credentials.Provider. The keys are for all requests, so the context of one does not count.
func (r *renewing) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return r.Retrieve()
}

// update fetches keys. It fails only if there are none that hold. The caller holds r.fetching.
func (r *renewing) update() error {
	ctx, cancel := context.WithTimeout(context.Background(), fetchTimeout)
	defer cancel()
	stamp := r.stamp()
	v, err := r.fetch(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.stamp = stamp
	switch {
	case err == nil:
		r.mu.value, r.mu.held, r.mu.news = v, true, true
		r.mu.renew, r.mu.end = schedule(time.Now(), v.Expiration)
	case r.mu.held && !reached(r.mu.end):
		r.mu.renew = time.Now().Add(pause)
		r.log.Warn("cannot renew the keys of a bucket: the old ones stay in use", "err", err)
	default: // err is not wrapped: the errno of a missing token file is not the request's
		reason := &ufs.Reason{Errno: syscall.EACCES, Text: "cannot get keys: " + err.Error(), Temporary: Passing(err), Source: true}
		if throttled(err) {
			reason.RetryAfter = throttlePause
		}
		return reason
	}
	return nil
}

// throttlePause is how long a service of keys is left alone after it has asked for fewer requests.
const throttlePause = 2 * time.Second

// answerOf returns the status and the error code of a service's answer, as far as it has them.
func answerOf(err error) (status int, code string) {
	var (
		answered interface{ HTTPStatusCode() int }
		coded    interface{ ErrorCode() string }
	)
	if errors.As(err, &answered) {
		status = answered.HTTPStatusCode()
	}
	if errors.As(err, &coded) {
		code = coded.ErrorCode()
	}
	return status, code
}

// throttled reports whether a service has asked for fewer requests. Amazon's STS says that with status 400.
func throttled(err error) bool {
	status, code := answerOf(err)
	switch code {
	case "Throttling", "ThrottlingException", "ThrottledException", "RequestThrottled", "RequestThrottledException",
		"TooManyRequestsException", "RequestLimitExceeded", "SlowDown":
		return true
	}
	return status == http.StatusTooManyRequests
}

// Passing reports whether a service that gave no keys may give some later: it did not answer, was busy, could not reach the
// identity provider, or got a token that is about to be renewed.
func Passing(err error) bool {
	status, code := answerOf(err)
	switch code {
	case "IDPCommunicationError", "InvalidIdentityToken", "ExpiredToken", "ExpiredTokenException", "RequestTimeout", "RequestTimeoutException":
		return true
	}
	if status != 0 {
		return status >= 500 || status == http.StatusRequestTimeout || throttled(err)
	}
	var (
		network *net.OpError
		timeout interface{ Timeout() bool }
	)
	return errors.As(err, &network) || errors.As(err, &timeout) && timeout.Timeout()
}

// Classes reads the value of an option as Hadoop's list of provider classes, and gives the sources that they stand for, in order. known
// has the classes without their packages and without the ending CredentialsProvider, which has several spellings.
func Classes[S any](option, list string, known map[string][]S) (sources []S, err error) {
	for _, class := range strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r <= ' ' }) {
		short, _, _ := strings.Cut(class[strings.LastIndexByte(class, '.')+1:], "Credential")
		short = strings.TrimSuffix(short, "AWS")
		found, ok := known[short]
		if !ok {
			return nil, fmt.Errorf("option %s: the class %s is not supported; leave it out, or name one of %s",
				option, class, strings.Join(slices.Sorted(maps.Keys(known)), ", "))
		}
		sources = append(sources, found...)
	}
	return sources, nil
}

// Accepts is [Classes] for a table of options, which only wants to know whether a list can be followed.
func Accepts[S any](option string, known map[string][]S) func(list string) error {
	return func(list string) error {
		_, err := Classes(option, list, known)
		return err
	}
}
