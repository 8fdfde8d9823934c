package conf

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/japanese"
	"golang.org/x/text/encoding/korean"
	"golang.org/x/text/encoding/simplifiedchinese"
	"golang.org/x/text/encoding/traditionalchinese"
)

// A Pair is one key and value as written, with the line they start on.
type Pair struct {
	Key, Value string
	Line       int // counted from 1; 0 where there are no lines
}

// ParseProperties reads a Java properties file: key=value, key: value or key value,
// # and ! comments, lines continued by a backslash, escapes. The text is UTF-8, or what
// DecodeText reads, with any line ends; comments may be anything. White space around a
// value is not part of it. Keys may occur twice; the pairs come in the order of the
// file. name is for errors only.
func ParseProperties(name string, data []byte) ([]Pair, error) {
	var pairs []Pair
	rest, line := DecodeText(data), 0
	for rest != "" {
		start := line + 1
		var logical string
		logical, rest, line = nextLine(rest, line)
		logical = strings.TrimLeft(logical, " \t\f")
		if logical == "" || logical[0] == '#' || logical[0] == '!' {
			continue
		}
		if !utf8.ValidString(logical) || strings.Contains(logical, "\x00") {
			return nil, &Error{Source: at(name, start), Reason: NotUTF8}
		}
		logical = strings.TrimLeftFunc(logical, noBreak)
		key, value := splitKey(logical)
		p := Pair{Line: start}
		var err error
		if p.Key, err = unescape(key); err == nil {
			p.Value, err = unescape(value)
		}
		if err != nil {
			return nil, &Error{Source: at(name, start), Reason: err.Error()}
		}
		if p.Key = strings.TrimRightFunc(p.Key, noBreak); p.Key == "" {
			return nil, &Error{Source: at(name, start), Reason: "no name before the value; write name=value"}
		}
		p.Value = strings.TrimSpace(p.Value)
		pairs = append(pairs, p)
	}
	return pairs, nil
}

// FormatProperties writes a properties file that ParseProperties reads back,
// sorted by key, below the comment lines. (White space around values is lost.)
func FormatProperties(values map[string]string, comment ...string) []byte {
	var b bytes.Buffer
	for _, c := range comment {
		fmt.Fprintf(&b, "# %s\n", strings.NewReplacer("\n", " ", "\r", " ").Replace(c))
	}
	for _, k := range sortedKeys(values) {
		fmt.Fprintf(&b, "%s=%s\n", escape(k, " \t\f=:#!"), escape(values[k], ""))
	}
	return b.Bytes()
}

// noBreak are the blanks that come with text from web pages, and are seen by nobody.
func noBreak(r rune) bool { return strings.ContainsRune("\u00A0\u202F\u3000\u200B\uFEFF", r) }

func at(name string, line int) string { return name + ":" + strconv.Itoa(line) }

