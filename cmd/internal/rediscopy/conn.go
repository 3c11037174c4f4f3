package rediscopy

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"
)

// These constants limit what a server may send in one reply.
const (
	maxReplyBytes = 1 << 30
	maxReplyDepth = 8
	// valueOverhead is the memory that each value of a reply takes, apart from its text.
	valueOverhead = 88
)

var (
	errProtocol      = errors.New("the reply is not in the Redis protocol: check the port, and whether it needs TLS")
	errReplyTooLarge = errors.New("a reply is larger than 1 GiB")
)

// A command is the name of a Redis command, followed by its arguments.
type command []string

// A reply is a RESP2 value.
type reply struct {
	text   string  // the value of a string or an integer
	items  []reply // the elements of an array
	isNull bool
	err    error // a refusal, if the server sent an error
	// arrival is when the reply was received. It is zero for the elements of an array.
	arrival time.Time
}

// item returns element i of an array, or an empty reply if there is no such element.
func (r reply) item(i int) reply {
	if i >= len(r.items) {
		return reply{}
	}
	return r.items[i]
}

// field returns the text that follows name in an array of names and values, or "" if the name is absent.
func (r reply) field(name string) string {
	for i := 0; i < len(r.items); i += 2 {
		if r.items[i].text == name {
			return r.item(i + 1).text
		}
	}
	return ""
}

// A refusal is the reason why one command or key has failed. Other keys can still be copied and compared.
type refusal string

func (r refusal) Error() string { return string(r) }

// errCommandForbidden means that a Redis user may not send a command, whatever its keys are.
const errCommandForbidden = refusal("NOPERM: the user may not send a necessary command")

// isRefusal reports whether err is a refusal that starts with prefix.
func isRefusal(err error, prefix string) bool {
	r, ok := errors.AsType[refusal](err)
	return ok && strings.HasPrefix(string(r), prefix)
}

// A Conn is a connection to Redis or to the Redis port of distcache. It is not safe for concurrent use.
type Conn struct {
	name      string
	nc        net.Conn
	in        *bufio.Reader
	out       *bufio.Writer
	timeout   time.Duration
	replyLeft int // how many more bytes the current reply may take

	// Job.Check sets these fields.
	mayEvict      bool // whether the server would evict keys to make room for replies
	hidesMemory   bool // whether the server does not tell its memory limit
	isClusterNode bool // whether the server is known to be a part of a Redis Cluster
	allowsMulti   bool // whether the server shows client flags, and lets them be read in a transaction
	flags         flagSupport
}

// NewConn returns a Conn that uses nc, and waits at most timeout for each reply. Its errors start with name. To
// interrupt an operation, close nc.
func NewConn(nc net.Conn, name string, timeout time.Duration) *Conn {
	const bufferSize = 64 << 10
	return &Conn{
		name:    name,
		nc:      nc,
		in:      bufio.NewReaderSize(nc, bufferSize),
		out:     bufio.NewWriterSize(nc, bufferSize),
		timeout: timeout,
	}
}

// Ping checks that the server replies. A refusal counts as a reply, so Ping needs no login.
func (c *Conn) Ping() error {
	if err := c.send([]command{{"PING"}}); err != nil {
		return err
	}
	_, err := c.receive()
	return err
}

// Authenticate logs in. An empty user is the default user.
func (c *Conn) Authenticate(user, password string) error {
	login := command{"AUTH", user, password}
	if user == "" {
		login = command{"AUTH", password}
	}
	_, err := c.do(login...)
	return err
}

// do executes one command. It returns a refusal as an error.
func (c *Conn) do(words ...string) (reply, error) {
	replies, err := c.doAll([]command{words})
	if err != nil {
		return reply{}, err
	}
	return replies[0], nil
}

// doAll is like pipeline, but returns the first refusal as an error.
func (c *Conn) doAll(commands []command) ([]reply, error) {
	replies, err := c.pipeline(commands)
	for i, r := range replies {
		if r.err != nil {
			return nil, fmt.Errorf("%s refused %s: %w", c.name, commands[i][0], r.err)
		}
	}
	return replies, err
}

