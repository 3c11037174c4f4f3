package collection

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/binary"
	"errors"
)

// A Secret identifies one page of a large collection, and is the AES key that encrypts the page. Every page has a fresh
// random Secret, which is stored only in the page's parent. So a Secret stands for the same bytes forever, and nobody
// can read a page without the collection's root.
type Secret [16]byte

// PageOverhead is the number of bytes by which [Secret.Seal] lengthens a page.
const PageOverhead = 16

// Pages stores the unencrypted pages of one collection. Nobody may modify a page that was passed to Put or returned by
// Get. All methods may panic with a [Failure].
type Pages interface {
	// Get returns one page per secret, using as few store requests as possible.
	Get(secrets []Secret) [][]byte
	// Put stores a new page and returns its secret.
	Put(page []byte) Secret
	// Drop deletes a page.
	Drop(Secret)
}

// A Failure is the panic value that aborts an operation on a paged collection, for example because a page is missing or
// corrupt. The caller must recover it, and discard the pages that the operation has put or dropped.
type Failure struct{ Err error }

// Catch recovers a [Failure] and stores its error in *err. It must be deferred directly. Other panics continue.
func Catch(err *error) {
	switch p := recover().(type) {
	case nil:
	case Failure:
		*err = p.Err
	default:
		panic(p)
	}
}

var (
	// ErrMissingPage means that the store lacks a page that a root refers to. Usually the collection has changed since
	// the root was read. If the root is still current, the collection is damaged.
	ErrMissingPage = errors.New("a page of the collection is missing")
	// ErrTooLarge means that the flat encoding of a collection exceeds the caller's limit.
	ErrTooLarge = errors.New("the collection is too large for one value")
)

// Key returns the key of the page's record: the tree number, followed by 12 bytes of the secret's SHA-256 hash.
func (s Secret) Key(tree uint32) string {
	var key [16]byte
	sum := sha256.Sum256(s[:])
	binary.BigEndian.PutUint32(key[:], tree)
	copy(key[4:], sum[:])
	return string(key[:])
}

// zeroNonce is the GCM nonce of all pages. A constant nonce is safe because each secret encrypts only one plaintext.
var zeroNonce [12]byte

func (s Secret) aead() cipher.AEAD {
	block, _ := aes.NewCipher(s[:]) // Neither call can fail with a key of 16 bytes.
	gcm, _ := cipher.NewGCM(block)
	return gcm
}

// Seal encrypts page with AES-128-GCM and returns the value of the page's record.
func (s Secret) Seal(page []byte) []byte { return s.aead().Seal(nil, zeroNonce[:], page, nil) }

// Open decrypts the value of the page's record. It returns ErrMissingPage if stored is empty, and ErrCorrupt if stored
// was not sealed with s.
func (s Secret) Open(stored []byte) ([]byte, error) {
	if len(stored) == 0 {
		return nil, ErrMissingPage
	}
	page, err := s.aead().Open(nil, zeroNonce[:], stored, nil)
	if err != nil {
		return nil, ErrCorrupt
	}
	return page, nil
}

// A ReadFunc returns the values of the page records with the given keys, and nil for each record that does not exist.
type ReadFunc = func(keys []string) ([][]byte, error)

// storedPages is a read-only implementation of [Pages] that reads and decrypts the page records of one tree.
type storedPages struct {
	tree uint32
	read ReadFunc
}

var errReadOnly = errors.New("the pages are read-only")

func (storedPages) Put([]byte) Secret { panic(Failure{errReadOnly}) }
func (storedPages) Drop(Secret)       { panic(Failure{errReadOnly}) }

func (p storedPages) Get(secrets []Secret) [][]byte {
	keys := make([]string, len(secrets))
	for i, s := range secrets {
		keys[i] = s.Key(p.tree)
	}
	stored, err := p.read(keys)
	if err == nil && len(stored) != len(keys) {
		err = ErrMissingPage
	}
	pages := make([][]byte, len(secrets))
	for i := 0; i < len(pages) && err == nil; i++ {
		pages[i], err = secrets[i].Open(stored[i])
	}
	if err != nil {
		panic(Failure{err})
	}
	return pages
}
