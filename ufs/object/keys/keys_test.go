package keys

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"goosefs/ufs"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// service gives numbered keys. Time is simulated.
type service struct {
	life  time.Duration
	given atomic.Int32
	asked atomic.Int32
	down  atomic.Bool
}

func (s *service) fetch(ctx context.Context) (credentials.Value, error) {
	s.asked.Add(1)
	if s.down.Load() {
		<-ctx.Done()
		return credentials.Value{}, &net.OpError{Op: "dial", Err: errors.New("silence")}
	}
	return credentials.Value{AccessKeyID: strconv.Itoa(int(s.given.Add(1))), Expiration: time.Now().Add(s.life)}, nil
}

func TestRenewed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &service{life: time.Hour}
		keys := Renewed(s.fetch, nil)
		want := func(after time.Duration, id string) {
			t.Helper()
			time.Sleep(after)
			begin := time.Now()
			if v, err := keys.GetWithContext(nil); err != nil || v.AccessKeyID != id || time.Since(begin) != 0 {
				t.Fatalf("want %s at once: %q, %v, after %v", id, v.AccessKeyID, err, time.Since(begin))
			}
			synctest.Wait()
		}
		want(0, "1")
		want(54*time.Minute, "1")
		want(time.Minute, "1") // starts the renewal
		want(0, "2")
		want(3*time.Hour, "3") // after an idle time
		keys.Expire()          // the store has refused them
		want(0, "4")

		s.down.Store(true)
		s.asked.Store(0)
		want(55*time.Minute, "4")
		for range 4 * 60 {
			want(time.Second, "4")
		}
		if n := s.asked.Load(); n < 2 || n > 7 {
			t.Errorf("asked %d times in 4 minutes", n)
		}
		time.Sleep(time.Minute)
		if _, err := keys.GetWithContext(nil); ufs.Errno(err) != syscall.EACCES || !ufs.Retryable(err) {
			t.Errorf("expired keys, and no service: %v", err)
		}
		s.down.Store(false)
		if _, err := keys.GetWithContext(nil); err == nil {
			t.Error("who has waited for a slow failure asks again")
		}
		want(time.Second, "5")
	})
}

// Keys that seem expired when they come are tried, and not fetched again for each request.
func TestWrongClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &service{life: -time.Hour}
		keys := Renewed(s.fetch, nil)
		for range 100 {
			if v, err := keys.GetWithContext(nil); err != nil || v.AccessKeyID != "1" {
				t.Fatalf("%q, %v", v.AccessKeyID, err)
			}
		}
	})
}

func TestCloudOf(t *testing.T) {
	const vendor = "class/dmi/id/sys_vendor"
	for _, test := range []struct {
		file, text string
		want       Cloud
	}{
		{vendor, "Amazon EC2\n", Amazon}, {"hypervisor/uuid", "ec2e1916-9099\n", Amazon}, {vendor, "Tencent Cloud\n", Tencent},
		{"class/dmi/id/product_name", "Google Compute Engine\n", Google},
		{vendor, "QEMU\n", Elsewhere}, {"hypervisor/uuid", "7ec2\n", Elsewhere}, {"other", "Amazon EC2\n", Elsewhere},
	} {
		if got := CloudOf(fstest.MapFS{test.file: {Data: []byte(test.text)}}); got != test.want {
			t.Errorf("%+v: %d", test, got)
		}
	}
}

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