// pipeline sends all commands, and returns their replies. After an error, the connection is unusable.
func (c *Conn) pipeline(commands []command) ([]reply, error) {
	if err := c.send(commands); err != nil {
		return nil, fmt.Errorf("%s: %w", c.name, err)
	}
	replies := make([]reply, len(commands))
	for i := range replies {
		var err error
		replies[i], err = c.receive()
		if err != nil {
			return nil, fmt.Errorf("%s: %w", c.name, err)
		}
	}
	return replies, nil
}

func (c *Conn) send(commands []command) error {
	for _, words := range commands {
		// Each command gets the full timeout, because a slow link may need much longer for a batch.
		if err := c.nc.SetWriteDeadline(time.Now().Add(c.timeout)); err != nil {
			return err
		}
		fmt.Fprintf(c.out, "*%d\r\n", len(words))
		for i, word := range words {
			if i == 0 && (word == "EXEC" || strings.HasSuffix(word, "SCAN")) {
				word = strings.ToLower(word) // distcache would take capitals for php-redis, and hide an error's code.
			}
			fmt.Fprintf(c.out, "$%d\r\n%s\r\n", len(word), word)
		}
	}
	return c.out.Flush()
}

func (c *Conn) receive() (reply, error) {
	if err := c.nc.SetReadDeadline(time.Now().Add(c.timeout)); err != nil {
		return reply{}, err
	}
	c.replyLeft = maxReplyBytes
	r, err := c.readValue(maxReplyDepth)
	r.arrival = time.Now()
	if errors.Is(err, io.EOF) {
		err = errors.New("the server closed the connection: check that it is running, and that this is its Redis port")
	}
	return r, err
}

// readValue reads a value whose arrays are nested at most depth times.
func (c *Conn) readValue(depth int) (reply, error) {
	line, err := c.in.ReadSlice('\n')
	if err != nil {
		return reply{}, err
	}
	c.replyLeft -= len(line) + valueOverhead
	if c.replyLeft < 0 {
		return reply{}, errReplyTooLarge
	}
	kind := line[0]
	text := strings.TrimSuffix(string(line[1:]), "\r\n")
	switch kind {
	case '+', ':':
		return reply{text: text}, nil
	case '-':
		return errorReply(text)
	}
	length, err := strconv.Atoi(text)
	switch {
	case err != nil, kind != '$' && kind != '*':
		return reply{}, errProtocol
	case length < 0:
		return reply{isNull: true}, nil
	case length > c.replyLeft:
		return reply{}, errReplyTooLarge
	case kind == '$':
		return c.readString(length)
	}
	return c.readArray(length, depth)
}

func (c *Conn) readString(length int) (reply, error) {
	c.replyLeft -= length
	text := make([]byte, length+len("\r\n"))
	if _, err := io.ReadFull(c.in, text); err != nil {
		return reply{}, err
	}
	return reply{text: string(text[:length])}, nil
}

func (c *Conn) readArray(length, depth int) (reply, error) {
	if depth == 0 {
		return reply{}, errProtocol
	}
	var array reply
	for range length {
		item, err := c.readValue(depth - 1)
		if err != nil {
			return reply{}, err
		}
		array.items = append(array.items, item)
	}
	return array, nil
}

// errorReply returns a reply with a refusal for a server's error message. It returns an error instead if the message
// means that the server is not serving, because each further key would wait for the same failure.
func errorReply(message string) (reply, error) {
	message, _, _ = strings.Cut(message, ", with args") // The rest quotes the arguments, which are secrets.
	code, _, _ := strings.Cut(message, " ")
	switch code {
	case "UNAVAILABLE", "INDOUBT", "LOADING":
		return reply{}, errors.New(message)
	case "NOPERM", "NOGROUP":
		if strings.Contains(message, " has no permissions to run the '") {
			return reply{err: errCommandForbidden}, nil
		}
		message = code // Redis names the key in these messages.
	case "MOVED", "ASK":
		message = code + ": another node of the Redis Cluster serves the key" // The rest differs for each hash slot.
	}
	return reply{err: refusal(message)}, nil
}
