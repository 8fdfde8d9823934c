package keys

import (
	"io/fs"
	"strings"
)

// A Cloud is a provider of machines that have a metadata service.
type Cloud int

// The clouds whose machines are known.
const (
	Elsewhere Cloud = iota
	Amazon
	Tencent
	Google
	Azure
)

// CloudOf reads from the firmware's data in sys, which is /sys, whose machine this is. A metadata address is asked only on a machine of
// its cloud: elsewhere nobody answers, which takes seconds to find out, or a stranger does.
func CloudOf(sys fs.FS) Cloud {
	for _, sign := range []struct {
		file, begins string
		cloud        Cloud
	}{
		{"class/dmi/id/sys_vendor", "amazon ec2", Amazon},
		{"hypervisor/uuid", "ec2", Amazon}, // instances on Xen
		{"class/dmi/id/sys_vendor", "tencent", Tencent},
		{"class/dmi/id/product_name", "google compute engine", Google},
		{"class/dmi/id/chassis_asset_tag", "7783-7084-3265-9085-8269-3286-77", Azure}, // the vendor is also that of any Hyper-V
	} {
		if text, err := fs.ReadFile(sys, sign.file); err == nil && strings.HasPrefix(strings.ToLower(string(text)), sign.begins) {
			return sign.cloud
		}
	}
	return Elsewhere
}
