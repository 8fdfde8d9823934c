package wire

import (
	"encoding/base64"
	"strings"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// trailerLimit bounds what a status takes in the trailers of a call. The HTTP/2 of the official clients accepts headers of
// 8 KiB in all, and ends a call with more of them with an error of its own. The rest is for the other headers, and for what
// proxies add.
const trailerLimit = 7 << 10

// trailerSize is how many bytes a status takes in the trailers: its text with the bytes escaped that a header cannot carry,
// and, if it has details, all of it once more in base64.
func trailerSize(s *status.Status) int {
	size := 0
	for _, b := range []byte(s.Message()) {
		if b < ' ' || b > '~' || b == '%' {
			size += 2
		}
		size++
	}
	if p := s.Proto(); len(p.GetDetails()) > 0 {
		size += base64.RawStdEncoding.EncodedLen(proto.Size(p))
	}
	return size
}

// withoutMiddle keeps about that many bytes of a text: the cause of an error is at its end, what it is about at its start.
func withoutMiddle(text string, keep int) string {
	if len(text) <= keep {
		return text
	}
	end := keep / 4
	return strings.ToValidUTF8(text[:keep-end], "") + "…" + strings.ToValidUTF8(text[len(text)-end:], "")
}
