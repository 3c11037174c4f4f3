// Package lua runs untrusted programs in Lua 5.1.
//
// Whatever a program does is paid for from the budget of its run ([Limits]): time, steps, memory and nesting. What
// allocates charges for it before it does so; loops, calls and the longer operations of the libraries count steps, and
// look at the clock every few. So no program can end the process, hold it up or fill its memory, and none can catch the
// error that ends it. There are no files, no processes and no clock, and nothing is left when a run is over: the
// libraries' tables can't be changed, which also lets all runs share them.
//
// A program is compiled to Go functions once ([Compile]), and may then run any number of times, also at the same time.
//
//	scan.go, parse.go, tree.go   text, to a syntax tree with variables resolved
//	compile.go, expression.go    the tree, to Go functions
//	thread.go, budget.go         calls, errors, the stack; what a run may use
//	value.go, table.go, meta.go  values, and what operators do with them
//	lib*.go, pattern.go          the libraries
//
// Why not an existing interpreter: those for Go bound steps and time, but a single step may allocate gigabytes, such as
// t[60000000] = 1, or take seconds.
package lua
