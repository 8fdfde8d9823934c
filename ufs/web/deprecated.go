package web

import (
	"net/netip"

	"goosefs/ufs/address"
)

// Loopback is [address.Loopback].
//
// Deprecated: Use [address.Loopback].
func Loopback() []netip.Prefix { return address.Loopback() }

// Private is [address.Private].
//
// Deprecated: Use [address.Private].
func Private() []netip.Prefix { return address.Private() }
