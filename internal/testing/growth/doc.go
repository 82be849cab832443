// Package growth checks that an operation costs no more because of objects that it does not touch (rule C23 in
// internal/rules.md). It runs every kind of command, the gateway's requests and the admin API's pages in a broker
// that has many objects of every kind, and again in one that has ten times as many. Only tests use it.
//
// It compares work that the code cannot misreport, and never time. Its tests compare allocated bytes. In their long
// form they also build the program in the directory statements, which compares executed blocks of statements.
//
// An operation that is refused counts as a failure, because it does less work than it should.
package growth
