// Package caddytls stands in for Caddy's package of that name.
package caddytls

type SessionTicketService struct{}

type STEKProvider interface {
	Initialize(*SessionTicketService) ([][32]byte, error)
	Next(done <-chan struct{}) <-chan [][32]byte
}
