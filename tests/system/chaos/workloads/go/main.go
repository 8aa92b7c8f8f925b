// This workload competes for a lock through the Go client, and records each write under it.
//
// Usage: workload HISTORY HOST SOCKET PORT
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"time"
	"unsafe"

	"muster"
)

const step = 100 * time.Millisecond

type workload struct {
	history *os.File
	host    string
	// The work hangs while this file exists.
	hangs string
}

func main() {
	if len(os.Args) != 5 {
		log.Fatal("usage: workload HISTORY HOST SOCKET PORT")
	}
	path, host, socket, port := os.Args[1], os.Args[2], os.Args[3], os.Args[4]
	history, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		log.Fatal(err)
	}
	w := workload{history, host, filepath.Join(filepath.Dir(path), host+".hangs")}
	ctx := context.Background()
	client, err := muster.DialWait(ctx, socket)
	if err != nil {
		log.Fatal(err)
	}
	for turn := 0; ; turn++ {
		lock, err := client.Lock(ctx, "go", &muster.LockOptions{ProgressTimeout: 3 * time.Second})
		if err == nil {
			seconds := []float64{0.3, 1, 6}[rand.IntN(3)]
			w.writeWhileHeld(lock, fmt.Sprintf("go.%s.%d", port, turn), seconds)
			lock.Close()
		} else {
			time.Sleep(2 * step)
		}
		time.Sleep(step)
	}
}

// Each write has the time before its check, so a pause cannot move it out of the lease.
func (w workload) writeWhileHeld(lock *muster.Lock, holder string, seconds float64) {
	end := monotonic() + seconds
	for now := monotonic(); now < end && lock.Err() == nil; now = monotonic() {
		// The encoder appends the whole line with one write.
		err := json.NewEncoder(w.history).Encode(map[string]any{
			"op": "write", "host": w.host, "t": now,
			"resource": "go lock", "token": lock.Token(), "holder": holder,
		})
		if err != nil {
			log.Fatal(err)
		}
		lock.Progress()
		time.Sleep(step)
		for exists(w.hangs) {
			time.Sleep(step)
		}
	}
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// monotonic reads CLOCK_MONOTONIC in seconds. Package time does not expose its value.
func monotonic() float64 {
	const clockMonotonic = 1
	var now syscall.Timespec
	_, _, errno := syscall.RawSyscall(
		syscall.SYS_CLOCK_GETTIME, clockMonotonic, uintptr(unsafe.Pointer(&now)), 0)
	if errno != 0 {
		log.Fatal(errno)
	}
	return float64(now.Nano()) / 1e9
}
