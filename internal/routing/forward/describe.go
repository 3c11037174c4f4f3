package forward

// A Description names one Redis command of a request, and its keys. It has none of the command's other arguments.
type Description struct {
	Name string // Name is in upper case, and never contains bytes from the request.
	DB   uint8
	Keys [][]byte // Keys alias the request.
}

// Describe decodes one element of Request.Commands for dc_snoop. A transaction yields several descriptions, and an
// invalid encoding yields none. Only package wire/resp knows which arguments are keys, so importing it sets Describe.
var Describe func(command []byte) []Description
