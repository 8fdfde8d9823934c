package link

import (
	"net/netip"
	"testing"
)

func TestConfiguredEndpoints(t *testing.T) {
	t.Parallel()
	permits := func(r AddressRule, ip string) bool { return r.Permit(netip.MustParseAddr(ip)) == nil }
	for _, ip := range []string{"169.254.0.47", "169.254.1.49", "::ffff:169.254.0.47", "64:ff9b::169.254.0.47", "fe80::1%eth0"} {
		if !permits(AddressRule{Configured: true}, ip) || permits(AddressRule{}, ip) {
			t.Errorf("%s must be allowed for a configured endpoint, and only for that", ip)
		}
	}
	for _, ip := range []string{
		"169.254.169.254", "169.254.169.252", "169.254.170.2", "169.254.170.23", "169.254.0.23", "169.254.10.10", "169.254.42.42",
		"100.100.100.200", "168.63.129.16", "192.0.0.192", "fd00:ec2::254", "fd00:ec2::23", "fd20:ce::254", "fe80::a9fe:a9fe%eth0",
		"::ffff:169.254.0.23", "64:ff9b::169.254.169.254", "2002:a9fe:17::", "0.0.0.0", "224.0.0.1", "255.255.255.255", "::", "ff02::1",
	} {
		if permits(AddressRule{Configured: true}, ip) {
			t.Errorf("%s is allowed for a configured endpoint", ip)
		}
	}
	if permits(AddressRule{Configured: true, Deny: []netip.Prefix{netip.MustParsePrefix("169.254.0.0/16")}}, "169.254.0.47") {
		t.Error("Deny does not hold for a configured endpoint")
	}
}
