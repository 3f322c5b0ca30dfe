// Package databases has the tests of package outbox that need other libraries or processes. They
// kill processes, fail over to a PostgreSQL standby, run beside older releases, and try the recipes
// of docs/outbox.md.
//
// The tests on PostgreSQL need the URL of a server in MEMSQS_POSTGRES. The script .ci/postgres
// starts one, and installs PostgreSQL with sudo if it is missing:
//
//	export GOWORK=$PWD/all.work
//	.ci/postgres go test ./internal/databases
//	.ci/postgres go test ./internal/databases -v -run Kills -kills 500
package databases
