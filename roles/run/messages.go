package run

import (
	"errors"
	"time"
)

// Request is what a task tells its server first.
type Request struct {
	Placement
	Meeting
	// Ask has all that must be equal among the tasks of a server. Its keys are the words by which a refusal names a difference.
	Ask   map[string]string
	Cache string // where the task would keep its cache by itself
}

// progress is how far a task's program has come.
type progress struct {
	Started  bool `json:",omitempty"` // a server has let it start
	Group    int  `json:",omitempty"` // its process group; 0: that of the task
	Stopping bool `json:",omitempty"` // a signal has asked it to end
	Done     bool `json:",omitempty"` // it has ended
	Failed   bool `json:",omitempty"` // with Done: its exit code is not 0
}

// taskMessage goes from a task to its server. The first one has a Request.
type taskMessage struct {
	Request  *Request `json:",omitempty"`
	Starter  bool     `json:",omitempty"` // the task has started this server
	Progress progress
}

// Offer is what a server has ready for the programs.
type Offer struct {
	Folder   string        // of the cache
	Patience time.Duration // how long processes may go on writing after their program has ended
	Shared   bool          // another job has started it
	Handover *Handover     // nil: the server cannot have a successor
}

// hostMessage goes from a server to a task. The first one has Server.
type hostMessage struct {
	Server  int     `json:",omitempty"` // its process id
	Say     string  `json:",omitempty"` // for the user
	Ready   *Offer  `json:",omitempty"` // the program may start; the files of a Handover come with it
	Loss    *string `json:",omitempty"` // see [Host.ReportLoss]
	End     bool    `json:",omitempty"` // the task may exit when the connection closes
	Last    bool    `json:",omitempty"` // with End: the server exits, too
	Failure string  `json:",omitempty"` // with End
}

// quietFor is how long a wait may last before the user learns of it.
const quietFor = 3 * time.Second

// Announce says what the caller waits for, unless stop is called soon.
func Announce(say func(string, ...any), format string, args ...any) (stop func() bool) {
	return time.AfterFunc(quietFor, func() { say(format, args...) }).Stop
}

func textOf(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

func errorOf(text string) error {
	if text == "" {
		return nil
	}
	return errors.New(text)
}
