package muster

import "syscall"

// isReadable reports whether a read would return immediately, with data, the end or an error.
func isReadable(fd uintptr) bool {
	var first [1]byte
	_, _, err := syscall.Recvfrom(int(fd), first[:], syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
	return err != syscall.EAGAIN
}
