package outbox_test

import (
	"fmt"

	_ "github.com/jackc/pgx/v5/stdlib"
)

func init() {
	postgresDriver = "pgx"
	fmt.Println("the driver is pgx")
}
