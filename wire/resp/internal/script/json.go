package script

import (
	"math"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/distcache/distcache/wire/resp/internal/lua"
)

// A jsonConfig holds the settings of the cjson library. Each run of a script has its own copy, and so
// does each result of cjson.new.
type jsonConfig struct {
	sparseConvert           bool
	sparseRatio, sparseSafe int
	encodeDepth             int
	decodeDepth             int
	digits                  int
	keepBuffer              bool // keepBuffer is a cjson setting that scripts may change, but that has no effect here.
	encodeInvalid           invalidNumbers
	decodeInvalid           invalidNumbers
}

// invalidNumbers selects how cjson treats infinity and NaN: reject them, allow them or encode them as null.
type invalidNumbers int

const (
	invalidOff invalidNumbers = iota
	invalidOn
	invalidNull
)

var jsonDefaults = jsonConfig{sparseRatio: 2, sparseSafe: 10, encodeDepth: 1000, decodeDepth: 1000, digits: 14,
	keepBuffer: true, decodeInvalid: invalidOn}

// jsonNull is cjson.null. It represents JSON null, because a Lua table cannot hold nil.
const jsonNull = lua.Light("(nil)")

// A jsonFunction is a function of the cjson library. c holds the settings of the instance that it belongs to.
type jsonFunction func(t *lua.Thread, c *jsonConfig, args []lua.Value) []lua.Value

var jsonFunctions = map[string]jsonFunction{
	"encode": jsonEncode,
	"decode": jsonDecode,
	"encode_sparse_array": func(t *lua.Thread, c *jsonConfig, args []lua.Value) []lua.Value {
		jsonBool(t, args, 0, &c.sparseConvert)
		jsonInt(t, args, 1, &c.sparseRatio, 0, math.MaxInt32)
		jsonInt(t, args, 2, &c.sparseSafe, 0, math.MaxInt32)
		return t.Return(c.sparseConvert, float64(c.sparseRatio), float64(c.sparseSafe))
	},
	"encode_max_depth": func(t *lua.Thread, c *jsonConfig, args []lua.Value) []lua.Value {
		return jsonInt(t, args, 0, &c.encodeDepth, 1, math.MaxInt32)
	},
	"decode_max_depth": func(t *lua.Thread, c *jsonConfig, args []lua.Value) []lua.Value {
		return jsonInt(t, args, 0, &c.decodeDepth, 1, math.MaxInt32)
	},
	"encode_number_precision": func(t *lua.Thread, c *jsonConfig, args []lua.Value) []lua.Value {
		return jsonInt(t, args, 0, &c.digits, 1, 14)
	},
	"encode_keep_buffer": func(t *lua.Thread, c *jsonConfig, args []lua.Value) []lua.Value {
		return jsonBool(t, args, 0, &c.keepBuffer)
	},
	"encode_invalid_numbers": func(t *lua.Thread, c *jsonConfig, args []lua.Value) []lua.Value {
		return jsonInvalid(t, args, &c.encodeInvalid, true)
	},
	"decode_invalid_numbers": func(t *lua.Thread, c *jsonConfig, args []lua.Value) []lua.Value {
		return jsonInvalid(t, args, &c.decodeInvalid, false)
	},
}

// jsonLibrary returns the global table cjson, whose settings belong to the running script.
func jsonLibrary() *lua.Table {
	return newJSONInstance(func(t *lua.Thread) *jsonConfig { return &t.Host.(*run).json })
}

// jsonInstanceSize is the number of bytes charged for the result of cjson.new.
const jsonInstanceSize = 4 << 10

// newJSONInstance returns a table with the functions of the cjson library, which get their settings from config.
func newJSONInstance(config func(*lua.Thread) *jsonConfig) *lua.Table {
	lib := lua.NewTable()
	for name, f := range jsonFunctions {
		lib.Set(name, lua.NewFunction(name, func(t *lua.Thread, args []lua.Value) []lua.Value {
			return f(t, config(t), args)
		}))
	}
	lib.Set("new", lua.NewFunction("new", func(t *lua.Thread, _ []lua.Value) []lua.Value {
		t.Charge(jsonInstanceSize)
		own := jsonDefaults
		return t.Return(newJSONInstance(func(*lua.Thread) *jsonConfig { return &own }))
	}))
	lib.Set("null", jsonNull)
	lib.Set("_NAME", "cjson")
	lib.Set("_VERSION", "2.1.0")
	return lib
}

