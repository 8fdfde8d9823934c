package ufs

import (
	"context"
	"crypto/rand"
	"regexp"
	"syscall"
	"time"
)

// goosefs check and the sources that it examines talk to each other in a [Check] and its [Finding].

// CheckDirPrefix begins the name of the directory that a run writes into.
const CheckDirPrefix = "goosefs-test-"

// FindingStatus is the outcome of a check.
type FindingStatus string

// The outcomes.
const (
	CheckPassed  FindingStatus = "ok"
	CheckWarning FindingStatus = "warning" // the source lacks something, and goosefs works without it
	CheckFailed  FindingStatus = "FAILED"  // goosefs does not work right with these settings
	CheckSkipped FindingStatus = "skipped"
)

// Finding is the result of a check. Its texts have no secrets.
type Finding struct {
	Name    string        `json:"name"`
	Status  FindingStatus `json:"status"`
	Detail  string        `json:"detail,omitempty"`  // what was seen
	Meaning string        `json:"meaning,omitempty"` // for the user
	Remedy  string        `json:"remedy,omitempty"`
}

// Check examines one thing. Checks may run concurrently. Run need not name its finding.
type Check struct {
	Name   string
	Writes bool
	Run    func(context.Context) Finding
}

// Prober examines the requests of a bucket, below one directory.
type Prober interface {
	Checks() []Check
	// Cleanup removes the directory with its uploads, and with its old versions as far as the credentials may. kept says why some of those stay.
	Cleanup(ctx context.Context) (kept string, err error)
}

// Advice names a request that a store has denied, and the rights that it needs. It travels in the text of the error, since that is all that
// the journal keeps of a parked change.
type Advice struct{ Request, Grant string }

// String has no parenthesis, and no other colon before a space.
func (a Advice) String() string { return a.Request + " was refused: " + a.Grant }

// AppendTo returns the text of an error with the advice.
func (a Advice) AppendTo(text string) string { return text + " (" + a.String() + ")" }

// CutAdvice returns the text of an error without its advice, and that advice. It is empty if there is none.
func CutAdvice(text string) (rest, advice string) {
	at := regexp.MustCompile(` \(([A-Za-z2 ]+ was refused: grant [^()]+)\)`).FindStringSubmatchIndex(text)
	if at == nil {
		return text, ""
	}
	return text[:at[0]] + text[at[1]:], text[at[2]:at[3]]
}

// checkLimit is how long a bucket may take for each request of [CheckWritable].
const checkLimit = 5 * time.Second

// WriteCheckName is a name for [CheckWritable] that no file has.
const WriteCheckName = ".goosefs-write-check"

// CheckWritable returns the refusal of a bucket that lastingly denies writes to a name, with the right that is missing. It starts an upload
// and cancels it, so nothing becomes visible. Other failures prove nothing, and give nil. So do other kinds of under file systems, whose
// uploads are files, unless they have a method ProbeWrite.
func CheckWritable(ctx context.Context, u UFS, name string) error {
	// The caller's end must not leave an upload behind.
	ctx = context.WithoutCancel(ctx)
	beginning, cancel := context.WithTimeout(ctx, checkLimit)
	defer cancel()
	if p, able := u.(interface {
		ProbeWrite(context.Context, string) error
	}); able {
		if err := p.ProbeWrite(beginning, name); denied(err) {
			return err
		}
	}
	changer, able := u.(Changer)
	if !able || !changer.Copies() {
		return nil
	}
	draft := Draft{Name: name, Token: "check-" + rand.Text(), Size: -1}
	upload, err := changer.Begin(beginning, draft)
	if denied(err) {
		return err
	}
	cancelCheck(ctx, changer, draft, upload) // also after a failure, which may be a lost answer
	return nil
}

func denied(err error) bool {
	errno := Errno(err)
	return !Retryable(err) && (errno == syscall.EACCES || errno == syscall.EPERM || errno == syscall.EROFS)
}

// cancelTries is how often the upload of a check is canceled before it is left. It has no bytes.
const cancelTries = 3

// cancelCheck cancels the upload of a check, by its token if there is no handle. All tries share one checkLimit.
func cancelCheck(ctx context.Context, changer Changer, draft Draft, upload string) {
	ctx, cancel := context.WithTimeout(ctx, checkLimit)
	defer cancel()
	for range cancelTries {
		err := changer.Cancel(ctx, draft, upload)
		if !Retryable(err) || ctx.Err() != nil {
			return
		}
	}
}
