package main

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// readDisk returns the total bytes written to the block device that holds path. It works only on Linux, and only for
// file systems on exactly one device.
func readDisk(path string) (uint64, error) {
	var info syscall.Stat_t
	if err := syscall.Stat(path, &info); err != nil {
		return 0, err
	}
	dev := uint64(info.Dev)
	stat, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(dev), unix.Minor(dev)))
	if err != nil {
		return 0, err
	}
	return parseDisk(string(stat))
}

// sector is the unit of /sys/dev/block/*/stat in bytes, regardless of the disk's real sector size.
const sector = 512

// parseDisk returns the number of bytes written, given the contents of /sys/dev/block/*/stat.
func parseDisk(text string) (uint64, error) {
	fields := strings.Fields(text)
	if len(fields) < 7 {
		return 0, fmt.Errorf("disk statistics have %d fields, want at least 7", len(fields))
	}
	n, err := strconv.ParseUint(fields[6], 10, 64)
	return n * sector, err
}
