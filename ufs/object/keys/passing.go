package keys

import (
	"errors"
	"net"
	"net/http"
	"time"
)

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
