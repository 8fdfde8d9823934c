package object

import (
	"net/http"

	"goosefs/ufs/object/s3store"
)

// A Dialect translates for a store whose headers are not S3's. Its methods are called concurrently.
type Dialect interface {
	// Request changes the headers of a request, before it is signed. With [Options.Forbids], it gets [Forbid] to translate.
	Request(*http.Request) error
	// Answer changes the headers of an answer.
	Answer(*http.Response)
}

// Forbid is the header by which a request says that it must not replace an object.
const Forbid = s3store.Forbid
