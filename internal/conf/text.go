package conf

import (
	"bytes"
	"encoding/binary"
	"regexp"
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