// nextLine takes one logical line off text: continuations are joined without the
// white space that leads them. line is the number of the last line taken. A
// comment does not continue.
func nextLine(text string, line int) (logical, rest string, last int) {
	var b strings.Builder
	for first := true; ; first = false {
		i := strings.IndexAny(text, "\r\n")
		natural := text
		if i >= 0 {
			natural = text[:i]
			text = text[i:]
			text = text[len(lineEnd(text)):]
		} else {
			text = ""
		}
		line++
		trimmed := strings.TrimLeft(natural, " \t\f")
		if !first {
			natural = trimmed
		}
		comment := first && trimmed != "" && (trimmed[0] == '#' || trimmed[0] == '!')
		slashes := len(natural) - len(strings.TrimRight(natural, `\`))
		if comment || slashes%2 == 0 {
			b.WriteString(natural)
			return b.String(), text, line
		}
		b.WriteString(natural[:len(natural)-1])
		if text == "" {
			return b.String(), "", line
		}
	}
}

func lineEnd(text string) string {
	if strings.HasPrefix(text, "\r\n") {
		return "\r\n"
	}
	return text[:1]
}

// splitKey cuts at the first separator that is not escaped: = or :, with white
// space around, or white space alone.
func splitKey(line string) (key, value string) {
	i := 0
	for ; i < len(line) && !strings.ContainsRune(" \t\f=:", rune(line[i])); i++ {
		if line[i] == '\\' {
			i++
		}
	}
	i = min(i, len(line))
	key, value = line[:i], strings.TrimLeft(line[i:], " \t\f")
	if value != "" && (value[0] == '=' || value[0] == ':') {
		value = strings.TrimLeft(value[1:], " \t\f")
	}
	return key, value
}

func unescape(s string) (string, error) {
	if !strings.Contains(s, `\`) {
		return s, nil
	}
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		if s[i] != '\\' || i+1 == len(s) {
			b.WriteByte(s[i])
			continue
		}
		i++
		switch s[i] {
		case 't':
			b.WriteByte('\t')
		case 'n':
			b.WriteByte('\n')
		case 'r':
			b.WriteByte('\r')
		case 'f':
			b.WriteByte('\f')
		case 'u':
			r, n, err := unicodeEscape(s[i+1:])
			if err != nil {
				return "", err
			}
			b.WriteRune(r)
			i += n
		default:
			b.WriteByte(s[i])
		}
	}
	return b.String(), nil
}

// unicodeEscape reads what follows \u, and a second escape when the first is
// half of a surrogate pair. n is the number of bytes used.
func unicodeEscape(s string) (r rune, n int, err error) {
	hex := func(s string) (rune, bool) {
		if len(s) < 4 {
			return 0, false
		}
		v, err := strconv.ParseUint(s[:4], 16, 16)
		return rune(v), err == nil
	}
	r, ok := hex(s)
	if !ok {
		return 0, 0, invalidf(`\u without four hexadecimal digits; write \\u for a backslash and a u`)
	}
	if utf16.IsSurrogate(r) {
		if strings.HasPrefix(s[4:], `\u`) {
			if low, ok := hex(s[6:]); ok {
				if both := utf16.DecodeRune(r, low); both != utf8.RuneError {
					return both, 10, nil
				}
			}
		}
		return 0, 0, invalidf(`\u%s is half of a character; write both halves, or the character itself`, s[:4])
	}
	return r, 4, nil
}

// escape protects backslashes, line ends and the characters in special.
func escape(s, special string) string {
	var b strings.Builder
	for _, r := range s {
		switch {
		case r == '\\':
			b.WriteString(`\\`)
		case r == '\n':
			b.WriteString(`\n`)
		case r == '\r':
			b.WriteString(`\r`)
		case r == '\f':
			b.WriteString(`\f`)
		case r < ' ':
			fmt.Fprintf(&b, `\u%04x`, r)
		case strings.ContainsRune(special, r):
			b.WriteString(`\` + string(r))
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

// NotUTF8 is what to tell of a value in an unknown code page.
const NotUTF8 = "not UTF-8 text; save the file as UTF-8, or name its code page in the first line, e.g. # coding: gbk"

// DecodeText makes UTF-8 of a text file whose encoding is certain: by a byte order mark, by the zero bytes of UTF-16, or by
// a comment in its first two lines that names it, as editors read it. Any other text is returned as it is.
func DecodeText(data []byte) string {
	if order, text := utf16Order(data); order != nil {
		units := make([]uint16, len(text)/2)
		for i := range units {
			units[i] = order.Uint16(text[2*i:])
		}
		return string(utf16.Decode(units))
	}
	text := string(bytes.TrimPrefix(data, []byte("\uFEFF")))
	if utf8.ValidString(text) {
		return text
	}
	if page := codePage(declared(text)); page != nil {
		if decoded, err := page.NewDecoder().String(text); err == nil && !strings.ContainsRune(decoded, utf8.RuneError) {
			return decoded
		}
	}
	return text
}

// utf16Order is the byte order of UTF-16 text and the text after its mark, nil for other text. Without a mark the first
// character tells, as configuration begins with ASCII.
func utf16Order(data []byte) (binary.ByteOrder, []byte) {
	if len(data) < 2 || len(data)%2 != 0 {
		return nil, nil
	}
	switch first, second := data[0], data[1]; {
	case first == 0xFF && second == 0xFE:
		return binary.LittleEndian, data[2:]
	case first == 0xFE && second == 0xFF:
		return binary.BigEndian, data[2:]
	case first != 0 && second == 0:
		return binary.LittleEndian, data
	case first == 0 && second != 0:
		return binary.BigEndian, data
	}
	return nil, nil
}

var coding = regexp.MustCompile(`(?i)(?:coding|charset)["']?\s*[:=]\s*["']?([-\w]+)`)

// declared is the code page that a comment in the first two lines names, "" if none does.
func declared(text string) string {
	for _, line := range strings.SplitN(text, "\n", 3)[:min(2, 1+strings.Count(text, "\n"))] {
		if line = strings.TrimSpace(line); line == "" || line[0] != '#' && line[0] != '!' {
			continue
		}
		if m := coding.FindStringSubmatch(line); m != nil {
			return m[1]
		}
	}
	return ""
}

// codePage finds a code page by any usual name, nil if there is none.
func codePage(name string) encoding.Encoding {
	plain := func(name string) string {
		return strings.NewReplacer("-", "", "_", "", " ", "").Replace(strings.ToLower(name))
	}
	name = plain(name)
	switch name {
	case "":
		return nil
	case "gbk", "gb2312", "gb18030", "cp936", "ms936", "windows936", "euccn":
		return simplifiedchinese.GB18030
	case "big5", "big5hkscs", "cp950":
		return traditionalchinese.Big5
	case "shiftjis", "sjis", "cp932", "windows31j":
		return japanese.ShiftJIS
	case "eucjp":
		return japanese.EUCJP
	case "euckr", "cp949":
		return korean.EUCKR
	case "latin1":
		return charmap.ISO8859_1
	}
	if number, ok := strings.CutPrefix(name, "cp125"); ok {
		name = "windows125" + number
	}
	for _, page := range charmap.All {
		if named, ok := page.(interface{ String() string }); ok && plain(named.String()) == name {
			return page
		}
	}
	return nil
}
