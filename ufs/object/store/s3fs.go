package store

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"strconv"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"
)

// The attributes of a file are encoded as the metadata of an object, in the convention of s3fs-fuse:
//
//	x-amz-meta-mode   st_mode, with the type of the file. The content of a symbolic link is its target
//	x-amz-meta-mtime  seconds since 1970, a dot, and nine digits. rclone reads and writes this one too
//	x-amz-meta-xattr  a JSON object of names and base64 values, percent-encoded
//
// rclone has the same names. At some stores its times have another [Notation].

// The names of the metadata, as an HTTP library spells them, without their prefix.
const (
	ModeKey  = "Mode"
	TimeKey  = "Mtime"
	xattrKey = "Xattr"
	ownerKey = "Uid"
)

const (
	userPrefix     = "user."
	permissionBits = 0o7777
)

// UsualMode is that of a file whose object has none.
const UsualMode = 0o644

// IsKey reports whether metadata of this name holds an attribute.
func IsKey(name string) bool { return name == ModeKey || name == TimeKey || name == xattrKey }

// Encode returns the metadata of a file or link, or of a directory's marker.
func (n Notation) Encode(a ufs.Attributes, dir bool) map[string]string {
	kind := uint32(syscall.S_IFREG)
	if dir {
		kind = syscall.S_IFDIR
	} else if a.Link != "" {
		kind = syscall.S_IFLNK
	}
	metadata := map[string]string{}
	if a.HasMode || a.Link != "" {
		metadata[ModeKey] = formatMode(kind | a.Mode&permissionBits)
	}
	if !a.ModTime.IsZero() {
		metadata[TimeKey] = n.formatTime(a.ModTime)
	}
	if len(a.Xattr) > 0 {
		metadata[xattrKey] = EncodeXattr(a.Xattr)
	}
	return metadata
}

// Update returns metadata with other attributes. It keeps what goosefs does not read: other names, extended attributes outside of "user.",
// values that it cannot parse and need not replace, and the set-id bits and the notation of a file's mode whose permissions stay.
func (n Notation) Update(metadata map[string]string, a ufs.Attributes, dir bool) map[string]string {
	updated := n.Encode(a, dir)
	for key, value := range metadata {
		if !IsKey(key) {
			updated[key] = value
		}
	}
	shown := uint32(UsualMode)
	if old := DecodeAttributes(metadata); old != nil && old.HasMode {
		shown = old.Mode & 0o777
	}
	if text := metadata[ModeKey]; text != "" && !dir && a.HasMode && shown == a.Mode&0o777 {
		updated[ModeKey] = text
	}
	others := parseAllXattr(metadata[xattrKey])
	if text := metadata[xattrKey]; text != "" && others == nil && len(a.Xattr) == 0 {
		updated[xattrKey] = text
	}
	maps.DeleteFunc(others, func(name string, _ []byte) bool { return strings.HasPrefix(name, userPrefix) })
	if len(others) > 0 {
		updated[xattrKey] = encodeXattrWith(others, a.Xattr)
	}
	return updated
}

// MadeDirectory reports whether s3fs has written the metadata of a marker. Unlike goosefs, it stores an owner.
func MadeDirectory(metadata map[string]string) bool {
	return metadata[ModeKey] != "" && metadata[ownerKey] != ""
}

// EncodeXattr returns the value of the metadata that holds extended attributes.
func EncodeXattr(xattr map[string][]byte) string { return encodeXattrWith(map[string][]byte{}, xattr) }

// encodeXattrWith adds the attributes of users to some that have their full names, and encodes all.
func encodeXattrWith(full, xattr map[string][]byte) string {
	for name, value := range xattr {
		full[userPrefix+name] = append([]byte{}, value...) // nil would be null
	}
	text, _ := json.Marshal(full) // strings and bytes
	return strings.ReplaceAll(url.QueryEscape(string(text)), "+", "%20")
}

