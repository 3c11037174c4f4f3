package checksum

import (
	"encoding/json"
	"fmt"
	"slices"
)

// JSONField is the name of the field that AddToJSON adds.
const JSONField = "checksum"

// AddToJSON returns a copy of a non-empty JSON object from json.Marshal, with a field that holds the checksum of the
// other fields. The checksum depends neither on white space nor on the order of the fields.
func AddToJSON(object []byte) []byte {
	_, sum := sumsOfJSON(object)
	return fmt.Appendf(slices.Clip(object[:len(object)-1]), ",%q:%s}", JSONField, sum)
}

// MismatchInJSON reports whether object has a field from AddToJSON that does not match its other fields.
func MismatchInJSON(object []byte) bool {
	stored, computed := sumsOfJSON(object)
	return stored != "" && stored != computed
}

// sumsOfJSON returns the checksum that object has and the checksum that it should have, as JSON strings. Both are empty
// if object is not a JSON object.
func sumsOfJSON(object []byte) (stored, computed string) {
	var fields map[string]json.RawMessage
	if json.Unmarshal(object, &fields) != nil {
		return "", ""
	}
	stored = string(fields[JSONField])
	delete(fields, JSONField)
	canonical, _ := json.Marshal(fields) // This cannot fail, because the fields have just been parsed.
	return stored, fmt.Sprintf(`"%08x"`, Of(canonical))
}
