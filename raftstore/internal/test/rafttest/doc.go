// Package rafttest holds the helpers that the tests of raftstore and its internal packages share. They work on the
// nodes that package testcluster starts, and reach inside a node through package testhook.
//
// This package imports raftstore, so only external test packages, such as cluster_test, can import it.
package rafttest
