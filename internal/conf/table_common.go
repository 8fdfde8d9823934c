package conf

// commonProperties are those that every process looks at.
func commonProperties() []Property {
	return []Property{
		{Name: "goosefs.home", Env: "GOOSEFS_HOME", Default: "/opt/goosefs",
			Meaning: "The installation folder. If it is set, other folders are below it by default."},
		{Name: "goosefs.work.dir", Default: stateDir,
			Meaning: "The folder for what processes write: journal, metastore, certificates, logs. If goosefs.home is set, that is the default. A journal, a worker's folder or certificates in /opt/goosefs are still found there."},
		{Name: "goosefs.conf.dir", Env: "GOOSEFS_CONF_DIR", Default: "${goosefs.home}/conf",
			Meaning: "The folder of configuration files. The head of this page lists where the properties file is searched."},
		{Name: "goosefs.conf.follow", Type: Bool, Default: "false",
			Meaning: "Not in GooseFS. Whether a process reads the properties file again when it has changed, as after SIGHUP."},
		{Name: "goosefs.logs.dir", Env: "GOOSEFS_LOGS_DIR", Default: "${goosefs.work.dir}/logs",
			Meaning: "The folder for log files, for processes that do not log to stderr."},
		{Name: "goosefs.logs.level", Type: Enum, Values: []string{"debug", "info", "warn", "error"}, Default: "info", Live: true,
			Meaning: "Not in GooseFS. The least severe level that is logged."},
		{Name: "goosefs.logs.format", Type: Enum, Values: []string{"text", "json"}, Default: "text",
			Meaning: "Not in GooseFS. The format of log lines."},
		{Name: "goosefs.memory.limit", Type: Size, Default: "0", Sign: ZeroToo,
			Meaning: "Not in GooseFS. The memory that a process and its children size their buffers for, including cache folders in memory. Set it where other programs share the container. 0: the limit of the control group, or else the host's memory."},
		{Name: "goosefs.profile.address",
			Meaning: "Not in GooseFS. The address, as host:port, where a process serves its Go profiles (net/http/pprof). The host must be a loopback address, such as 127.0.0.1:6060. With port 0 the kernel chooses a port, and the log names it. Not set: no profiles."},
		{Name: "goosefs.web.profile.enabled", Type: Bool, Default: "false",
			Meaning: "Not in GooseFS. Whether a process serves its Go profiles at /debug/pprof/ of its web port, too. Whoever can reach that port can then read them and slow the process down."},
		{Name: "goosefs.locality.node",
			Meaning: "The host that a worker or a client is on. Workers whose value is that of the client are local. Not set: a number that the kernel gives all processes and containers of a host."},
		{Name: "goosefs.network.hosts", Type: Hosts,
			Meaning: "Not in GooseFS. Addresses of host names, as name=address,name=address. They take precedence over /etc/hosts and DNS."},
		{Name: "goosefs.network.domain", Type: String, Scope: Client,
			Meaning: "Not in GooseFS. The domain of the host names without a dot that a mount or a command calls, such as NAMESPACE.svc for a cluster in another namespace of Kubernetes."},
		{Name: "goosefs.network.socket.folder", Type: String,
			Meaning: "Not in GooseFS. If set, masters, workers and clients use Unix sockets in this folder instead of TCP ports, also for metrics. Only its owner and root can reach such a cluster. goosefs mount sets it."},
		{Name: "goosefs.network.connect.timeout", Type: Duration, Default: "3s",
			Meaning: "Not in GooseFS. The timeout of one attempt to connect to another process."},
		{Name: "goosefs.leaderless.reads.duration", Type: Duration, Sign: ZeroToo, Default: "1h",
			Meaning: "Not in GooseFS. While no master leads, a read-only mount serves the names that it knows, and workers honor the permissions to read that they had, for this long. 0: both wait for a leader."},
	}
}
