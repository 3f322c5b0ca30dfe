// Package databases has the tests of package outbox, on SQLite and PostgreSQL. It is a module of
// its own, so that outbox requires no driver.
//
// The tests on PostgreSQL need the URL of a server in MEMSQS_POSTGRES:
//
//	.ci/postgres go test ./internal/databases
//	.ci/postgres go test ./internal/databases -v -run Kills -kills 500
package databases
