//go:build !linux

package muster

import "io/fs"

// ownerOf lets programs compile on other systems, where [Dial] fails before it is needed.
func ownerOf(fs.FileInfo) int { panic("muster: the agent's socket requires Linux") }