// jsonInt implements an integer setting of cjson. If args[i] is present, jsonInt checks its range and stores it in
// *option. It returns the setting's current value.
func jsonInt(t *lua.Thread, args []lua.Value, i int, option *int, minValue, maxValue int) []lua.Value {
	if n := t.OptInt(args, i, *option); n < minValue || n > maxValue {
		t.ArgError(i, "expected integer between "+strconv.Itoa(minValue)+" and "+strconv.Itoa(maxValue))
	} else {
		*option = n
	}
	return t.Return(float64(*option))
}

func jsonBool(t *lua.Thread, args []lua.Value, i int, option *bool) []lua.Value {
	if i < len(args) && args[i] != nil {
		switch args[i] {
		case true, "on":
			*option = true
		case false, "off":
			*option = false
		default:
			t.ArgError(i, "invalid option '"+lua.Display(args[i])+"'")
		}
	}
	return t.Return(*option)
}

func jsonInvalid(t *lua.Thread, args []lua.Value, option *invalidNumbers, null bool) []lua.Value {
	if null && len(args) > 0 && args[0] == "null" {
		*option = invalidNull
		return t.Return("null")
	}
	on := *option == invalidOn
	jsonBool(t, args, 0, &on)
	if len(args) > 0 || *option != invalidNull {
		*option = invalidOff
		if on {
			*option = invalidOn
		}
		return t.Return(on)
	}
	return t.Return("null")
}

// An encoder encodes Lua values as JSON, for cjson.encode.
type encoder struct {
	t   *lua.Thread
	c   *jsonConfig
	out []byte
}

func jsonEncode(t *lua.Thread, c *jsonConfig, args []lua.Value) []lua.Value {
	if len(args) != 1 {
		t.ArgError(0, "expected 1 argument")
	}
	e := encoder{t: t, c: c}
	e.value(args[0], 0)
	return t.Return(t.String(string(e.out)))
}

func (e *encoder) fail(v lua.Value, why string) {
	e.t.Fail("Cannot serialise %s: %s", lua.TypeName(v), why)
}

func (e *encoder) value(v lua.Value, depth int) {
	e.t.Charge(16)
	switch v := v.(type) {
	case nil:
		e.out = append(e.out, "null"...)
	case string:
		e.string(v)
	case float64:
		e.number(v)
	case bool:
		e.out = strconv.AppendBool(e.out, v)
	case *lua.Table:
		depth++
		if depth > e.c.encodeDepth {
			e.t.Fail("Cannot serialise, excessive nesting (%d)", depth)
		}
		e.t.Nest()
		if n := e.length(v); n > 0 {
			e.list(v, n, depth)
		} else {
			e.object(v, depth)
		}
		e.t.Unnest()
	default:
		if v != jsonNull {
			e.fail(v, "type not supported")
		}
		e.out = append(e.out, "null"...)
	}
}

const hexDigits = "0123456789abcdef"

// jsonEscapes lists JSON's short escape sequences as pairs of bytes: the character, then the letter that follows the
// backslash.
const jsonEscapes = "\"\"\\\\//\bb\tt\nn\ff\rr"

func (e *encoder) string(s string) {
	// Charge four times the string's size. Escape sequences make it longer, and growing the output buffer leaves
	// discarded copies in memory.
	e.t.Charge(4 * len(s))
	e.out = append(e.out, '"')
	for _, c := range []byte(s) {
		isControl := c < ' ' || c == 0x7f
		needsBackslash := c == '"' || c == '\\' || c == '/'
		if !isControl && !needsBackslash {
			e.out = append(e.out, c)
		} else if i := strings.IndexByte(jsonEscapes, c); i >= 0 && i%2 == 0 {
			e.out = append(e.out, '\\', jsonEscapes[i+1])
		} else {
			e.out = append(e.out, '\\', 'u', '0', '0', hexDigits[c>>4], hexDigits[c&15])
		}
	}
	e.out = append(e.out, '"')
}

func (e *encoder) number(f float64) {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		switch {
		case e.c.encodeInvalid == invalidOff:
			e.fail(f, "must not be NaN or Inf")
		case e.c.encodeInvalid == invalidNull:
			e.out = append(e.out, "null"...)
			return
		case math.IsNaN(f):
			e.out = append(e.out, "nan"...)
			return
		}
	}
	e.out = append(e.out, lua.FormatG(f, e.c.digits)...)
}

