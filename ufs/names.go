package ufs

import (
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"unicode/utf8"
)

// MaxName is the longest element of a name, in bytes: what Linux can show.
const MaxName = 255

// CleanName checks a name and takes leading and trailing slashes off it. A name
// that could mean something else to a source than to us (empty, ".", ".." elements,
// control characters, invalid UTF-8) is EINVAL; an element too long is ENAMETOOLONG.
func CleanName(name string) (string, error) {
	name = strings.Trim(name, "/")
	if name == "" {
		return "", nil
	}
	for element := range strings.SplitSeq(name, "/") {
		if len(element) > MaxName {
			return "", syscall.ENAMETOOLONG
		}
		if !ValidElement(element) {
			return "", syscall.EINVAL
		}
	}
	return name, nil
}

// ValidElement reports whether s may be one element of a name. Besides what no
// file system takes, it refuses control characters (they forge log lines and
// terminals), bytes that are not UTF-8 (they do not survive the wire), and ".."
// between backslashes (some servers read those as slashes).
func ValidElement(s string) bool {
	if s == "" || s == "." || len(s) > MaxName || !utf8.ValidString(s) {
		return false
	}
	for i := range len(s) {
		if s[i] < 0x20 || s[i] == 0x7f || s[i] == '/' {
			return false
		}
	}
	for part := range strings.SplitSeq(s, `\`) {
		if part == ".." {
			return false
		}
	}
	return true
}

// Base is the last element of a clean name.
func Base(name string) string {
	return name[strings.LastIndexByte(name, '/')+1:]
}

// Parent is a clean name without its last element.
func Parent(name string) string {
	return name[:max(strings.LastIndexByte(name, '/'), 0)]
}

// ExpandShortOptions translates a short option, such as endpoint, to the options of a source. ok is false if name is no short option.
func ExpandShortOptions(source, name, value string) (options map[string]string, ok bool, err error) {
	scheme := SchemeOf(source)
	names, ok := ShortOptions()[name]
	if !ok {
		return nil, false, nil
	}
	full := names[scheme]
	switch {
	case full == "":
		return nil, true, errors.New("this kind of source has no such setting; goosefs fs mount --help lists its options")
	case name == "no_sign_request" || name == "force_path_style":
		if value != "" {
			return nil, true, errors.New("takes no value")
		}
		value = map[string]string{"no_sign_request": "AnonymousCredentialsProvider", "force_path_style": "true"}[name]
		if scheme == "az" {
			value = "Anonymous"
		}
	case value == "":
		return nil, true, errors.New("needs a value")
	case name == "endpoint" && scheme == "cosn": // COS takes the host, and the protocol apart
		if protocol, host, isURL := strings.Cut(value, "://"); isURL {
			return map[string]string{full: host, "fs.cosn.useHttps": fmt.Sprint(protocol != "http")}, true, nil
		}
	}
	return map[string]string{full: value}, true, nil
}

// ShortOptions has the full name of each short option, by scheme.
func ShortOptions() map[string]map[string]string {
	return map[string]map[string]string{
		"endpoint": {
			"s3": "goosefs.underfs.s3.endpoint", "cosn": "fs.cosn.bucket.endpoint_suffix", "oss": "fs.oss.endpoint",
			"gs": "fs.gs.storage.root.url", "az": "goosefs.underfs.azure.endpoint", "hf": "goosefs.underfs.hf.endpoint",
		},
		"region":           {"s3": "goosefs.underfs.s3.region", "cosn": "fs.cosn.bucket.region", "oss": "fs.oss.region"},
		"profile":          {"s3": "goosefs.underfs.s3.credentials.profile"},
		"no_sign_request":  {"s3": "fs.s3a.aws.credentials.provider", "cosn": "fs.cosn.credentials.provider", "az": "fs.azure.account.auth.type"},
		"force_path_style": {"s3": "goosefs.underfs.s3.disable.dns.buckets"},
	}
}

// IsHubBucket reports whether a source is a bucket of the Hugging Face hub, which speaks S3, and no repository.
func IsHubBucket(source string) bool {
	scheme, rest, _ := strings.Cut(source, "://")
	return strings.EqualFold(scheme, "hf") && strings.HasPrefix(rest+"/", "buckets/")
}

// SchemeOf returns the scheme whose options a source takes, in its usual spelling.
func SchemeOf(source string) string {
	if IsHubBucket(source) {
		return "s3"
	}
	scheme, _, _ := strings.Cut(strings.ToLower(source), "://")
	switch scheme {
	case "s3a":
		return "s3"
	case "cos":
		return "cosn"
	case "gcs":
		return "gs"
	case "abfs", "abfss", "wasb", "wasbs":
		return "az"
	}
	return scheme
}

// Names that are not UTF-8 are escaped, since the wire cannot carry them. Each run of bytes that is not UTF-8 is shown in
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
