package link

import (
	"net/netip"
	"testing"
)

func TestAddresses(t *testing.T) {
	prefix := netip.MustParsePrefix
	tests := []struct {
		rule    AddressRule
		ip      string
		allowed bool
	}{
		{AddressRule{}, "127.0.0.1", true}, {AddressRule{}, "::1", true}, {AddressRule{}, "10.1.2.3", true}, {AddressRule{}, "192.168.1.1", true},
		{AddressRule{}, "93.184.216.34", true}, {AddressRule{}, "2606:2800:220:1::1", true}, {AddressRule{}, "fd00::1", true},
		{AddressRule{}, "169.254.169.254", false}, {AddressRule{}, "169.254.0.1", false}, {AddressRule{}, "0.0.0.0", false}, {AddressRule{}, "0.1.2.3", false},
		{AddressRule{}, "100.100.100.200", false}, {AddressRule{}, "168.63.129.16", false}, {AddressRule{}, "192.0.0.192", false}, {AddressRule{}, "224.0.0.1", false},
		{AddressRule{}, "255.255.255.255", false}, {AddressRule{}, "::", false}, {AddressRule{}, "fe80::1", false}, {AddressRule{}, "fe80::1%eth0", false},
		{AddressRule{}, "fd00:ec2::254", false}, {AddressRule{}, "fd20:ce::254", false}, {AddressRule{}, "ff02::1", false},
		{AddressRule{}, "::ffff:169.254.169.254", false}, {AddressRule{}, "::ffff:a9fe:a9fe", false}, {AddressRule{}, "64:ff9b::169.254.169.254", false},
		{AddressRule{}, "::169.254.169.254", false}, {AddressRule{}, "2002:a9fe:a9fe::", false}, {AddressRule{}, "64:ff9b::93.184.216.34", true},
		{AddressRule{Deny: LoopbackAddresses()}, "127.0.0.1", false}, {AddressRule{Deny: LoopbackAddresses()}, "127.255.0.9", false}, {AddressRule{Deny: LoopbackAddresses()}, "::1", false},
		{AddressRule{Deny: LoopbackAddresses()}, "::ffff:127.0.0.1", false}, {AddressRule{Deny: LoopbackAddresses()}, "10.0.0.1", true},
		{AddressRule{Deny: PrivateAddresses()}, "10.0.0.1", false}, {AddressRule{Deny: PrivateAddresses()}, "172.31.0.1", false}, {AddressRule{Deny: PrivateAddresses()}, "172.32.0.1", true},
		{AddressRule{Deny: PrivateAddresses()}, "192.168.0.1", false}, {AddressRule{Deny: PrivateAddresses()}, "100.64.0.1", false}, {AddressRule{Deny: PrivateAddresses()}, "fd12::1", false},
		{AddressRule{Allow: []netip.Prefix{prefix("169.254.7.0/24")}}, "169.254.7.1", true},
		{AddressRule{Allow: []netip.Prefix{prefix("169.254.7.0/24")}}, "169.254.8.1", false},
		{AddressRule{Allow: []netip.Prefix{prefix("10.1.0.0/16")}, Deny: PrivateAddresses()}, "10.1.2.3", true},
		{AddressRule{Allow: []netip.Prefix{prefix("10.1.0.0/16")}, Deny: PrivateAddresses()}, "10.2.2.3", false},
	}
	for _, test := range tests {
		at := "[" + test.ip + "]:80"
		if err := test.rule.Control("tcp", at, nil); (err == nil) != test.allowed {
			t.Errorf("%s with %+v: %v", test.ip, test.rule, err)
		}
	}
	for _, bad := range []string{"127.0.0.1", "name:80", ""} {
		if (AddressRule{}).Control("tcp", bad, nil) == nil {
			t.Errorf("%q is allowed", bad)
		}
	}
}
