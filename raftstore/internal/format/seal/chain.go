package seal

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
)

const keySize = 32

type key [keySize]byte

// derive derives a key from the key material in from, using HKDF-SHA256. purpose and ring provide domain separation.
func derive(from []byte, purpose string, ring RingID) (k key) {
	b, err := hkdf.Key(sha256.New, from, nil, "distcache seal 1 "+purpose+" "+ring.String(), keySize)
	if err != nil {
		panic(err) // HKDF fails only if the requested key is too long
	}
	copy(k[:], b)
	clear(b)
	return k
}

// A RingID is the random identifier of a key ring.
type RingID [8]byte

func (r RingID) String() string { return hex.EncodeToString(r[:]) }

// ParseRing parses a key ring ID in the hexadecimal form that RingID.String returns.
func ParseRing(s string) (r RingID, err error) {
	b, err := hex.DecodeString(s)
	if err != nil || len(b) != len(r) {
		return r, fmt.Errorf("%.40q is not a key ring ID: want 16 hex digits", s)
	}
	return RingID(b), nil
}

func aead(k key) cipher.AEAD {
	block, err := aes.NewCipher(k[:])
	if err != nil {
		panic(err) // creating the cipher fails only for an invalid key length
	}
	a, err := cipher.NewGCM(block)
	if err != nil {
		panic(err)
	}
	return a
}

// fingerprint returns a string that identifies a ring's keys without revealing them. It is the same in every epoch.
func fingerprint(root []byte, ring RingID) string {
	k := derive(root, "fingerprint", ring)
	return hex.EncodeToString(k[:8])
}
