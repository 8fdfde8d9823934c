package conf

// Releases up to 0.5 stored the state of processes that were given no folder in formerStateDir. It is used where it is, so one host may have
// its journal in [stateDir] and its worker's folder here.
const (
	formerStateDir = "/opt/goosefs"
	formerTLSDir   = formerStateDir + "/tls"
)

// formerFolders returns the defaults that lead to state in [formerStateDir]. See [folderDefaults] for work.
func formerFolders(work string, exists func(path string) bool) map[string]string {
	defaults := map[string]string{}
	if work == "" && !exists(stateDir) && exists(formerStateDir) {
		defaults[workDirProperty] = formerStateDir
	}
	if work == "" && exists(formerStateDir+"/journal") {
		defaults["goosefs.master.journal.folder"], defaults["goosefs.master.metastore.dir"] = formerStateDir+"/journal", formerStateDir+"/metastore"
	}
	if (work == "" || work == stateDir && !exists(stateDir+"/worker")) && exists(formerStateDir+"/worker") {
		defaults["goosefs.worker.data.folder"] = formerStateDir + "/worker"
	}
	return defaults
}
