//go:build !linux

package muster

import "time"

// bootTime lets programs compile on other systems, where [Dial] fails before it is needed.
func bootTime() time.Duration { panic("muster: CLOCK_BOOTTIME requires Linux") }
