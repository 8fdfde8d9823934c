package activity

import (
	"strconv"
	"strings"
)

// Text is a name of any bytes. In JSON it is quoted as in Go if it is not printable UTF-8, so that no byte is lost.
type Text string

// String returns the name in a form that is safe on a terminal, and is one line.
func (t Text) String() string {
	if quoted := strconv.QuoteToGraphic(string(t)); len(quoted) != len(t)+2 {
		return quoted
	}
	return string(t)
}

// MarshalText implements [encoding.TextMarshaler].
func (t Text) MarshalText() ([]byte, error) { return []byte(t.String()), nil }

// UnmarshalText implements [encoding.TextUnmarshaler].
func (t *Text) UnmarshalText(text []byte) (err error) {
	name := string(text)
	if strings.HasPrefix(name, `"`) {
		name, err = strconv.Unquote(name)
	}
	*t = Text(name)
	return err
}
