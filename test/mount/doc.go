// Package mount tests mounts on a whole cluster in one process: real masters, real workers, a real mount. It needs root.
//
// The tests in which programs work side by side on two mounts take more seeds, from -first on:
//
//	go test ./test/mount -timeout 0 -seeds 1000 -run 'Shared(Mounts|Pages)|BusyRivals|HeldRecords|PreparedFiles|InTurns|ReadersOfChanging'
package mount
