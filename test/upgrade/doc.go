// Package upgrade upgrades clusters of the previous release, host by host, while programs read and write.
//
//	make test STEPS=upgrade
package upgrade
