package muster

import (
	"syscall"
	"time"
	"unsafe"
)

// bootTime reads CLOCK_BOOTTIME. Unlike Go's monotonic clock, it runs while the host is suspended.
func bootTime() time.Duration {
	const clockBoottime = 7
	var now syscall.Timespec
	_, _, errno := syscall.RawSyscall(
		syscall.SYS_CLOCK_GETTIME, clockBoottime, uintptr(unsafe.Pointer(&now)), 0)
	if errno != 0 {
		panic("muster: cannot read CLOCK_BOOTTIME: " + errno.Error())
	}
	return time.Duration(now.Nano())
}
