package store

import (
	"encoding/json"
	"maps"
	"net/url"
	"strconv"
	"strings"
	"syscall"

	"goosefs/ufs"
)

// FORMERLY Package s3fs encodes the attributes of a file as the metadata of an object, in the convention of s3fs-fuse:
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
