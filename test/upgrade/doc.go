// Package upgrade upgrades clusters of the previous release, host by host, while programs read and write. make upgrade runs it.
package upgrade
