package collection

// flattenStream returns the flat encoding of the stream with the given root.
func flattenStream(root []byte, p Pages, limit int) []byte { panic(Failure{ErrCorrupt}) }

// streamTrees returns the trees of the stream with the given root.
func streamTrees(root []byte, p Pages) []*tree { panic(Failure{ErrCorrupt}) }

// spreadStream returns the value to store for a large flat stream.
func spreadStream(flat []byte, p Pages) []byte { return flat }
