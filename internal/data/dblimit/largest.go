package dblimit

// MostData returns the first database in list that holds the most bytes, or the zero Database if all are empty.
func MostData(list []Database) (most Database) {
	for _, d := range list {
		if d.Bytes > most.Bytes {
			most = d
		}
	}
	return most
}
