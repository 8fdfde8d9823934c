package conf

// proxyProperties are those of the S3 proxy, which is a client of the cluster.
func proxyProperties() []Property {
	return []Property{
		{Name: "goosefs.proxy.web.port", Type: Port, Default: "9211", Scope: Client,
			Meaning: "The port on which `goosefs proxy` serves S3."},
		{Name: "goosefs.proxy.web.bind.host", Default: "0.0.0.0", Scope: Client,
			Meaning: "The address on which the proxy listens. `goosefs local` and `goosefs up` choose their own."},
		{Name: "goosefs.proxy.domains", Scope: Client,
			Meaning: "Not in GooseFS. The host names under which S3 clients reach the proxy, separated by commas. A request to BUCKET.NAME is for that bucket."},
		{Name: "goosefs.proxy.tls.folder", Protects: true, Scope: Client,
			Meaning: "Not in GooseFS. A folder with tls.crt and tls.key that the proxy shows to S3 clients. New files count from the next connection on. Not set: the certificate of the host, if goosefs.security.tls.mode is not OFF."},
		{Name: "goosefs.proxy.client.timeout", Type: Duration, Default: "30s", Scope: Client,
			Meaning: "Not in GooseFS. How long an S3 client may take to send its headers, and to send or take each 16KB of a body."},
		{Name: "goosefs.proxy.requests.max", Type: Int, Default: "1024", Scope: Client,
			Meaning: "Not in GooseFS. How many requests a proxy serves at once. Further ones get SlowDown. An upload takes about 1MB of memory."},
		{Name: "goosefs.proxy.metrics.port", Type: Port, Default: "0", Scope: Client,
			Meaning: "Not in GooseFS. The port of the proxy's metrics and health checks; 0 for none."},
	}
}