// length returns the length of table as a JSON array, or -1 if table must be encoded as a JSON object.
func (e *encoder) length(table *lua.Table) int {
	n, largest := 0, 0.0
	e.t.Each(table, func(k, _ lua.Value) bool {
		f, is := k.(float64)
		if !is || f < 1 || f != math.Floor(f) {
			largest = -1
			return false
		}
		n++
		largest = max(largest, f)
		return true
	})
	e.t.Spend(n / 4)
	if e.c.sparseRatio > 0 && largest > float64(n*e.c.sparseRatio) && largest > float64(e.c.sparseSafe) {
		if !e.c.sparseConvert {
			e.fail(table, "excessively sparse array")
		}
		return -1
	}
	if largest > math.MaxInt32 {
		e.fail(table, "excessively sparse array")
	}
	return int(largest)
}

func (e *encoder) list(table *lua.Table, n, depth int) {
	e.out = append(e.out, '[')
	for i := 1; i <= n; i++ {
		if i > 1 {
			e.out = append(e.out, ',')
		}
		e.value(table.Get(float64(i)), depth)
	}
	e.out = append(e.out, ']')
}

func (e *encoder) object(table *lua.Table, depth int) {
	e.out = append(e.out, '{')
	first := true
	e.t.Each(table, func(k, v lua.Value) bool {
		if !first {
			e.out = append(e.out, ',')
		}
		first = false
		switch k := k.(type) {
		case string:
			e.string(k)
		case float64:
			e.out = append(e.out, '"')
			e.number(k)
			e.out = append(e.out, '"')
		default:
			e.fail(table, "table key must be a number or string")
		}
		e.out = append(e.out, ':')
		e.value(v, depth)
		return true
	})
	e.out = append(e.out, '}')
}

// A decoder decodes JSON into Lua values, for cjson.decode.
type decoder struct {
	t     *lua.Thread
	c     *jsonConfig
	src   string
	at    int
	depth int
}

// A jsonToken is a lexical token of JSON. Its kind is a punctuation character such as "{", a token name such as
// T_STRING, or the description of a lexical error.
type jsonToken struct {
	kind  string
	value lua.Value
	at    int
}

const (
	tokenEnd    = "T_END"
	tokenString = "T_STRING"
	tokenNumber = "T_NUMBER"
	tokenBool   = "T_BOOLEAN"
	tokenNull   = "T_NULL"
)

var tokenNames = map[string]string{"{": "T_OBJ_BEGIN", "}": "T_OBJ_END", "[": "T_ARR_BEGIN", "]": "T_ARR_END",
	",": "T_COMMA", ":": "T_COLON"}

func jsonDecode(t *lua.Thread, c *jsonConfig, args []lua.Value) []lua.Value {
	if len(args) != 1 {
		t.ArgError(0, "expected 1 argument")
	}
	d := decoder{t: t, c: c, src: t.StringArg(args, 0)}
	// Scanning a long input takes time even if it is all white space, so count its length against the script's step
	// limit.
	t.Spend(len(d.src) / 32)
	if len(d.src) >= 2 && (d.src[0] == 0 || d.src[1] == 0) {
		t.Fail("JSON parser does not support UTF-16 or UTF-32")
	}
	v := d.value(d.next())
	if end := d.next(); end.kind != tokenEnd {
		d.unexpected("the end", end)
	}
	return t.Return(v)
}

func (d *decoder) unexpected(want string, found jsonToken) {
	kind := found.kind
	if name, is := tokenNames[kind]; is {
		kind = name
	}
	d.t.Fail("Expected %s but found %s at character %d", want, kind, found.at+1)
}

func (d *decoder) next() jsonToken {
	d.t.Spend(1)
	for d.at < len(d.src) && strings.IndexByte(" \t\n\r", d.src[d.at]) >= 0 {
		d.at++
	}
	token := jsonToken{at: d.at}
	rest := d.src[d.at:]
	switch {
	case rest == "" || rest[0] == 0:
		token.kind = tokenEnd
	case strings.IndexByte("{}[],:", rest[0]) >= 0:
		token.kind = rest[:1]
		d.at++
	case rest[0] == '"':
		d.at++
		if s, problem := d.string(); problem != "" {
			token.kind, token.at = problem, d.at
		} else {
			token.kind, token.value = tokenString, s
		}
	case strings.HasPrefix(rest, "true"), strings.HasPrefix(rest, "false"):
		token.kind, token.value = tokenBool, rest[0] == 't'
		d.at += len(strconv.FormatBool(rest[0] == 't'))
	case strings.HasPrefix(rest, "null"):
		token.kind, token.value = tokenNull, jsonNull
		d.at += len("null")
	default:
		d.number(&token, rest)
	}
	return token
}

