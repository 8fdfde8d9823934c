package audit

import (
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"goosefs/metastore"
)

// event is one line. Empty texts are written as null.
type event struct {
	at                 time.Time
	succeeded, allowed bool
	user, auth         string // whose rights count, and how the caller is known
	by, peer           string // who asked for them; who the kernel or the certificate names
	ip, cmd            string
	src, dst           string
	inode              *metastore.Inode // at src
	took               time.Duration
	failure            string // the name of an errno or a status code
}

// The longest texts in a line, before escaping.
const (
	maxPath = 4096
	maxName = 256
)

// appendTo writes the line: Alluxio's fields in their order, between the time and three more. Only this function's own texts have tabs,
// line ends and equals signs.
func (e *event) appendTo(b []byte) []byte {
	b = appendTime(b, e.at)
	b = strconv.AppendBool(append(b, "\tsucceeded="...), e.succeeded)
	b = strconv.AppendBool(append(b, "\tallowed="...), e.allowed)
	b = appendName(append(b, "\tugi="...), e.user)
	b = append(append(append(b, " (AUTH="...), e.auth...), ')')
	b = appendPath(append(b, "\tip="...), e.ip)
	b = appendName(append(b, "\tcmd="...), e.cmd)
	b = appendPath(append(b, "\tsrc="...), e.src)
	b = appendPath(append(b, "\tdst="...), e.dst)
	if b = append(b, "\tperm="...); e.inode == nil {
		b = append(b, null...)
	} else {
		b = appendName(append(appendName(b, e.inode.Owner), ':'), e.inode.Group)
		b = append(append(b, ':'), fs.FileMode(e.inode.Mode).Perm().String()[1:]...)
	}
	b = strconv.AppendInt(append(b, "\texecutionTimeUs="...), e.took.Microseconds(), 10)
	b = appendName(append(b, "\tby="...), e.by)
	b = appendName(append(b, "\tpeer="...), e.peer)
	b = appendName(append(b, "\terror="...), e.failure)
	return append(b, '\n')
}

func appendTime(b []byte, t time.Time) []byte {
	return t.UTC().AppendFormat(append(b, "time="...), "2006-01-02T15:04:05.000Z")
}

const null = "null"

func appendPath(b []byte, text string) []byte { return appendEscaped(b, text, "%=", maxPath) }
func appendName(b []byte, text string) []byte { return appendEscaped(b, text, "%= (),:", maxName) }

// appendEscaped writes as %XX the special bytes, and all that is not a visible character or a space. A text that is cut ends in "%...".
func appendEscaped(b []byte, text, special string, limit int) []byte {
	switch text {
	case "":
		return append(b, null...)
	case null:
		return append(b, "%6Eull"...)
	}
	for i := 0; i < len(text); {
		if i >= limit {
			return append(b, "%..."...)
		}
		r, n := utf8.DecodeRuneInString(text[i:])
		if r != utf8.RuneError && unicode.IsPrint(r) && !strings.ContainsRune(special, r) {
			b = append(b, text[i:i+n]...)
		} else {
			for _, c := range []byte(text[i : i+n]) {
				b = fmt.Appendf(b, "%%%02X", c)
			}
		}
		i += n
	}
	return b
}
