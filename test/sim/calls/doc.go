// Package calls simulates whole clusters whose clients race: concurrent calls of the S3 interface, and jobs that are canceled. Every
// message between masters, workers and clients, and so every proposal, is delayed as a seed says, in simulated time.
//
//	go test ./test/sim/calls -seeds N [-first S]
package calls
