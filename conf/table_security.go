package conf

// securityProperties are those about who a caller is and what he may do.
func securityProperties() []Property {
	return []Property{
		{Name: "goosefs.security.authentication.type", Env: "GOOSEFS_AUTH_TYPE", Type: Enum, Values: []string{"NOSASL", "SIMPLE"}, Default: "SIMPLE",
			Meaning: "How callers authenticate. NOSASL: not at all. SIMPLE: by a user name, which only the kernel or a certificate verifies; masters and workers then refuse calls without one. A process with SIMPLE also works with servers that have NOSASL."},
		{Name: "goosefs.security.tls.mode", Env: "GOOSEFS_TLS_MODE", Type: Enum, Values: []string{"OFF", "OPTIONAL", "REQUIRED"}, Default: "OFF",
			Meaning: "Not in GooseFS. Mutual TLS between processes. OPTIONAL is for the move to TLS: a process uses it with those that have it, and plain text with the others. REQUIRED: it connects only by TLS, and only masters and workers with certificates join the cluster."},
		{Name: "goosefs.security.tls.folder", Env: "GOOSEFS_TLS_FOLDER", Default: "${goosefs.work.dir}/tls",
			Meaning: "Not in GooseFS. The folder with ca.crt, tls.crt and tls.key. New files count from the next connection on."},
		{Name: tokenFileProperty,
			Meaning: "Not in GooseFS. The file with a token of `goosefs token`, with which a master, worker, proxy or mount gets this host's certificate. It makes REQUIRED the default of goosefs.security.tls.mode."},
		{Name: "goosefs.security.authentication.kernel.enabled", Type: Bool, Default: "true",
			Meaning: "Not in GooseFS. Whether masters and workers ask the kernel who calls from their own host. Set it to false behind a proxy on that host, such as a sidecar, whose user all callers would be. With false, a process with a token also does not vouch for the users of its host."},
		{Name: "goosefs.security.unverified.networks", Type: List,
			Meaning: "Not in GooseFS. Where TLS is REQUIRED: the networks, such as 10.1.0.0/16, from which masters and workers take clients without a certificate, as unverified users. Not set: none."},
		{Name: "goosefs.security.login.username", Env: "GOOSEFS_AUTH_USERNAME",
			Meaning: "The user name that a process sends to masters and workers. This user owns what the process creates. Not set: the user that runs the process. A verified caller that is neither root nor a superuser cannot choose it."},
		{Name: "goosefs.security.login.impersonation.username", Default: "_NONE_",
			Meaning: "The user to impersonate; masters and workers must allow it. `_NONE_`, and `_HDFS_USER_`, which only Hadoop supports: no impersonation."},
		{Name: "goosefs.master.security.impersonation.{user}.users", Type: List, Template: true,
			Meaning: "The users that {user} may impersonate, or `*` for all. Masters and workers read it."},
		{Name: "goosefs.master.security.impersonation.{user}.groups", Type: List, Template: true,
			Meaning: "{user} may impersonate the members of these groups, or of all with `*`. Masters and workers read it."},
		{Name: "goosefs.worker.security.lost.sessions.accepted", Type: Bool, Default: "true", Scope: Worker,
			Meaning: "Not in GooseFS. Whether a worker accepts written data from a client whose session it does not know, for example after the worker restarted. Official clients do not authenticate again when they write."},
		{Name: "goosefs.security.group.mapping.class", Default: "ShellBasedUnixGroupsMapping",
			Meaning: "How the groups of a user are found; the package of the class may be omitted. ShellBasedUnixGroupsMapping: from the master's host. IdentityUserGroupsMapping: each user is in one group, which has the user's name."},
		{Name: "goosefs.security.group.mapping.cache.timeout", Type: Duration, Default: "1min",
			Meaning: "How long the groups of a user are cached."},
		{Name: "goosefs.security.authorization.permission.enabled", Type: Bool, Default: "false",
			Meaning: "Whether masters and workers enforce owner, group and mode of files, and reserve administration for superusers. A new cluster with a token has true; docs/operate/security.md says where to set it. It requires the authentication SIMPLE. An explicit false also hides owner, group and mode in `goosefs fs ls`."},
		{Name: "goosefs.security.authorization.permission.umask", Type: Octal, Default: "022", Scope: Client,
			Meaning: "The permission bits that new files and folders do not get, in octal."},
		{Name: "goosefs.security.authorization.permission.supergroup", Default: "supergroup",
			Meaning: "The members of this group are superusers, and so is the user of the master or worker process (goosefs.security.login.username, or the user that runs it)."},
	}
}