// number parses the JSON number at the start of the string rest, and stores it in token. If there is no valid number,
// it marks the token as invalid.
func (d *decoder) number(token *jsonToken, rest string) {
	word := rest
	if i := strings.IndexAny(rest, " \t\n\r,]}:\x00\""); i >= 0 {
		word = rest[:i]
	}
	digits := strings.TrimPrefix(word, "-")
	f, is := lua.ToNumber(strings.TrimPrefix(word, "+"))
	hasLeadingZero := len(digits) > 1 && digits[0] == '0' && strings.IndexByte(".eE", digits[1]) < 0
	strict := startsWithDigit(digits) && !hasLeadingZero
	switch {
	case is && (strict || d.c.decodeInvalid != invalidOff):
		token.kind, token.value = tokenNumber, f
		d.at += len(word)
	case strings.HasPrefix(word, "-") || startsWithDigit(word):
		token.kind = "invalid number"
	default:
		token.kind = "invalid token"
	}
}

// string scans a JSON string whose opening quote has been consumed. If the string is malformed, problem describes the
// error.
func (d *decoder) string() (s, problem string) {
	var out []byte
	for {
		size := strings.IndexAny(d.src[d.at:], `"\`)
		if size < 0 {
			d.at = len(d.src)
			return "", "unexpected end of string"
		}
		piece := d.src[d.at : d.at+size]
		d.at += size
		if out == nil && d.src[d.at] == '"' { // fast path: the string has no escapes
			d.at++
			d.t.Charge(size + 16)
			return strings.Clone(piece), ""
		}
		// Charge three times the appended size. When the buffer grows, its discarded older copies also use memory.
		d.t.Charge(3 * (size + utf8.UTFMax))
		out = append(out, piece...)
		if d.src[d.at] == '"' {
			d.at++
			return string(out), ""
		}
		if d.at+1 >= len(d.src) {
			return "", "invalid escape code"
		}
		letter := d.src[d.at+1]
		if letter == 'u' {
			r, size := d.rune()
			if size == 0 {
				return "", "invalid unicode escape code"
			}
			out = utf8.AppendRune(out, r)
			d.at += size
			continue
		}
		i := strings.LastIndexByte(jsonEscapes, letter)
		if i < 0 || i%2 == 0 {
			return "", "invalid escape code"
		}
		out = append(out, jsonEscapes[i-1])
		d.at += 2
	}
}

// rune decodes a \uXXXX escape, or a surrogate pair of two such escapes. size is the number of source bytes, or 0 if
// the escape is invalid.
func (d *decoder) rune() (r rune, size int) {
	unit := func(at int) (rune, bool) {
		if at+6 > len(d.src) || d.src[at:at+2] != `\u` {
			return 0, false
		}
		n, err := strconv.ParseUint(d.src[at+2:at+6], 16, 16)
		return rune(n), err == nil
	}
	r, is := unit(d.at)
	if !is {
		return 0, 0
	}
	if !utf16.IsSurrogate(r) {
		return r, 6
	}
	low, is := unit(d.at + 6)
	if r = utf16.DecodeRune(r, low); !is || r == utf8.RuneError {
		return 0, 0
	}
	return r, 12
}

func (d *decoder) value(token jsonToken) lua.Value {
	switch token.kind {
	case tokenString, tokenNumber, tokenBool, tokenNull:
		return token.value
	case "{", "[":
	default:
		d.unexpected("value", token)
	}
	d.depth++
	if d.depth > d.c.decodeDepth {
		d.t.Fail("Found too many nested data structures (%d) at character %d", d.depth, d.at)
	}
	d.t.Nest()
	table := d.t.NewTable()
	if token.kind == "{" {
		d.object(table)
	} else {
		d.list(table)
	}
	d.t.Unnest()
	d.depth--
	return table
}

func (d *decoder) object(table *lua.Table) {
	token := d.next()
	if token.kind == "}" {
		return
	}
	for {
		if token.kind != tokenString {
			d.unexpected("object key string", token)
		}
		if colon := d.next(); colon.kind != ":" {
			d.unexpected("colon", colon)
		}
		d.t.SetField(table, token.value, d.value(d.next()))
		token = d.next()
		if token.kind == "}" {
			return
		}
		if token.kind != "," {
			d.unexpected("comma or object end", token)
		}
		token = d.next()
	}
}

func (d *decoder) list(table *lua.Table) {
	token := d.next()
	if token.kind == "]" {
		return
	}
	for i := 1; ; i++ {
		d.t.SetField(table, float64(i), d.value(token))
		token = d.next()
		if token.kind == "]" {
			return
		}
		if token.kind != "," {
			d.unexpected("comma or array end", token)
		}
		token = d.next()
	}
}

func startsWithDigit(s string) bool { return s != "" && s[0] >= '0' && s[0] <= '9' }
