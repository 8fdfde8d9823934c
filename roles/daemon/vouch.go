package daemon

import (
	"cmp"
	"context"
	"crypto/tls"
	"log/slog"
	"os"
	"strconv"
	"sync"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/host"
	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
)

// VouchForUsers has a process that was given a token vouch for the users of its host, until ctx ends. Where certificates are handed out otherwise, as
// on Kubernetes, the host's users need not be the cluster's.
func VouchForUsers(ctx context.Context, c *conf.Conf, network wire.Network, log *slog.Logger) {
	if c.String(TokenFileProperty) != "" && c.Bool("goosefs.security.authentication.kernel.enabled") && !c.Bool(auth.OwnerOnlyProperty) {
		Vouch(ctx, network, vouchedName, log)
	}
}

// vouchedName is the name of a user, or else the number. It is empty for root and this process's user, who can read the host's certificate.
func vouchedName(uid int) string {
	if uid == 0 || uid == os.Geteuid() {
		return ""
	}
	name, _ := host.UserName(strconv.Itoa(uid))
	return cmp.Or(name, strconv.Itoa(uid))
}

// Vouch hands a [pki.Voucher] to each user of this host who asks, until ctx ends. nameOf names the user that the kernel says is asking;
// empty: that one gets none. A process with a user's own certificate vouches for nobody.
func Vouch(ctx context.Context, network wire.Network, nameOf func(uid int) string, log *slog.Logger) {
	n, ok := network.(*wire.TLS)
	if !ok || !n.Folder.Load().Name.Vouches() {
		return
	}
	stop, err := Vouchers.Serve(func(uid int) []byte {
		user := nameOf(uid)
		if user == "" {
			return nil
		}
		text, err := n.Folder.Load().Vouch(user, time.Now())
		if err != nil {
			log.Warn("cannot vouch for a user", "user", user, "err", err)
		}
		return text
	})
	if err != nil {
		log.Warn("this process cannot vouch for the users of this host, so their commands may need sudo", "err", err)
		return
	}
	context.AfterFunc(ctx, stop)
}

// UseVouchers has a client without a certificate show the voucher of its host. It takes one only from a process of a trusted user.
func UseVouchers(network wire.Network, trusted func(uid int) bool) {
	if n, ok := network.(*wire.TLS); ok {
		n.Voucher = (&voucher{folder: n.Folder, trusted: trusted}).get
	}
}

// voucherKept is how long a voucher is used before the host is asked again. It is valid for much longer.
const voucherKept = 5 * time.Minute

// voucher is that of the user of this process.
type voucher struct {
	folder  *pki.Folder
	trusted func(uid int) bool

	mu struct {
		sync.Mutex
		held *tls.Certificate
		got  time.Time
	}
}

// get returns nil if no process vouches. While the host's processes restart, the last voucher serves.
func (v *voucher) get() *tls.Certificate {
	v.mu.Lock()
	defer v.mu.Unlock()
	now := time.Now().Round(0) // by the wall clock, which goes on while the host is suspended
	if v.mu.held != nil && now.After(v.mu.held.Leaf.NotAfter) {
		v.mu.held = nil
	}
	if v.mu.held != nil && now.Sub(v.mu.got).Abs() < voucherKept {
		return v.mu.held
	}
	own := v.folder.Load()
	for text := range Vouchers.Ask(v.trusted) { // several clusters may run here
		if given, err := own.ParseVoucher(text, now); err == nil {
			v.mu.held, v.mu.got = given, now
			break
		}
	}
	return v.mu.held
}
