// Package layers has a test that enforces the direction of imports between the layers of this module.
package layers
