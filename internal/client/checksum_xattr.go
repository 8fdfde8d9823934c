package client

import "goosefs/internal/wire"

// IsChecksumXattr reports whether a name in [Info.Xattr] belongs to the checksum that the file's writer sent.
func IsChecksumXattr(name string) bool {
	return name == wire.ChecksumTypeXattr || name == wire.ChecksumValueXattr
}
