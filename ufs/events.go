package ufs

import "context"

// KeyReader is an ability of a bucket, whose Stat takes a listing: it looks at one key, which is cheaper.
type KeyReader interface {
	// StatKey describes the object of a name, or the marker of a directory if the name ends in a slash. It does not find out whether a directory
	// hides the object. attributed reports that [AttributeKeeper.Describe] may have something to add.
	//
	// EINVAL means that listings do not show such a key, and ENOTSUP that only Stat can tell.
	StatKey(ctx context.Context, name string) (info Info, attributed bool, err error)
}

// EventQueue delivers the notifications of a bucket. A message comes again until it is deleted.
type EventQueue interface {
	// Receive waits a while for messages. It may return none.
	Receive(ctx context.Context) ([]EventMessage, error)
	// Delete removes messages that one Receive has returned.
	Delete(ctx context.Context, messages []EventMessage) error
	Close()
}

// EventMessage is one delivery of a message.
type EventMessage struct{ Body, Receipt string }
