package state

// A Name names an item.
type Name struct {
	In Space
	ID []byte
}

// GetAll returns items as they are at one moment, in the order of their names; one that is not there has Version 0.
// With data, it leaves out those that would make more than most bytes of all together, but not those of a single item.
//
// ending tells that a record has expired by now and not by the last stamp. Such a record is not there; for a
// linearizable read, see Replica.Read in package replica.
func (m *Machine) GetAll(names []Name, withData bool, maxBytes int, now uint64) (all []Data, expiryPending bool, err error) {
	found, missing := make([]lookup, len(names)), uint64(0)
	for {
		if expiryPending, err = m.locateAll(found, names, now); err != nil {
			return nil, false, err
		}
		all, gone, err := m.fetchAll(found, withData, maxBytes)
		switch {
		case err != nil:
			return nil, false, err
		case gone == nil:
			return all, expiryPending, nil
		case gone.seq != 0 && gone.seq == missing:
			return nil, false, m.errMissing()
		}
		missing = gone.seq
	}
}

// locateAll finds all items at one moment.
func (m *Machine) locateAll(found []lookup, names []Name, now uint64) (expiryPending bool, err error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for i, name := range names {
		if name.In != Sessions && m.isKeySet(name.ID) {
			found[i] = m.locateKeySet(name.In)
			continue
		}
		found[i] = m.locateLocked(name.In, name.ID, now)
		expiryPending = expiryPending || found[i].seq == 0 && m.live(m.c.spaces[name.In], name.ID, 0) != 0
	}
	return expiryPending, m.err
}

// fetchAll reads the bytes of what was found. gone is what was removed meanwhile, nil if all is there.
func (m *Machine) fetchAll(found []lookup, withData bool, maxBytes int) (all []Data, gone *lookup, err error) {
	all = make([]Data, len(found))
	for i := range found {
		f, d := &found[i], &all[i]
		if f.seq == 0 {
			continue
		}
		if *d = f.data(); !withData || f.virtual {
			continue
		}
		if maxBytes -= int(f.size); maxBytes < 0 && len(found) > 1 {
			d.LeftOut = true
			maxBytes += int(f.size)
			continue
		}
		if there, err := m.fetch(f, d); !there || err != nil {
			return nil, f, err
		}
	}
	return all, nil, nil
}
