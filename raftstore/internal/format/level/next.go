//go:build next

package level

const next = 1
