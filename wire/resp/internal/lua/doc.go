// Package lua is a sandboxed Lua 5.1 interpreter for untrusted programs.
//
// [Environment.Compile] compiles a program once into Go closures. The program may then run any
// number of times, also concurrently. The sandbox keeps these invariants:
//
//  1. Every run has limits on time, steps, memory and nesting depth (see [Limits]).
//  2. Code that allocates memory charges the run's budget before it allocates.
//  3. Loops, calls and long library operations count steps. The time limit is checked every thousand steps.
//  4. A program cannot catch the error that aborts it for exceeding its time, step or memory limit.
//  5. A program has no access to files, processes or the clock.
//  6. No state survives a run. The library tables are read-only, so all runs can share them.
//
// As a result, no program can crash the process, block it or exhaust its memory.
//
//	scan.go, parse.go, tree.go   parse source code into a syntax tree with resolved variables
//	compile.go, expression.go    compile the syntax tree into Go closures
//	thread.go                    calls, errors and the stack
//	budget.go, memory.go         the limits on steps and memory
//	value.go, table.go, meta.go  values, operators and metamethods
//	lib*.go, pattern.go          the standard libraries
//
// Existing Lua interpreters for Go are not used because they limit only steps and time. In those interpreters a single
// step, such as t[60000000] = 1, can allocate gigabytes or take seconds.
package lua
