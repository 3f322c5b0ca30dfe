// This program uses the module awssqs as .ci/go-get has installed it.
package main

import (
	"context"
	"fmt"
	"log"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/awssqs"
	"github.com/memsqs/memsqs/awssqs/awssqstest"
	"github.com/memsqs/memsqs/sqshttp"
)

func main() {
	ctx := context.Background()
	server := sqshttp.NewServer(sqshttp.Options{})
	q := awssqs.NewQueue(awssqstest.NewClient(server), "orders")
	orders, err := memsqs.NewQueue(memsqs.Config{Name: "orders"})
	check(err)
	check(server.Add(orders))
	_, err = q.Send(ctx, memsqs.SendInput{Body: "order 17"})
	check(err)
	msgs, err := q.Receive(ctx, memsqs.ReceiveInput{})
	check(err)
	fmt.Println(msgs[0].Body)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
