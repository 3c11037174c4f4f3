package bytesize

import "strconv"

// Exact formats a byte count so that [Parse] returns it, for example "1536KiB".
func Exact(bytes int64) string {
	if bytes == 0 {
		return "0"
	}
	units := []string{"B", "KiB", "MiB", "GiB", "TiB"}
	for bytes%(1<<10) == 0 && len(units) > 1 {
		bytes, units = bytes>>10, units[1:]
	}
	return strconv.FormatInt(bytes, 10) + units[0]
}
