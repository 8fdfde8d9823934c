// Package proof is what goosefs check and the sources that it examines say to each other.
package proof

import "context"

// DirPrefix begins the name of the directory that a run writes into.
const DirPrefix = "goosefs-test-"

// Status is the outcome of a check.
type Status string

// The outcomes.
const (
	Passed  Status = "ok"
	Warning Status = "warning" // the source lacks something, and goosefs works without it
	Failed  Status = "FAILED"  // goosefs does not work right with these settings
	Skipped Status = "skipped"
)

// Finding is the result of a check. Its texts have no secrets.
type Finding struct {
	Name    string `json:"name"`
	Status  Status `json:"status"`
	Detail  string `json:"detail,omitempty"`  // what was seen
	Meaning string `json:"meaning,omitempty"` // for the user
	Remedy  string `json:"remedy,omitempty"`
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
