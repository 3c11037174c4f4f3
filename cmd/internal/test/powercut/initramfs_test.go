package powercut

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// initScript is the guest's first process. It runs a shell for each connection to port 23. It loads modules in two
// passes, because their dependencies differ between kernels. If it fails, the kernel panics and QEMU exits.
const initScript = `#!/bin/busybox sh
/bin/busybox --install -s /bin
mkdir -p /proc /dev /sys /tmp /disk /data
mount -t proc proc /proc; mount -t devtmpfs dev /dev; mount -t sysfs sys /sys
for module in /modules/*; do insmod $module 2>/dev/null || later="$later $module"; done
set -e
for module in $later; do insmod $module; done
ls /dev/vda
ip link set lo up; ip link set eth0 up; ip addr add 10.0.2.15/24 dev eth0
nc -ll -p 23 -e /bin/sh &
echo ` + bootedMessage + `
while :; do sleep 1000 & wait; done
`

const bootedMessage = "the guest has booted"

// modules lists the kernel modules that the guest needs. A kernel may have any of them built in.
var modules = []string{"virtio_ring", "virtio", "virtio_pci_legacy_dev", "virtio_pci_modern_dev", "virtio_pci",
	"virtio_blk", "failover", "net_failover", "virtio_net", "crc16", "crc32c_generic", "mbcache", "jbd2", "ext4",
	"overlay"}

// findKernel returns the path of a Linux kernel and the directory of its modules. It looks below the directory in
// DISTCACHE_POWERCUT_KERNEL, or else below the root directory.
func findKernel(t *testing.T) (kernel, moduleDir string) {
	root := cmp.Or(os.Getenv("DISTCACHE_POWERCUT_KERNEL"), "/")
	kernels, _ := filepath.Glob(filepath.Join(root, "boot/vmlinuz-*-amd64"))
	for _, kernel := range slices.Backward(kernels) {
		for _, lib := range []string{"lib", "usr/lib"} {
			dir := filepath.Join(root, lib, "modules", strings.TrimPrefix(filepath.Base(kernel), "vmlinuz-"))
			if _, err := os.Stat(dir); err == nil {
				return kernel, dir
			}
		}
	}
	testutil.Missing(t, "%s has no Debian kernel with its modules: install linux-image-cloud-amd64, or unpack a "+
		"kernel's package with \"dpkg -x\" and set KERNEL to that directory", root)
	return "", ""
}

// writeInitramfs writes the guest's root file system to the file out. It has the programs with their shared libraries,
// and the kernel modules from moduleDir.
func writeInitramfs(t *testing.T, out, moduleDir string, programs ...string) {
	archive := cpio{}
	archive.addFile("/init", []byte(initScript))
	copyFile := func(name, source string) {
		data, err := os.ReadFile(source)
		testutil.OK(t, err)
		archive.addFile(name, data)
	}
	for _, program := range programs {
		copyFile("/bin/"+filepath.Base(program), program)
		libraries, _ := exec.Command("ldd", program).Output() // ldd fails for a statically linked program.
		for _, library := range regexp.MustCompile(`/\S+`).FindAllString(string(libraries), -1) {
			copyFile(library, library)
		}
	}
	testutil.OK(t, filepath.WalkDir(moduleDir, func(file string, _ fs.DirEntry, err error) error {
		name, _, isModule := strings.Cut(filepath.Base(file), ".ko")
		if i := slices.Index(modules, name); isModule && i >= 0 {
			copyFile(fmt.Sprintf("/modules/%02d-%s", i, filepath.Base(file)), file)
		}
		return err
	}))
	archive.add("TRAILER!!!", 0, nil)
	testutil.OK(t, os.WriteFile(out, archive.bytes, 0o600))
}

// A cpio builds an archive in the "newc" format, which Linux describes in
// Documentation/driver-api/early-userspace/buffer-format.rst.
type cpio struct {
	bytes []byte
	names []string
}

// addFile adds an executable file with an absolute name, and the directories that lead to it.
func (c *cpio) addFile(name string, data []byte) {
	c.addDir(path.Dir(name))
	c.add(name[1:], 0o100755, data)
}

func (c *cpio) addDir(name string) {
	if name != "/" {
		c.addDir(path.Dir(name))
		c.add(name[1:], 0o040755, nil)
	}
}

// add appends an entry, unless the archive has one with that name.
func (c *cpio) add(name string, mode int, data []byte) {
	if slices.Contains(c.names, name) {
		return
	}
	c.names = append(c.names, name)
	// The fields are the inode, the mode, the user, the group, the number of links, the time, the size, four device
	// numbers, the size of the name and a checksum.
	header := []byte("070701")
	for _, field := range []int{len(c.names), mode, 0, 0, 1, 0, len(data), 0, 0, 0, 0, len(name) + 1, 0} {
		header = fmt.Appendf(header, "%08x", field)
	}
	for _, part := range [][]byte{append(header, name+"\x00"...), data} {
		c.bytes = append(append(c.bytes, part...), make([]byte, -len(part)&3)...)
	}
}
