// Executes one SQL statement: client HOST:PORT[,HOST:PORT...] [STATEMENT]
package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand"
	"os"
	"strconv"
	"strings"
	"time"

	"barista"

	"github.com/apache/thrift/lib/go/thrift"
)

// Clerk sends each call to the first server that responds. The seq_id makes retries idempotent.
type Clerk struct {
	addresses []string
	seq       int
}

// next returns the sequence number of the next call.
func (clerk *Clerk) next() *string {
	clerk.seq++
	seq := strconv.Itoa(clerk.seq)
	return &seq
}

func (clerk *Clerk) call(send func(*barista.BaristaClient) error) (err error) {
	for _, address := range clerk.addresses {
		socket := thrift.NewTSocketConf(address, nil)
		if err = socket.Open(); err != nil {
			continue
		}
		transport := thrift.NewTBufferedTransport(socket, 8192)
		err = send(barista.NewBaristaClientFactory(transport, thrift.NewTBinaryProtocolFactoryConf(nil)))
		transport.Close()
		var lost thrift.TTransportException
		if !errors.As(err, &lost) {
			return err
		}
	}
	return err
}

func run(addresses string, statement string) error {
	ctx := context.Background()
	clerk := &Clerk{addresses: strings.Split(addresses, ",")}
	postgres := "postgres"
	id := strconv.FormatInt(rand.New(rand.NewSource(time.Now().UnixNano())).Int63(), 10)
	login := &barista.ConnectionParams{ClientID: &id, SeqID: clerk.next(), User: &postgres, Password: &postgres, Database: &postgres}
	var connection *barista.Connection
	err := clerk.call(func(server *barista.BaristaClient) (err error) {
		connection, err = server.OpenConnection(ctx, login)
		return err
	})
	if err != nil {
		return err
	}
	connection.SeqID = clerk.next()
	err = clerk.call(func(server *barista.BaristaClient) error {
		result, err := server.ExecuteSql(ctx, connection, statement, nil)
		if err != nil {
			return err
		}
		fmt.Println(strings.Join(result.FieldNames, "\t"))
		for _, row := range result.Tuples {
			cells := make([]string, len(row.Cells))
			for at, cell := range row.Cells {
				cells[at] = string(cell)
			}
			fmt.Println(strings.Join(cells, "\t"))
		}
		return nil
	})
	connection.SeqID = clerk.next()
	if closing := clerk.call(func(server *barista.BaristaClient) error {
		return server.CloseConnection(ctx, connection)
	}); err == nil {
		err = closing
	}
	return err
}

func main() {
	addresses, statement := "localhost:9000", "select 6.824 as id, 'Distributed Systems' as name"
	if len(os.Args) > 1 {
		addresses = os.Args[1]
	}
	if len(os.Args) > 2 {
		statement = os.Args[2]
	}
	if err := run(addresses, statement); err != nil {
		var refused *barista.DBException
		if errors.As(err, &refused) {
			err = errors.New(refused.GetMessage())
		}
		fmt.Fprintln(os.Stderr, "Something went wrong:", err)
		os.Exit(1)
	}
}
