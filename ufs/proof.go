package ufs

import "context"

// FORMERLY Package proof is what goosefs check and the sources that it examines say to each other.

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
