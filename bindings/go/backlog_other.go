//go:build !linux

package muster

// isReadable lets programs compile on other systems, where [Dial] fails before it is needed.
func isReadable(uintptr) bool { panic("muster: leases require Linux") }