// DecodeAttributes returns the attributes in some metadata, without the target of a link, or nil if there are none. Other programs may use the same
// names for other things, so values that cannot be parsed are ignored.
func DecodeAttributes(metadata map[string]string) *ufs.Attributes {
	a := &ufs.Attributes{ModTime: parseTime(metadata[TimeKey]), Xattr: parseXattr(metadata[xattrKey])}
	mode, ok := parseMode(metadata[ModeKey])
	if bare, err := strconv.ParseUint(metadata[ModeKey], 10, 12); !ok && err == nil && metadata[ownerKey] != "" { // mkdir of s3fs stores no type
		mode, ok = uint32(bare), true
	}
	if a.Mode, a.HasMode = mode&permissionBits, ok; !ok && a.ModTime.IsZero() && a.Xattr == nil {
		return nil
	}
	return a
}

// IsLink reports whether an object with this metadata is a symbolic link.
func IsLink(metadata map[string]string) bool {
	mode, ok := parseMode(metadata[ModeKey])
	return ok && mode&syscall.S_IFMT == syscall.S_IFLNK
}

func parseAllXattr(text string) (full map[string][]byte) {
	plain, err := url.PathUnescape(text)
	if err != nil || json.Unmarshal([]byte(plain), &full) != nil {
		return nil
	}
	return full
}

func parseXattr(text string) (xattr map[string][]byte) {
	for name, value := range parseAllXattr(text) {
		if name, ok := strings.CutPrefix(name, userPrefix); ok {
			if xattr == nil {
				xattr = map[string][]byte{}
			}
			xattr[name] = value
		}
	}
	return xattr
}

// Notation is how a time is written. The zero value is that of s3fs, and of rclone at S3. Every notation is read.
type Notation struct {
	RFC3339 bool // the time is a date, as rclone has it at Azure and Google. It takes seconds there for the year 1
}

// Convert returns metadata whose time has this notation, if it is in another one.
func (n Notation) Convert(metadata map[string]string) map[string]string {
	converted := maps.Clone(metadata)
	if at := parseTime(metadata[TimeKey]); !at.IsZero() && isDate(metadata[TimeKey]) != n.RFC3339 {
		converted[TimeKey] = n.formatTime(at)
	}
	return converted
}

func (n Notation) formatTime(at time.Time) string {
	if at = at.UTC(); n.RFC3339 && at.Year() >= 1 && at.Year() <= 9999 {
		return at.Format(time.RFC3339Nano)
	}
	return fmt.Sprintf("%d.%09d", at.Unix(), at.Nanosecond())
}

func isDate(text string) bool { return strings.Contains(text, "T") }

func parseTime(text string) time.Time {
	if isDate(text) {
		at, err := time.Parse(time.RFC3339Nano, text)
		if err != nil {
			return time.Time{}
		}
		return at.Local()
	}
	whole, fraction, _ := strings.Cut(text, ".")
	seconds, err := strconv.ParseInt(whole, 10, 40) // larger numbers are milliseconds of another program
	if err != nil {
		return time.Time{}
	}
	nanos, err := strconv.ParseUint((fraction + "000000000")[:9], 10, 32)
	if err != nil {
		return time.Time{}
	}
	return time.Unix(seconds, int64(nanos))
}

// formatMode returns a mode that both s3fs and rclone read. s3fs writes decimal ones, and takes a leading zero for octal, as C does. rclone
// takes any for octal. It reads none of a directory, which stays decimal.
func formatMode(mode uint32) string {
	if mode&syscall.S_IFMT == syscall.S_IFDIR {
		return strconv.FormatUint(uint64(mode), 10)
	}
	return "0" + strconv.FormatUint(uint64(mode), 8)
}

// parseMode also takes rclone's octal form, which has no leading zero. With the type of a file or a link, that is too large for a decimal mode.
func parseMode(text string) (mode uint32, ok bool) {
	for _, base := range []int{10, 8} {
		n, err := strconv.ParseUint(text, base, 16)
		if kind := n & syscall.S_IFMT; err == nil && (kind == syscall.S_IFREG || kind == syscall.S_IFDIR || kind == syscall.S_IFLNK) {
			return uint32(n), true
		}
	}
	return 0, false
}
