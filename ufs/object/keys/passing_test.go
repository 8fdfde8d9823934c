package keys

import (
	"context"
	"fmt"
	"testing"

	"goosefs/ufs"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// stsError is an answer as Amazon's library reports it.
type stsError struct {
	Refusal
	code string
}

func (e stsError) ErrorCode() string { return e.code }

func TestAnswersOfSTS(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		status             int
		code               string
		passing, throttled bool
	}{
		{400, "Throttling", true, true},
		{429, "", true, true},
		{400, "IDPCommunicationError", true, false},
		{400, "InvalidIdentityToken", true, false},
		{400, "ExpiredTokenException", true, false},
		{503, "ServiceUnavailable", true, false},
		{403, "AccessDenied", false, false},
		{400, "MalformedPolicyDocument", false, false},
	} {
		_, err := Renewed(func(context.Context) (credentials.Value, error) {
			return credentials.Value{}, fmt.Errorf("operation: %w", stsError{Refusal(test.status), test.code})
		}, nil).GetWithContext(nil)
		if ufs.Retryable(err) != test.passing || ufs.Refused(err) == test.passing || (ufs.Throttled(err) > 0) != test.throttled {
			t.Errorf("%+v: %#v", test, err)
		}
	}
}
