package resp

// These are the common values of command.keys, each in the form {first key, last key, step}.
var (
	noKeys        = [3]int{}
	oneKey        = [3]int{1, 1, 1}
	twoKeys       = [3]int{1, 2, 1}
	allKeys       = [3]int{1, -1, 1}
	keyPairs      = [3]int{1, -1, 2} // alternating keys and values, as in MSET
	allButLast    = [3]int{1, -2, 1}
	subcommandKey = [3]int{2, 2, 1} // one key after a subcommand name, as in XGROUP CREATE
)

// keysOf returns the indexes of the arguments that are keys.
func (c *tableRow) keysOf(args [][]byte) (indexes []int) {
	last := c.keys[1]
	if last < 0 {
		last += len(args)
	}
	for i := c.keys[0]; i > 0 && i <= last && i < len(args); i += c.keys[2] {
		indexes = append(indexes, i)
	}
	if c.moreKeys != nil {
		indexes = append(indexes, c.moreKeys(args)...)
	}
	return indexes
}

// numKeysAt returns a command.moreKeys function for commands in which args[at] is a count of keys, and the keys follow
// the count.
func numKeysAt(at int) func(args [][]byte) []int {
	return func(args [][]byte) (indexes []int) {
		if at >= len(args) {
			return nil
		}
		n, _ := integer(args[at])
		for i := at + 1; i < len(args) && n > 0; i, n = i+1, n-1 {
			indexes = append(indexes, i)
		}
		return indexes
	}
}
