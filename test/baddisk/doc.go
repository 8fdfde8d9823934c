// Package baddisk tests each way to read a cached file on an ext4 file system whose device has a bad sector.
package baddisk
