package link

import (
	"fmt"
	"net"
	"net/netip"
	"syscall"
)

// FORMERLY Package address decides to which IP addresses an under file system may connect, and keeps it from those that answer with
// a host's credentials.

// AddressRule says what one mount may connect to: all but the reserved addresses and those that Deny names, and in any case what
// Allow names. It is asked at each dial, for the address that is really dialled, so neither a redirect nor a name that
// resolves differently the second time gets around it.
type AddressRule struct {
	Allow, Deny []netip.Prefix

	// Configured is true for an endpoint that an administrator has named, as opposed to one that a server has led to. It may be
	// link-local: inside Tencent's cloud, COS and STS are. The addresses of metadata services stay reserved.
	Configured bool
}

// reserved are the addresses at which no dataset lives: those of metadata services, which answer with a host's credentials, and
// those that name no single host.
func reserved() []netip.Prefix {
	return []netip.Prefix{
		netip.MustParsePrefix("169.254.169.254/32"),  // the metadata service of most clouds
		netip.MustParsePrefix("169.254.169.252/32"),  // GKE's
		netip.MustParsePrefix("169.254.170.2/32"),    // the agent of ECS
		netip.MustParsePrefix("169.254.170.23/32"),   // EKS Pod Identity
		netip.MustParsePrefix("169.254.0.23/32"),     // Tencent's
		netip.MustParsePrefix("169.254.10.10/32"),    // Tencent's
		netip.MustParsePrefix("169.254.42.42/32"),    // Scaleway's
		netip.MustParsePrefix("100.100.100.200/32"),  // Alibaba's
		netip.MustParsePrefix("168.63.129.16/32"),    // Azure's
		netip.MustParsePrefix("192.0.0.192/32"),      // Oracle's
		netip.MustParsePrefix("fd00:ec2::254/128"),   // Amazon's
		netip.MustParsePrefix("fd00:ec2::23/128"),    // EKS Pod Identity
		netip.MustParsePrefix("fd20:ce::254/128"),    // Google's
		netip.MustParsePrefix("fe80::a9fe:a9fe/128"), // OpenStack's
		netip.MustParsePrefix("0.0.0.0/8"),           // "this host"
		netip.MustParsePrefix("224.0.0.0/4"),         // multicast
		netip.MustParsePrefix("255.255.255.255/32"),  // broadcast
		netip.MustParsePrefix("::/128"),              // unspecified
		netip.MustParsePrefix("ff00::/8"),            // multicast
	}
}

// LoopbackAddresses and Private are what Deny may name to keep a mount out of this host and its networks.
func LoopbackAddresses() []netip.Prefix {
	return []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("::1/128")}
}

// PrivateAddresses are the networks of RFC 1918, RFC 6598 and RFC 4193.
func PrivateAddresses() []netip.Prefix {
	return []netip.Prefix{
		netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("172.16.0.0/12"),
		netip.MustParsePrefix("192.168.0.0/16"), netip.MustParsePrefix("100.64.0.0/10"),
		netip.MustParsePrefix("fc00::/7"),
	}
}

// DeniedAddress is the error of a dial that a Rule refused.
type DeniedAddress struct{ ip netip.Addr }

func (d *DeniedAddress) Error() string { return fmt.Sprintf("connections to %s are not allowed", d.ip) }

// Permit decides about one address.
func (r AddressRule) Permit(ip netip.Addr) error {
	for _, form := range forms(ip) {
		if contains(r.Allow, form) {
			return nil
		}
		if contains(r.Deny, form) || contains(reserved(), form) || form.IsLinkLocalUnicast() && !r.Configured {
			return &DeniedAddress{ip}
		}
	}
	return nil
}

// forms are the addresses that ip stands for: itself, and an IPv4 address carried
// inside an IPv6 one (mapped, NAT64, 6to4).
func forms(ip netip.Addr) []netip.Addr {
	ip = ip.WithZone("").Unmap()
	if ip.Is4() {
		return []netip.Addr{ip}
	}
	b := ip.As16()
	switch {
	case netip.MustParsePrefix("64:ff9b::/96").Contains(ip), netip.MustParsePrefix("::/96").Contains(ip) && ip != netip.IPv6Loopback() && !ip.IsUnspecified():
		return []netip.Addr{ip, netip.AddrFrom4([4]byte(b[12:16]))}
	case netip.MustParsePrefix("2002::/16").Contains(ip):
		return []netip.Addr{ip, netip.AddrFrom4([4]byte(b[2:6]))}
	}
	return []netip.Addr{ip}
}

func contains(prefixes []netip.Prefix, ip netip.Addr) bool {
	for _, p := range prefixes {
		if p.Contains(ip) {
			return true
		}
	}
	return false
}

// Control is a net.Dialer's Control.
func (r AddressRule) Control(_, address string, _ syscall.RawConn) error {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return err
	}
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return err
	}
	return r.Permit(ip)
}
