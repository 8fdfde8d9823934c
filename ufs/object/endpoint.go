package object

// Endpoint is the host, or host:port, of the store, wherever it was configured.
func (u *UFS) Endpoint() string { return u.opt.Endpoint }
