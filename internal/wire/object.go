package wire

import (
	"crypto/sha256"
	"fmt"

	"goosefs/internal/wire/clusterpb"

	"google.golang.org/protobuf/proto"
)

// EmptyETag is that of an object without bytes, such as a directory.
const EmptyETag = "d41d8cd98f00b204e9800998ecf8427e"

// Version is what the description of an object is made from.
type Version struct {
	Description           []byte // as the masters store it; nil if the file did not come by the S3 proxy
	Dir                   bool
	ID, Length, CreatedMs int64
}

// Object describes the version. It always has an ETag, which stays as long as the version. One that is no MD5 ends with a dash and a
// number, so that clients do not compare it with the bytes.
func (v Version) Object() *clusterpb.ObjectDescription {
	d := DecodeDescription(v.Description)
	switch {
	case v.Dir:
		d.Etag = EmptyETag
	case d.Etag == "":
		sum := sha256.Sum256(fmt.Append(nil, v.ID, v.Length, v.CreatedMs)) // another cluster has the same ids
		d.Etag = fmt.Sprintf("%x-1", sum[:16])
	}
	return d
}

// DecodeDescription reads a description that the masters have stored.
func DecodeDescription(stored []byte) *clusterpb.ObjectDescription {
	d := new(clusterpb.ObjectDescription)
	if proto.Unmarshal(stored, d) != nil {
		d.Reset()
	}
	return d
}
