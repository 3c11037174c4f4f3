package sysmem

import "syscall"

func total() uint64 {
	var info syscall.Sysinfo_t
	_ = syscall.Sysinfo(&info) // A failure leaves zeros.
	return uint64(info.Totalram) * uint64(info.Unit)
}
