package ufs

import (
	"encoding/hex"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"
)

// FORMERLY Package escape shows names that are not UTF-8, which the wire cannot carry. Each run of bytes that is not UTF-8 is shown in
// hexadecimal between %{ and }: the Latin-1 name "caf\xe9.txt" is caf%{E9}.txt. All other names are shown as they are.

// EscapeElement is how one element of a source's name is shown. If it cannot be, why says so, as in "its name is too long".
func EscapeElement(raw string) (shown, why string) {
	switch shown = EscapeText(raw); {
	case len(shown) > MaxName && shown != raw:
		return "", "its name is not UTF-8, and is longer than 255 bytes when escaped"
	case len(shown) > MaxName:
		return "", "its name is longer than 255 bytes"
	case !ValidElement(shown):
		return "", "its name has control characters, or is not allowed"
	case Unescape(shown) != raw:
		return "", "its name looks like the escaped form of one that is not UTF-8"
	}
	return shown, ""
}

// EscapeText escapes the bytes of a name or path that are not UTF-8.
func EscapeText(raw string) string {
	if utf8.ValidString(raw) {
		return raw
	}
	var out strings.Builder
	for raw != "" {
		bad := 0
		for bad < len(raw) && !startsWithRune(raw[bad:]) {
			bad++
		}
		if bad > 0 {
			fmt.Fprintf(&out, "%%{%X}", raw[:bad])
			raw = raw[bad:]
			continue
		}
		_, size := utf8.DecodeRuneInString(raw)
		out.WriteString(raw[:size])
		raw = raw[size:]
	}
	return out.String()
}

func startsWithRune(s string) bool {
	r, size := utf8.DecodeRuneInString(s)
	return r != utf8.RuneError || size > 1
}

var run = regexp.MustCompile(`%\{(?:[89A-F][0-9A-F])+\}`)

// Unescape is the source's name or path for one that is shown. An element that Text cannot have made stays as it is, so no two
// names lead to one file. No byte of ASCII, such as a slash or a dot, comes out of an escape.
func Unescape(shown string) string {
	if !strings.Contains(shown, "%{") {
		return shown
	}
	elements := strings.Split(shown, "/")
	for i, element := range elements {
		raw := run.ReplaceAllStringFunc(element, func(escaped string) string {
			bytes, _ := hex.DecodeString(escaped[2 : len(escaped)-1])
			return string(bytes)
		})
		if EscapeText(raw) == element {
			elements[i] = raw
		}
	}
	return strings.Join(elements, "/")
}
