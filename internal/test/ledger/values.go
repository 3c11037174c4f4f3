package ledger

import (
	"encoding/hex"
	"fmt"
	"math/rand/v2"
)

// Keys returns n keys, each of which is prefix followed by a number.
func Keys(prefix string, n int) (all []string) {
	for i := range n {
		all = append(all, fmt.Sprint(prefix, i))
	}
	return all
}

// SameValue returns a map that has value for each of the keys.
func SameValue(keys []string, value string) map[string]string {
	values := map[string]string{}
	for _, key := range keys {
		values[key] = value
	}
	return values
}

// RandomValues returns a map that has a RandomValue for each of the keys.
func RandomValues(random *rand.Rand, keys []string, size int) map[string]string {
	values := map[string]string{}
	for _, key := range keys {
		values[key] = RandomValue(random, size)
	}
	return values
}

// RandomValue returns size hexadecimal digits. size must be even.
func RandomValue(random *rand.Rand, size int) string {
	data := make([]byte, size/2)
	for i := range data {
		data[i] = byte(random.Uint32())
	}
	return hex.EncodeToString(data)
}
